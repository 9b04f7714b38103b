"""The page on which an imported table is checked and corrected."""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence, Set
from itertools import islice
from typing import Any

from starlette.responses import Response

from urlshortener.links.target_url import has_space
from urlshortener.links.url_parameters import removed_parts
from urlshortener.web.dashboard.change_descriptions import describe_text_change, describe_url_change
from urlshortener.web.dashboard.imports.choices import NO_CHOICES, Choices
from urlshortener.web.dashboard.imports.columns import COLUMNS, LINK_COLUMNS, cell_options
from urlshortener.web.dashboard.imports.importer import Findings
from urlshortener.web.dashboard.imports.result_page import result_url, url_to_undo
from urlshortener.web.dashboard.imports.spellings import MAX_REPLACEMENTS, format_replacements
from urlshortener.web.dashboard.imports.state import ImportState
from urlshortener.web.dashboard.imports.table import MAX_ADDED_TAGS_LENGTH, PART_ROWS, LinkTable
from urlshortener.web.dashboard.imports.updates import MAX_UPDATES, Update, UpdateResult
from urlshortener.web.dashboard.render import render

_SHOWN_ROWS = 100
_COLUMNS_IGNORED_BY_UPDATES = LINK_COLUMNS.keys() - {"url", "code", "title", "tags"}


async def show_preview(
    table: LinkTable,
    state: ImportState,
    findings: Findings,
    choices: Choices = NO_CHOICES,
    *,
    problem: str = "",
    updated: UpdateResult | None = None,
    nothing_created: bool = False,
    replaced: bool = False,
    copies_changed: bool = False,
) -> Response:
    """Show the first part of a table.

    `problem` says why the table could not be checked. `updated` is the result of the update that has just been saved.
    `nothing_created` means that the user has tried to create the links, but none were created. `replaced` means that
    UTM values have just been replaced. `copies_changed` means that the user's changes have affected which rows are
    skipped as copies.
    """
    count = await asyncio.to_thread(lambda: sum(map(any, table.rows)) - len(table.copies))
    new_targets = {position for position, (_, change) in findings.updates.items() if "target" in change.values}
    # In a table of new links, a code may be taken by accident. So the user chooses what happens to each existing link.
    expects_targets = not (choices or nothing_created or findings.created) and _is_about_existing_links(table, findings)
    retargeted = new_targets if expects_targets else set()
    offers_choices = bool(choices or new_targets) and not expects_targets
    conflict_rows = list(islice(findings.updates, MAX_UPDATES)) if offers_choices else []
    hidden_choices = choices.form_fields(table) if problem else {}  # conflicts cannot be found during an outage
    not_new = {*findings.existing, *retargeted, *conflict_rows, *hidden_choices}
    errors = {each: text for each, text in findings.errors.messages.items() if each not in not_new}
    repeated_without_code = find_repeated_without_code(table, findings)
    has_hidden_errors = any(findings.errors.messages.get(each, {}).keys() - {"code"} for each in not_new)
    needs_attention = (
        has_hidden_errors or findings.duplicates or repeated_without_code or len(findings.updates) > MAX_UPDATES
    )
    return await render(
        "import_table.html",
        table=table.first_part().with_left_out_cells(),
        rest=await asyncio.to_thread(table.pack, PART_ROWS) if len(table.rows) > PART_ROWS else "",
        row_numbers=table.numbers,
        repeated=table.repeated_rows,
        copies=sorted(table.copies),
        copies_checksum=await asyncio.to_thread(lambda: table.copies_checksum),
        copies_changed=copies_changed,
        repeated_without_code=repeated_without_code,
        filled_columns=await asyncio.to_thread(lambda: table.with_left_out_cells().filled_columns),
        count=count,
        new_count=count - len(not_new),
        update_also_creates=count > len(not_new) and state.is_last_part(table) and not needs_attention,
        state=state,
        errors=errors,
        conflict_rows=conflict_rows,
        choices=choices,
        hidden_choices=hidden_choices,
        ignored_by_updates=_COLUMNS_IGNORED_BY_UPDATES,
        keeps_all=findings.updates.keys() <= choices.kept_positions(table),
        folded_codes=table.first_part().folded_codes if conflict_rows else (),
        retargeted=retargeted,
        suggested_codes=findings.errors.suggested_codes,
        conflicts=findings.errors.conflicts,
        existing=findings.existing,
        unchanged=_unchanged_rows(findings),
        duplicates=findings.duplicates,
        with_spaces=await asyncio.to_thread(_rows_with_spaces, table, findings),
        replaced=replaced,
        replacements=findings.replacements,
        replacements_field=format_replacements(findings.replacements),
        max_replacements=MAX_REPLACEMENTS,
        **_update_preview(findings.updates),
        created=findings.created,
        created_url=result_url(state),
        problem=problem,
        updated=updated,
        undo_url=url_to_undo(updated.undo) if updated else "",
        nothing_created=nothing_created,
        labels=COLUMNS,
        cell_options=cell_options,
        describe_text_change=describe_text_change,
        shown=_SHOWN_ROWS,
        max_tags_length=MAX_ADDED_TAGS_LENGTH,
    )


def _unchanged_rows(findings: Findings) -> Set[int]:
    """Return the positions of rows that change nothing. Several rows for one link may differ, so none is included."""
    uses = Counter(findings.existing.values())
    return {position for position, code in findings.existing.items() if uses[code] == 1} - findings.updates.keys()


def find_repeated_without_code(table: LinkTable, findings: Findings) -> Sequence[int]:
    """Return the positions of repeated rows that would get a second link, unless they have another message."""
    return sorted(table.repeated_rows.keys() - {*table.copies, *findings.errors.messages, *findings.duplicates})


def _rows_with_spaces(table: LinkTable, findings: Findings) -> Sequence[int]:
    """Return the positions of all rows whose URL contains a space, unless it is known to be invalid or not new."""
    place = table.columns.index("url")
    invalid = (position for position, messages in findings.errors.messages.items() if "url" in messages)
    ignored = {*findings.existing, *table.repeated_rows, *invalid}
    urls = enumerate(row[place] for row in table.rows)
    return [position for position, url in urls if position not in ignored and has_space(url)]


def _is_about_existing_links(table: LinkTable, findings: Findings) -> bool:
    """Whether most rows of the first part, and at least two, have the code of an existing link."""
    rows = {position for position, row in enumerate(table.rows[:PART_ROWS]) if any(row)} - table.copies
    count = len({*findings.existing, *findings.updates})
    return count > max(1, len(rows) / 2)


def _update_preview(found: Mapping[int, Update]) -> Mapping[str, Any]:
    """Return the template variables that describe the updates that one request can save."""
    updates = dict(islice(found.items(), MAX_UPDATES))
    values = {position: change.values for position, (_, change) in updates.items()}
    urls = {each: (updates[each].link.target, new["target"]) for each, new in values.items() if "target" in new}
    removed = {position: removed_parts(*pair) for position, pair in urls.items()}
    return {
        "updates": updates,
        "all_updates": found,
        "changed_fields": Counter(name for new in values.values() for name in new),
        "removed_tags": sorted({tag for update in updates.values() for tag in update.removed_tags}),
        "url_changes": {position: describe_url_change(*pair) for position, pair in urls.items()},
        "removed_parts": sorted({part for parts in removed.values() for part in parts}),
        "removed_parts_by_row": removed,
    }
