"""The id and the progress of an import. They are kept in forms and URLs, so any replica can continue it."""

import dataclasses
import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass

from urlshortener.errors import NotFound
from urlshortener.links.link import Link
from urlshortener.messages import Message
from urlshortener.web.dashboard.imports.table import PART_ROWS, LinkTable

_ID = re.compile("[0-9a-f]{16}((-[0-9]{1,6}){2,5})?")


@dataclass(frozen=True, slots=True)
class ImportState:
    """Identifies a table, and records the progress of its import."""

    id: str = dataclasses.field(default_factory=lambda: secrets.token_hex(8))
    done: int = 0  # the number of rows in earlier parts
    failed: int = 0  # how many of them had errors; they have been moved to the end of the table
    existing: int = 0  # the number of submitted rows whose link already existed
    skipped: int = 0  # the number of rows with errors that the user has skipped
    copies: int = 0  # the number of rows that were skipped because they repeat an earlier row

    @classmethod
    def parse(cls, text: str) -> "ImportState":
        """Read the result of `str`. Raises NotFound."""
        if not _ID.fullmatch(text):
            raise NotFound(Message("There is no such table."))
        import_id, *counts = text.split("-")
        return cls(import_id, *map(int, counts))

    def __str__(self) -> str:
        """Return the shortest form, so that the previous version can usually read it during an upgrade."""
        counts = [self.done, self.failed, self.existing, self.skipped, self.copies]
        while len(counts) > 2 and not counts[-1]:
            counts.pop()
        return "-".join([self.id, *map(str, counts)]) if any(counts) else self.id

    def pending_rows(self, table: LinkTable) -> range:
        """Return the positions of the rows that have not been submitted yet."""
        return range(len(table.rows) - self.failed)

    def is_last_part(self, table: LinkTable) -> bool:
        """Whether one request can process all remaining rows."""
        return len(table.rows) <= PART_ROWS and not self.failed

    @property
    def key_prefix(self) -> str:
        """The prefix of the idempotency keys of all rows."""
        return f"page-{self.id}-"

    def idempotency_keys(self, table: LinkTable) -> list[str]:
        """Return the idempotency key of each row. The keys sort in row order."""
        return [f"{self.key_prefix}{number:06}" for number in table.numbers]

    def by_row(self, links: Mapping[str, Link]) -> dict[int, Link]:
        """Return the links by row number. The result is empty if any key has the format of an earlier version."""
        numbers = [key.removeprefix(self.key_prefix) for key in links]
        is_valid = all(re.fullmatch("[0-9]{6}", number) for number in numbers)
        return dict(zip(map(int, numbers), links.values(), strict=True)) if is_valid else {}
