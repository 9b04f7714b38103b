"""The findings that `urlshortener doctor` prints, and that the page "Health" shows."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from urlshortener.messages import Message, with_plain_numbers

BACKUP = Message("backup")
"""The subject of the check that there is a recent backup."""
MISSING_CLICKS = Message("missing clicks")
"""The subject of the check that every redirect was counted."""
PUBLIC_URL = "PUBLIC_URL"
"""The subject of the checks of this setting. If it has a value, the value follows."""
_COMMAND = re.compile(": `([^`]+)`(?: |$)")  # printed on its own line, so that it is easy to copy


class Level(Enum):
    OK = "ok"
    NOTE = "note"  # for information: nothing is lost
    ERROR = "ERROR"


@dataclass(frozen=True, slots=True)
class Finding:
    """A result of a check. It is printed as `subject: description`, followed by advice on how to fix the problem.

    The page translates the texts that are a Message.
    """

    subject: str
    level: Level
    description: str
    advice: str = ""
    examples: Mapping[str, str] = field(default_factory=dict)  # label -> snippet; shown only on the Health page

    def __str__(self) -> str:
        line = f"{self.level.value:5}  {self.subject}: {with_plain_numbers(self.description)}"
        advice = _COMMAND.sub(r":\n\n              \1\n\n          ", self.advice).rstrip()
        return f"{line}\n       -> {advice}" if advice else line


def ok(subject: str, description: str, advice: str = "") -> Finding:
    return Finding(subject, Level.OK, description, advice)


def note(subject: str, description: str, advice: str = "") -> Finding:
    return Finding(subject, Level.NOTE, description, advice)


def error(subject: str, description: str, advice: str = "") -> Finding:
    return Finding(subject, Level.ERROR, description, advice)


def format_size(size: int) -> Message:
    """Return a number of bytes in the largest unit of which there are at least ten, rounded down."""
    for unit, factor in (("GiB", 2**30), ("MiB", 2**20), ("KiB", 2**10)):
        if size >= 10 * factor:
            return Message("%(number)s %(unit)s", number=size // factor, unit=unit)
    return Message("%(number)s bytes", number=size)
