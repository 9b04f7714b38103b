"""What the user has chosen for the rows of an import that conflict with an existing link."""

import dataclasses
from collections.abc import Mapping, Set
from dataclasses import dataclass, field

from urlshortener.web.dashboard.imports.table import PART_ROWS, LinkTable


@dataclass(frozen=True, slots=True)
class Choices:
    """The choices in a form, by row number."""

    kept: Set[int] = frozenset()  # the existing link stays as it is, and the row is skipped
    updated: Mapping[int, str] = field(default_factory=dict)  # the `preview_key` of the update
    new_codes: Mapping[int, str] = field(default_factory=dict)  # the code of a new link
    update_all: bool = False  # whether the next preview selects the update in each row

    @classmethod
    def from_form(cls, table: LinkTable, texts: Mapping[str, bytes]) -> "Choices":
        """Read the fields `choice-<row number>`. Their format is `<action> <value> <code>`.

        A choice is ignored if its row no longer has this code, because it was made for another link.
        """
        chosen: dict[str, dict[int, str]] = {"keep": {}, "update": {}, "create": {}}
        codes = table.first_part().folded_codes if "code" in table.columns else ()
        for number, code in zip(table.numbers, codes, strict=False):
            words = texts.get(f"choice-{number}", b"").decode(errors="replace").split(" ", 2)
            if words[2:] == [code] and words[0] in chosen:
                chosen[words[0]][number] = words[1]
        update_all = "update_all" in texts
        return cls(chosen["keep"].keys(), chosen["update"], {} if update_all else chosen["create"], update_all)

    def form_fields(self, table: LinkTable) -> Mapping[int, str]:
        """Return the values that `from_form` reads, by row position. New codes are in the table instead."""
        chosen = dict.fromkeys(self.kept, "keep -") | {number: f"update {key}" for number, key in self.updated.items()}
        rows = enumerate(zip(table.numbers, table.first_part().folded_codes if chosen else (), strict=False))
        return {position: f"{chosen[number]} {code}" for position, (number, code) in rows if number in chosen}

    def __bool__(self) -> bool:
        return bool(self.kept or self.updated or self.new_codes or self.update_all)

    def kept_positions(self, table: LinkTable) -> Set[int]:
        return {position for position, number in enumerate(table.numbers[:PART_ROWS]) if number in self.kept}

    def with_new_codes(self, table: LinkTable) -> LinkTable:
        """Return the table with the codes that were chosen for new links."""
        if not self.new_codes:
            return table
        rows, place = list(table.rows), table.columns.index("code")
        for position, number in enumerate(table.numbers[:PART_ROWS]):
            if code := self.new_codes.get(number):
                rows[position] = [*rows[position][:place], code, *rows[position][place + 1 :]]
        return dataclasses.replace(table, rows=rows)


NO_CHOICES = Choices()
