"""The page on which an imported table is checked and corrected."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

from starlette.responses import Response

from urlshortener.links.target_url import has_space
from urlshortener.links.url_parameters import removed_parts
from urlshortener.web.dashboard.change_descriptions import describe_url_change
from urlshortener.web.dashboard.imports.columns import COLUMNS, NAME_IS_CODE
from urlshortener.web.dashboard.imports.importer import Findings
from urlshortener.web.dashboard.imports.result_page import result_url
from urlshortener.web.dashboard.imports.spellings import MAX_REPLACEMENTS, format_replacements
from urlshortener.web.dashboard.imports.state import ImportState
from urlshortener.web.dashboard.imports.table import MAX_ADDED_TAGS_LENGTH, PART_ROWS, LinkTable
from urlshortener.web.dashboard.imports.updates import MAX_UPDATES, Update, UpdateResult
from urlshortener.web.dashboard.render import render

_SHOWN_ROWS = 100


async def show_preview(
    table: LinkTable,
    state: ImportState,
    findings: Findings,
    *,
    problem: str = "",
    updated: tuple[str, UpdateResult] | None = None,
    undo_url: str = "",
    nothing_created: bool = False,
    wants_targets: bool = False,
    replaced: bool = False,
) -> Response:
    """Show the first part of a table.

    `problem` says why the table could not be checked. `updated` has the name of the button that has just updated links,
    and the result. `undo_url` opens a page that can undo this update. `nothing_created` means that the user has tried
    to create the links, but none were created. With `wants_targets`, the new targets are previewed even if the table
    also has other rows. `replaced` means that UTM values have just been replaced.
    """
    count = await asyncio.to_thread(sum, map(any, table.rows))
    new_count = count - len(findings.existing)
    needs_attention = findings.created or nothing_created or any(each != NAME_IS_CODE for each in table.warnings)
    previews_targets = wants_targets or (not needs_attention and _only_changes_targets(new_count, findings))
    return await render(
        "import_table.html",
        table=table.first_part().with_left_out_cells(),
        rest=await asyncio.to_thread(table.pack, PART_ROWS) if len(table.rows) > PART_ROWS else "",
        row_numbers=table.numbers,
        repeated=await asyncio.to_thread(lambda: table.repeated_rows),
        filled_columns=await asyncio.to_thread(lambda: table.with_left_out_cells().filled_columns),
        count=count,
        new_count=new_count,
        state=state,
        errors=findings.errors.messages,
        suggested_codes=findings.errors.suggested_codes,
        conflicts=findings.errors.conflicts,
        existing=findings.existing,
        duplicates=findings.duplicates,
        with_spaces=_rows_with_spaces(table, findings),
        replaced=replaced,
        replacements=findings.replacements,
        replacements_field=format_replacements(findings.replacements),
        max_replacements=MAX_REPLACEMENTS,
        new_titles=findings.new_titles,
        new_targets=findings.new_targets,
        **_target_preview(findings.new_targets if previews_targets else {}),
        created=findings.created,
        created_url=result_url(state),
        problem=problem,
        updated=updated,
        undo_url=undo_url,
        nothing_created=nothing_created,
        labels=COLUMNS,
        shown=_SHOWN_ROWS,
        max_updates=MAX_UPDATES,
        max_tags_length=MAX_ADDED_TAGS_LENGTH,
    )


def _rows_with_spaces(table: LinkTable, findings: Findings) -> Sequence[int]:
    """Return the positions of new rows in the first part whose URL is valid, but contains a space."""
    place = table.columns.index("url")
    ignored = {*findings.existing, *(each for each, messages in findings.errors.messages.items() if "url" in messages)}
    urls = enumerate(row[place] for row in table.rows[:PART_ROWS])
    return [position for position, url in urls if position not in ignored and has_space(url)]


def _only_changes_targets(new_count: int, findings: Findings) -> bool:
    """Whether all rows that are not skipped change a target.

    A single row does not count, because its code may be taken by accident.
    """
    return 1 < new_count == len(findings.errors.conflicts) and len(findings.new_targets) == min(new_count, MAX_UPDATES)


def _target_preview(updates: Mapping[int, Update]) -> Mapping[str, Any]:
    """Return the template variables that compare the saved targets with the new ones."""
    urls = {position: (link.target, change.values["target"]) for position, (link, change) in updates.items()}
    return {
        "previews_targets": bool(urls),
        "url_changes": {position: describe_url_change(*pair) for position, pair in urls.items()},
        "removed_parts": sorted({part for pair in urls.values() for part in removed_parts(*pair)}),
    }
