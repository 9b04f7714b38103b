"""The JSON objects of the API for links. The OpenAPI document is generated from these types.

Requests are pydantic models. They only check names and types. The rules for links are in `links/validation.py`.
Responses are dataclasses, which are faster to create.
"""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Annotated, Literal
from uuid import UUID

import msgspec
from fastapi import Query
from pydantic import BeforeValidator, FailFast, Field, PlainValidator, ValidationError, with_config

from urlshortener.errors import InvalidRequest
from urlshortener.link_key import domain_of
from urlshortener.links.link import Link
from urlshortener.links.selection import MIN_SEARCH_LENGTH, LinkFilter, effective_sort
from urlshortener.links.validation import NewLink
from urlshortener.web.api.problem_schema import OMITTED, Problem
from urlshortener.web.api.request_body import RequestBody, parse_json_items
from urlshortener.web.api.validation import invalid_body

MAX_BULK_LINKS = 1_000
MAX_BULK_BYTES = 4 * 1024 * 1024

_TimeWithZone = Annotated[datetime, msgspec.Meta(tz=True)]


def _parse_time(value: object) -> object:
    """Parse a time with a time zone (RFC 3339). Pydantic alone would also accept numbers, dates and local times."""
    return msgspec.convert(value, _TimeWithZone) if isinstance(value, str) else value


Time = Annotated[datetime, BeforeValidator(_parse_time)]

_Title = Annotated[
    str | None, Field(description="A descriptive name of at most 512 characters.", examples=["Summer sale"])
]
_Url = Annotated[str, Field(description="The http or https URL to redirect to.", examples=["https://example.com/page"])]
_Note = Annotated[str | None, Field(description="Any text of at most 4,096 characters.")]
TextItems = Annotated[list[str], FailFast()]
"""A list of texts. Only its first invalid item is reported, because a body may contain very many."""

_Tags = Annotated[
    TextItems,
    Field(
        description="At most 32 tags of 1 to 64 characters, in lower case and without commas.", examples=[["summer"]]
    ),
]
_StartsAt = Annotated[Time | None, Field(description="When the link starts working. null: immediately.")]
_ExpiredUrl = Annotated[
    str | None, Field(description="The URL to redirect to after expires_at. null: visitors get a 410 response.")
]
_ForwardQuery = Annotated[
    Literal["if_none", "merge", "never"],
    Field(
        description="When the query of a request is added to the target URL. if_none (default for new links): if the "
        "target URL has no query. merge: always, but without parameters that the target URL already has."
    ),
]
_ForwardPath = Annotated[
    bool,
    Field(description="Whether the short URL can be followed by a path, which is appended to the target's path."),
]


class NewLinkFields(RequestBody):
    """The fields of a new link."""

    url: _Url
    code: Annotated[
        str | None,
        Field(
            description="3 to 64 of the characters A-Z a-z 0-9 - _. If omitted, a random code is generated.",
            examples=["cat"],
            json_schema_extra={"pattern": "^[A-Za-z0-9_-]{3,64}$"},
        ),
    ] = None
    expires_at: Annotated[
        Time | None, Field(description="When the link stops working: a time in the future, with a time zone.")
    ] = None
    title: _Title = None
    note: _Note = None
    tags: _Tags = OMITTED
    starts_at: _StartsAt = None
    expired_url: _ExpiredUrl = None
    forward_query: _ForwardQuery = OMITTED
    forward_path: _ForwardPath = OMITTED


class LinkCreate(NewLinkFields):
    """A link to create."""

    reuse: Annotated[
        bool,
        Field(description="Whether to return an active link with the same URL and options instead, if there is one."),
    ] = OMITTED


class LinkReplace(RequestBody):
    """A new target for a link."""

    url: _Url


class LinkUpdate(RequestBody):
    """New values for at least one field of a link. Omitted fields do not change."""

    url: _Url = OMITTED
    expires_at: Annotated[Time | None, Field(description="When the link stops working. null: never.")] = None
    enabled: Annotated[bool, Field(description="Whether the link redirects.", examples=[False])] = OMITTED
    title: _Title = None
    note: _Note = None
    tags: _Tags = OMITTED
    starts_at: _StartsAt = None
    expired_url: _ExpiredUrl = None
    forward_query: _ForwardQuery = OMITTED
    forward_path: _ForwardPath = OMITTED


class BulkLinkCreate(NewLinkFields):
    """A link to create together with others."""

    idempotency_key: Annotated[
        str | None,
        Field(
            description="Works like the Idempotency-Key header of a single create. Both share the same set of keys.",
            json_schema_extra={"pattern": r"^[\x20-\x7e]{1,128}$"},
        ),
    ] = None


def _new_link_or_error(value: object) -> NewLink | InvalidRequest:
    """Validate an item. If it is invalid, return an error instead of raising it, because other items may be valid."""
    if isinstance(value, NewLink | InvalidRequest):  # already parsed
        return value
    try:
        return NewLink(**vars(BulkLinkCreate.model_validate(value)))
    except ValidationError as error:
        return invalid_body(error.errors(), value, BulkLinkCreate)


class BulkCreate(RequestBody):
    """Links to create. The response has a result for each link."""

    max_bytes = MAX_BULK_BYTES
    media_types = ("application/json", "text/csv")
    parse = parse_json_items

    items: Annotated[
        list[
            Annotated[
                NewLink | InvalidRequest, PlainValidator(_new_link_or_error, json_schema_input_type=BulkLinkCreate)
            ]
        ],
        Field(min_length=1, max_length=MAX_BULK_LINKS),
    ]


@with_config(
    json_schema_extra={
        "example": {
            "id": "0b8f9c3e-6f0a-4c7e-9f43-0d2f1f6f5a11",
            "code": "cat",
            "domain": None,
            "short_url": "https://s.example/cat",
            "original_url": "https://example.com/page",
            "created_at": "2030-01-01T10:00:00Z",
            "updated_at": "2030-01-01T10:00:00Z",
            "expires_at": "2031-01-01T00:00:00Z",
            "enabled": True,
            "title": "Summer sale",
            "note": None,
            "tags": ["summer"],
            "starts_at": None,
            "expired_url": None,
            "forward_query": "if_none",
            "forward_path": False,
        }
    }
)
@dataclass(frozen=True, slots=True)
class ShortLink:
    """A link."""

    id: UUID
    code: str
    domain: Annotated[str | None, Field(description="The domain of the short URL. null: the default domain.")]
    short_url: Annotated[str, Field(description="The URL to share.")]
    original_url: Annotated[str, Field(description="The URL to redirect to, normalised as in browsers.")]
    created_at: datetime
    updated_at: Annotated[datetime, Field(description="The time of the last change or deletion. Clicks do not count.")]
    expires_at: datetime | None
    enabled: bool
    title: str | None
    note: str | None
    tags: list[str]
    starts_at: datetime | None
    expired_url: str | None
    forward_query: Literal["if_none", "merge", "never"]
    forward_path: bool

    @classmethod
    def of(cls, link: Link, origin: str) -> "ShortLink":
        """Describe a link. `origin` is the scheme and host of its short URL, such as `https://s.example`."""
        return cls(
            id=link.id,
            code=link.code,
            domain=domain_of(link.code) or None,
            short_url=f"{origin}/{link.code}",
            original_url=link.target,
            created_at=link.created_at.astimezone(UTC),
            updated_at=link.updated_at.astimezone(UTC),
            expires_at=link.expires_at and link.expires_at.astimezone(UTC),
            enabled=link.enabled,
            title=link.title,
            note=link.note,
            tags=list(link.tags),
            starts_at=link.starts_at and link.starts_at.astimezone(UTC),
            expired_url=link.expired_url,
            forward_query=link.forward_query,  # type: ignore[arg-type]  # checked when it was stored
            forward_path=link.forward_path,
        )


CREATOR_DESCRIPTION = "Only links that this person (`ana@example.org`) or API key (`key newsletter`) has created."
STATE_DESCRIPTION = "Only links in this state. unclicked: links without clicks by people, usually a minute behind."


@dataclass(frozen=True, slots=True)
class LinkQuery:
    """The query parameters that select and sort links."""

    sort: Annotated[
        Literal["created", "changed", "clicks", "last_click"],
        Query(description="The sort order: the latest or most clicked first. Clicks are updated once a minute."),
    ] = "created"
    q: Annotated[
        str | None,
        Query(
            min_length=MIN_SEARCH_LENGTH,
            max_length=200,
            description="Text in the code, the title, a tag or the first 256 characters of the URL. Case is ignored.",
        ),
    ] = None
    tag: Annotated[str | None, Query(description="Only links with this tag.")] = None
    url: Annotated[str | None, Query(description="Only links to exactly this URL.")] = None
    domain: Annotated[str | None, Query(description="Only links to this domain or its subdomains.")] = None
    created_by: Annotated[str | None, Query(description=CREATOR_DESCRIPTION)] = None
    state: Annotated[
        Literal["active", "scheduled", "expired", "disabled", "unclicked", "deleted"] | None,
        Query(description=STATE_DESCRIPTION),
    ] = None
    created_after: Annotated[Time | None, Query(description="Only links created at this time or later.")] = None
    created_before: Annotated[Time | None, Query(description="Only links created before this time.")] = None

    @property
    def effective_sort(self) -> str:
        return effective_sort(self.state, self.sort)

    @property
    def selection(self) -> LinkFilter:
        return LinkFilter(
            text=self.q or "",
            tag=self.tag,
            target=self.url,
            state=self.state,
            created_after=self.created_after,
            created_before=self.created_before,
            domain=self.domain,
            created_by=self.created_by,
        )


@dataclass(frozen=True, slots=True)
class ShortLinkPage:
    """A page of links."""

    items: list[ShortLink]
    next_cursor: Annotated[str | None, Field(description="The cursor of the next page; null on the last page.")]
    total: Annotated[int, Field(description="The number of links that match. Only with total=true.")] = OMITTED


@dataclass(frozen=True, slots=True)
class BulkItemResult:
    """The result for one link: status 201 and the link, or another status and the problem."""

    status: Annotated[int, Field(examples=[201])]
    link: ShortLink = OMITTED
    problem: Problem = OMITTED


@dataclass(frozen=True, slots=True)
class BulkResult:
    """The results, in the order of the request."""

    failed: Annotated[int, Field(description="The number of items with a problem.", examples=[0])]
    items: list[BulkItemResult]
