"""Generates codes and ids, validates codes that users have chosen, and finds codes in URL paths."""

import os
import re
import struct
import unicodedata
from collections.abc import Iterator
from urllib.parse import unquote
from uuid import UUID

from urlshortener.errors import InvalidCode
from urlshortener.link_key import is_link_key
from urlshortener.messages import Message

RANDOM_LENGTH = 8

_LETTERS = "abcdefghjkmnpqrstuvwxyz23456789"  # without 0, 1, i, l and o, which are easily confused
MAX_CUSTOM_LENGTH = 64
_CUSTOM = re.compile(rf"[A-Za-z0-9_-]{{3,{MAX_CUSTOM_LENGTH}}}")

# Matches a path with one segment, and captures the code in it. Other characters around the code are ignored. A path
# with a second segment (a slash and more letters after the code) does not match. Slashes after `&` are allowed, because
# the text after `&` may be a query.
_IN_PATH = re.compile(
    r"/[^A-Za-z0-9_-]*+([A-Za-z0-9_-]{1,64}+)(?![A-Za-z0-9_-])"
    r"(?!(?:[\w.~-]*+|[!$'()*+,.:;=@~]*+)/[!$'()*+,./:;=@~]*+[\w-])"
)

# First path segments of the services' current and future endpoints. They are never treated as short links.
# fmt: off
_PATHS = frozenset({
    "api", "docs", "favicon.ico", "health", "login", "logout",
    "metrics", "openapi.json", "ready", "redoc", "robots.txt", "static", "ui",
})
# fmt: on

RESERVED = _PATHS | {"admin", "app", "dashboard", "rest", "summary"}
"""No new link may have these codes. Existing links with these codes still work, unless the code is in _PATHS."""


def _secure_numbers() -> Iterator[int]:
    """Yield unpredictable numbers below 2**64. The random bytes are read in bulk, because system calls are slow."""
    while True:
        yield from struct.unpack("=256Q", os.urandom(2048))


_numbers = _secure_numbers()


def random_code(length: int = RANDOM_LENGTH) -> str:
    """Return an unpredictable code that is easy to type. If it is already in use, the repository will replace it.

    `length` must be at most 12, because longer codes would need more than 64 random bits.
    """
    number = next(_numbers)
    letters = []
    for _ in range(length):
        number, place = divmod(number, len(_LETTERS))
        letters.append(_LETTERS[place])
    code = "".join(letters)
    return random_code(length) if code in RESERVED else code


def random_id() -> UUID:
    """Return a random id for a new link."""
    return UUID(int=next(_numbers) << 64 | next(_numbers), version=4)


def check_new_code(code: str) -> str:
    """Return the code if it is allowed for a new link, otherwise raise InvalidCode."""
    if not _CUSTOM.fullmatch(code):
        raise InvalidCode(Message("The name (code) must have 3 to 64 characters: A-Z, a-z, 0-9, - or _."))
    if code.lower() in RESERVED:
        raise InvalidCode(Message("/%(code)s is reserved for the service. Choose another name.", code=code))
    return code


def code_in_path(path: str) -> str | None:
    """Return the code in a URL path (unescaped, without the query), or None if the path cannot be a short link.

    Programs that detect links in text often add characters, for example `/cat.` at the end of a sentence, `/cat)`,
    `//cat`, `/cat&utm_source=x`, or an invisible character after the code. These characters are ignored. Paths with
    more segments (`/cat/x`) and paths of the service itself (`/docs/`) are not short links.
    """
    if path.strip("/").lower() in _PATHS:
        return None
    found = _IN_PATH.match(path)
    return None if found is None else found[1]


def codes_in_path(path: str) -> tuple[str, ...]:
    """Return the codes that a URL path may contain, the most likely first, or none if it cannot be a short link.

    Usually, the only candidate is the result of `code_in_path`. But a later version may have created a code with other
    characters, so the code in `/v1.2` may be `v1.2` or `v1`.
    """
    code = code_in_path(path)
    whole = path.strip("/").partition("&")[0]
    added = whole.replace(code or "", "", 1)
    if "/" in whole or not is_link_key(whole) or "@" in whole or not any(map(_belongs_to_code, added)):
        return (code,) if code else ()
    if whole.lower() in _PATHS:
        return ()
    return (whole, code) if code else (whole,)


def split_path(raw_path: bytes) -> tuple[str, bytes] | None:
    """Split the path of a URL after its first segment, which may be the code of a link that forwards paths.

    Return the code and the rest, which begins with a slash. Return None if the rest is empty or only punctuation, or if
    the first segment cannot be a code or is used by the service itself.
    """
    _, _, path = raw_path.partition(b"/")
    segment, slash, rest = path.partition(b"/")
    code = unquote(segment)
    if not is_link_key(code) or "/" in code or "@" in code or code.lower() in _PATHS:
        return None
    if not any(character in "-_" or _belongs_to_code(character) for character in unquote(rest)):
        return None
    return code, slash + rest


def _belongs_to_code(character: str) -> bool:
    """Return whether a character next to a code may belong to it: a letter, a digit or an emoji, but no punctuation."""
    return character.isalnum() or (unicodedata.category(character) == "So" and character != "\ufffd")
