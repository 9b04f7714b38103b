"""The JSON objects of requests that change many links, and of the API for tags."""

from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import Field

from urlshortener.errors import InvalidBody
from urlshortener.links.bulk_change import MAX_CHANGED_LINKS, BulkChange
from urlshortener.links.link import UNCHANGED
from urlshortener.links.selection import MIN_SEARCH_LENGTH, LinkFilter
from urlshortener.web.api.problem_schema import OMITTED
from urlshortener.web.api.request_body import RequestBody
from urlshortener.web.api.schemas import (
    CREATOR_DESCRIPTION,
    MAX_BULK_BYTES,
    STATE_DESCRIPTION,
    LinkQuery,
    TextItems,
    Time,
)


class LinkSelection(RequestBody):
    """Selects links with the same filters as `GET /api/v1/urls`. At least one field is required."""

    q: Annotated[str, Field(min_length=MIN_SEARCH_LENGTH, max_length=200, description="Text to search for.")] = OMITTED
    tag: Annotated[str, Field(description="Only links with this tag.", examples=["summer"])] = OMITTED
    url: Annotated[str, Field(description="Only links to exactly this URL.")] = OMITTED
    domain: Annotated[
        str, Field(description="Only links to this domain or its subdomains.", examples=["example.com"])
    ] = OMITTED
    created_by: Annotated[str, Field(description=CREATOR_DESCRIPTION, examples=["key newsletter"])] = OMITTED
    state: Annotated[
        Literal["active", "scheduled", "expired", "disabled", "unclicked"], Field(description=STATE_DESCRIPTION)
    ] = OMITTED
    created_after: Annotated[Time, Field(description="Only links created at this time or later.")] = OMITTED
    created_before: Annotated[Time, Field(description="Only links created before this time.")] = OMITTED

    @property
    def selection(self) -> LinkFilter:
        return LinkQuery(**self.model_dump(exclude_unset=True)).selection


class LinksChange(RequestBody):
    """New values for all selected links, or their deletion. Omitted fields do not change."""

    url: Annotated[
        str,
        Field(
            description="The new target. Each link keeps its utm_* parameters, except those that this URL sets.",
            examples=["https://example.com/new-page"],
        ),
    ] = OMITTED
    enabled: Annotated[bool, Field(description="Whether the links redirect.", examples=[False])] = OMITTED
    expires_at: Annotated[Time | None, Field(description="When the links stop working. null: never.")] = None
    expired_url: Annotated[
        str | None, Field(description="The URL to redirect to after expires_at. null: visitors get a 410 response.")
    ] = None
    add_tags: Annotated[TextItems, Field(description="Tags that the links get in addition to their own.")] = OMITTED
    remove_tags: Annotated[TextItems, Field(description="Tags that are removed from the links.")] = OMITTED
    delete: Annotated[bool, Field(description="Whether to delete the links. No other field may be set.")] = OMITTED

    @property
    def change(self) -> BulkChange:
        values = self.model_dump(exclude_unset=True)
        return BulkChange(target=values.pop("url", UNCHANGED), **values)


class ChangeRequest(RequestBody):
    """A change of many links. They are selected either by codes or by filter."""

    max_bytes = MAX_BULK_BYTES

    codes: Annotated[
        TextItems,
        Field(min_length=1, max_length=MAX_CHANGED_LINKS, description="The codes of the links.", examples=[["cat"]]),
    ] = OMITTED
    filter: Annotated[LinkSelection, Field(description="Selects the links, instead of codes.")] = OMITTED
    change: Annotated[LinksChange, Field(description="What to do with the links.")]
    dry_run: Annotated[bool, Field(description="Whether to count the links without changing them.")] = False
    cursor: Annotated[str, Field(description="The next_cursor of the previous response.")] = OMITTED

    @property
    def selected(self) -> list[str] | LinkFilter:
        """Return the codes or the filter. Raises InvalidBody if the request contains both or neither."""
        if (self.codes is None) is (self.filter is None):
            raise InvalidBody("The body must contain either codes or filter.")
        return self.codes or self.filter.selection


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """How many links were changed."""

    changed: Annotated[int, Field(description="The number of matched links, even if they already had the new values.")]
    next_cursor: Annotated[
        str | None, Field(description="The cursor for the next request; null if all links were changed.")
    ]
    unknown_codes: Annotated[
        list[str],
        Field(description="The codes that have no link, or whose link is deleted. Omitted if there are none."),
    ] = OMITTED


_TagName = Annotated[str, Field(description="1 to 64 characters, without commas.", examples=["summer"])]


class TagCreate(RequestBody):
    """A tag to create."""

    name: _TagName


class TagUpdate(RequestBody):
    """A new name for a tag."""

    name: _TagName


@dataclass(frozen=True, slots=True)
class Tag:
    """A tag."""

    name: str
    links: Annotated[int, Field(description="The number of links that have this tag.")]


@dataclass(frozen=True, slots=True)
class TagList:
    """All tags. Those with the most links are first."""

    items: list[Tag]


@dataclass(frozen=True, slots=True)
class RenamedTag:
    """The new name of a tag, and how many links this request has changed."""

    name: str
    changed: int
