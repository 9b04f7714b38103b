"""The rules for tags."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from urlshortener.errors import InvalidBody
from urlshortener.messages import Message

MAX_TAGS = 32
MAX_TAG_LENGTH = 64

_COMMA = re.compile("[,\N{IDEOGRAPHIC COMMA}\N{HALFWIDTH IDEOGRAPHIC COMMA}\N{FULLWIDTH COMMA}]")
_TAG = re.compile(rf"[^\x00-\x1f\x7f-\x9f\ud800-\udfff,]{{1,{MAX_TAG_LENGTH}}}")


@dataclass(frozen=True, slots=True)
class TagSummary:
    """A tag in use. Its numbers are None if adding them up would have taken too long."""

    name: str
    links: int | None = None
    clicks: int | None = None  # by people, since the links were created; up to a minute old


def split_tags(text: str) -> list[str]:
    """Split a text at commas, including the Japanese ones. Empty parts are left out."""
    return [tag for tag in map(str.strip, _COMMA.split(text)) if tag]


def normalise_tag(text: str, field: str = "tags") -> str:
    """Return a tag in lower case, with single spaces. Raises InvalidBody."""
    tag = " ".join(text.lower().split())
    if not _TAG.fullmatch(tag):
        raise InvalidBody(
            Message("A tag must have 1 to %(max)s characters, without commas.", max=MAX_TAG_LENGTH), field
        )
    return tag


def normalise_tags(texts: Iterable[str], field: str = "tags") -> tuple[str, ...]:
    """Return the tags of a link, sorted and without duplicates. Raises InvalidBody."""
    tags = tuple(sorted({normalise_tag(text, field) for text in texts}))
    if len(tags) > MAX_TAGS:
        raise InvalidBody(Message("%(field)s must have at most %(max)s items.", field=field, max=MAX_TAGS), field)
    return tags
