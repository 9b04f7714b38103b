"""The key of a link: its domain and code.

Keys are stored and sent as text: `sale` on the default domain, or `sale@go.example` on `go.example`. For now, there is
only the default domain.
"""

import re
from dataclasses import dataclass
from typing import Self

from urlshortener.errors import InvalidCode
from urlshortener.messages import Message

MAX_CODE_LENGTH = 255

# These rules are less strict than those for new codes (links/codes.py), because during a rollout and after a rollback,
# this version must be able to read keys that a later version has created.
_CODE = rf"[^\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff@?#]{{1,{MAX_CODE_LENGTH}}}"
_DOMAIN = r"[a-z0-9._:\[\]-]{1,255}"

KEY_PATTERN = rf"\A{_CODE}(?:@{_DOMAIN})?\Z"
"""Matches every key that this version can read."""

_key = re.compile(KEY_PATTERN)


def is_link_key(text: str) -> bool:
    """Return whether a link can have this key. If not, no lookup is needed."""
    return _key.match(text) is not None


def domain_of(text: str) -> str:
    """Return the domain of a key without validating the key. It is empty for the default domain."""
    return text.partition("@")[2]


def fold_case(text: str) -> str:
    """Return the key in lower case. Only ASCII letters are changed, as by `lower(code)` in the databases."""
    return text.encode().lower().decode()


@dataclass(frozen=True, slots=True)
class LinkKey:
    """The code and the domain of a link. An empty domain stands for the default domain."""

    code: str  # 1 to 255 printable characters without @ ? #
    domain: str = ""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read the text of a key. Raises InvalidCode."""
        if not is_link_key(text):
            raise InvalidCode(
                Message("A code has 1 to %(max)s printable characters, without @, ? and #.", max=MAX_CODE_LENGTH)
            )
        code, _, domain = text.partition("@")
        return cls(code, domain)

    def __str__(self) -> str:
        return f"{self.code}@{self.domain}" if self.domain else self.code
