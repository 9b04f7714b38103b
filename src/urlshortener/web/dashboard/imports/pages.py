"""The pages on which many links are created from a table."""

import asyncio
from collections.abc import Collection, Container, Mapping, Sequence
from dataclasses import replace
from functools import partial

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import Gone, InvalidBody, InvalidRequest, KeyReused, TooManyRequests, Unavailable
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard.clicks.view import CALENDAR_PERIODS, PERIODS
from urlshortener.web.dashboard.forms import read_parts
from urlshortener.web.dashboard.imports.choices import Choices
from urlshortener.web.dashboard.imports.columns import COLUMNS
from urlshortener.web.dashboard.imports.importer import Findings, Importer, errors_to_correct, existing_codes
from urlshortener.web.dashboard.imports.preview import find_repeated_without_code, show_preview
from urlshortener.web.dashboard.imports.result_page import result_url
from urlshortener.web.dashboard.imports.spellings import apply_replacements
from urlshortener.web.dashboard.imports.state import ImportState
from urlshortener.web.dashboard.imports.table import ADVICE, MAX_ADDED_TAGS_LENGTH, PART_ROWS, LinkTable
from urlshortener.web.dashboard.render import is_scripted, reader_zone, redirect, render
from urlshortener.web.dashboard.utm_parameters import Campaigns
from urlshortener.web.problems import BodyTooLarge
from urlshortener.web.public_url import PublicUrl

_MAX_TABLE_BYTES = 4 * 1024 * 1024
_MAX_BYTES = _MAX_TABLE_BYTES + 768 * 1024  # the form that the page sends back is larger than the table
_TOO_LARGE = Message("The table is larger than 4 MiB. %(advice)s", advice=ADVICE)
# Buttons and checkboxes that show the preview again, without saving anything.
_PREVIEW_FIELDS = {"check", "remove", "remove_repeated", "replace", "update_all"}
_RETRY_SECONDS = 5


class ImportPages:
    """Shows a table and the errors in it, and creates its links. Existing links are updated only on request.

    A long table is handled in parts. The browser submits one after the other, and stops at a part with errors. If the
    user has chosen to create only the valid links, rows with errors are collected instead, and shown at the end.
    """

    def __init__(self, links: LinkService, campaigns: Campaigns, public_url: PublicUrl) -> None:
        self._links = links
        self._campaigns = campaigns
        self._public_url = public_url

    async def show_form(self, request: Request, principal: Principal) -> Response:
        """Show the form for a table."""
        return await _form()

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Check a new table and show it, or create the links of a table that was checked."""
        try:
            fields = await read_parts(request, _MAX_BYTES)
        except BodyTooLarge:
            if is_scripted(request):
                raise BodyTooLarge(_TOO_LARGE) from None
            return await _form(error=_TOO_LARGE)
        own_hosts = self._public_url.own_hosts(request.scope)
        count_new_links = partial(request.app.state.limits.count_new_links, request.scope, principal)
        importer = Importer(self._links, self._campaigns, principal, own_hosts, reader_zone(request), count_new_links)
        texts = {name: content for name, content in fields if name not in COLUMNS}
        if "id" in texts:
            return await _submit_checked(request, importer, fields, texts)
        return await _submit_new(importer, texts)


async def _submit_new(importer: Importer, texts: Mapping[str, bytes]) -> Response:
    """Show the preview of a table that was pasted or uploaded. If it cannot be read, show the form again."""
    content = texts.get("file") or texts.get("table", b"")
    if len(content) > _MAX_TABLE_BYTES:
        return await _form(error=_TOO_LARGE)
    typed_tags = _decode(texts["added_tags"])[:MAX_ADDED_TAGS_LENGTH] if "added_tags" in texts else None
    try:
        table = await asyncio.to_thread(LinkTable.read, content)
        tags = await importer.suggest_tag(table) if typed_tags is None else typed_tags
        table = replace(table, added_tags=tags)
        errors = await importer.check(table)
    except InvalidRequest as error:
        return await _form(_decode(texts.get("table", b"")), error.message, added_tags=typed_tags)
    state = ImportState()
    return await show_preview(table, state, await importer.inspect(table, state, errors))


async def _submit_checked(
    request: Request, importer: Importer, fields: Sequence[tuple[str, bytes]], texts: Mapping[str, bytes]
) -> Response:
    """Create the links of a table that was checked, check it again, update links, or return to its text."""
    table = await asyncio.to_thread(LinkTable.from_form, ((name, _decode(content)) for name, content in fields))
    if "replace" in texts:
        table = await asyncio.to_thread(apply_replacements, table, texts["replace"])
    choices = Choices.from_form(table, texts)
    table = choices.with_new_codes(table)
    state = ImportState.parse(_decode(texts["id"]))
    # If a row is edited or left out, its copy is no longer skipped. The user must see this before anything is saved.
    checksum = _decode(texts.get("copies", b""))
    copies_changed = bool(checksum) and checksum != await asyncio.to_thread(lambda: table.copies_checksum)
    # Enter presses the button that creates links, even if an update was chosen.
    has_unconfirmed_update = bool(choices.updated) and "update" not in texts
    wants_preview = (
        table.is_reassigned or copies_changed or has_unconfirmed_update or bool(texts.keys() & _PREVIEW_FIELDS)
    )
    has_cells_to_show = (table.unused or table.left_out) and (wants_preview or "back" in texts)
    if not (state.done or state.existing or has_cells_to_show or any(map(any, table.rows))):
        raise InvalidBody(Message("The table is empty."))
    if "back" in texts:
        return await _edit_as_text(importer, table)
    only_valid = "valid" in texts or "finish" in texts
    try:
        if "remove" in texts:
            table = await importer.without_duplicates(table, _words(texts["remove"]))
        if "remove_repeated" in texts:
            table = await asyncio.to_thread(lambda: table.without(table.repeated_rows.keys() - table.copies))
        if wants_preview:
            findings = await importer.inspect(table, state, await importer.check(table))
            return await show_preview(
                table, state, findings, choices, replaced="replace" in texts, copies_changed=copies_changed
            )
        if "update" in texts:
            previewed = _words(texts["update"])
            return await _update_links(importer, table, state, choices, previewed, then_create="then_create" in texts)
        to_skip = _words(texts.get("finish", b""))
        return await _submit_part(importer, table, state, choices, only_valid=only_valid, checksums_to_skip=to_skip)
    except Unavailable as error:
        if "continue" in texts:
            return await _progress_page(table, state, error, only_valid=only_valid)
        if is_scripted(request):  # the browser shows the error, and keeps the page
            raise
        return await show_preview(table, state, Findings(), choices, problem=error.message)


async def _edit_as_text(importer: Importer, table: LinkTable) -> Response:
    """Show the form with the text of a table. Keep the added tags, unless they equal the suggested tag."""
    complete = await asyncio.to_thread(table.with_left_out_cells)
    try:
        is_suggested = table.added_tags == await importer.suggest_tag(complete)
    except Unavailable:
        is_suggested = False
    text = await asyncio.to_thread(lambda: complete.text)
    return await _form(
        text,
        added_tags=None if is_suggested else table.added_tags,
        is_editing=True,
        had_left_out_rows=bool(table.left_out),
    )


async def _update_links(
    importer: Importer,
    table: LinkTable,
    state: ImportState,
    choices: Choices,
    previewed: Collection[str],
    *,
    then_create: bool,
) -> Response:
    """Give existing links the previewed values of their rows, and show the table again.

    With `then_create`, also create the new links and show the result, unless a row still needs the user's attention.
    """
    found = await importer.updates.find(table, await importer.check(table))
    updated = await importer.updates.save(found.values(), {*previewed, *choices.updated.values()})
    try:
        errors = await importer.check(table)  # a row whose target was saved has no conflict any more
        findings, kept = await importer.inspect(table, state, errors), choices.kept_positions(table)
        has_duplicates = findings.duplicates or find_repeated_without_code(table, findings)
        needs_attention = updated.conflicts or has_duplicates or findings.updates.keys() - kept
        if then_create and state.is_last_part(table) and not needs_attention:
            errors = await importer.create(table, state, kept, only_valid=False)
            if not errors_to_correct(errors, kept):
                state = replace(state, existing=state.existing + len(errors), copies=state.copies + len(table.copies))
                return redirect(result_url(state, existing=existing_codes(table, errors), updated=updated))
            findings = await importer.inspect(table, state, errors)
    except Unavailable as error:  # the page must still say that the updates are saved
        choices = Choices(kept=choices.kept)
        return await show_preview(table, state, Findings(), choices, updated=updated, problem=error.message)
    return await show_preview(table, state, findings, choices, updated=updated)


async def _submit_part(
    importer: Importer,
    table: LinkTable,
    state: ImportState,
    choices: Choices,
    *,
    only_valid: bool,
    checksums_to_skip: Container[str],
) -> Response:
    """Create the links of the next part. Then show its errors, the progress or the result.

    With `only_valid`, rows with errors are shown at the end, except those whose checksum is in `checksums_to_skip`.
    """
    pending, kept = state.pending_rows(table), choices.kept_positions(table)
    errors = await importer.create(table.only(pending[:PART_ROWS]), state, kept, only_valid=only_valid)
    invalid = errors_to_correct(errors, kept)
    has_links = await importer.has_created_links(state)
    if invalid and not only_valid:
        findings = await importer.inspect(table, state, errors)
        return await show_preview(table, state, findings, choices, nothing_created=not has_links)
    # Remove the copies now. In a later part, they would look like links that existed before the import.
    copies = await asyncio.to_thread(lambda: table.copies)
    later = [position for position in pending[PART_ROWS:] if position not in copies]
    done, existing = state.done + len(pending) - len(later), state.existing + len(errors) - len(invalid)
    has_result = has_links or existing  # otherwise, skipping the errors would leave nothing to show
    to_correct = sorted(each for each in invalid if not has_result or table.checksum(each) not in checksums_to_skip)
    failed = [each for each in range(len(pending), len(table.rows)) if each not in copies] + to_correct
    skipped = sorted(table.numbers[each] for each in invalid.keys() - to_correct)
    state = replace(state, existing=existing, skipped=state.skipped + len(skipped), copies=state.copies + len(copies))
    if any(any(table.rows[position]) for position in later):
        rest = await asyncio.to_thread(table.only, [*later, *failed])
        state = replace(state, done=done, failed=len(failed))
        return await _progress_page(rest, state, only_valid=only_valid)
    if not failed:
        return redirect(result_url(state, skipped, existing_codes(table, errors)))
    rest = await asyncio.to_thread(table.only, failed)
    if has_links:  # keep the id, so that the result also lists the links that were created so far
        state = replace(state, done=done, failed=0)
    else:
        state = ImportState(existing=existing, skipped=state.skipped, copies=state.copies)
    # `check` cannot detect KeyReused or Gone, so keep those errors.
    errors = {
        position: invalid[old_position]
        for position, old_position in enumerate(failed[:PART_ROWS])
        if isinstance(invalid.get(old_position), KeyReused | Gone)
    }
    findings = await importer.inspect(rest, state, await importer.check(rest) | errors)
    return await show_preview(rest, state, findings, nothing_created=not has_links)


async def _form(
    text: str = "",
    error: str = "",
    *,
    added_tags: str | None = None,
    is_editing: bool = False,
    had_left_out_rows: bool = False,
) -> Response:
    return await render(
        "import.html",
        text=text,
        error=error,
        added_tags=added_tags,
        is_editing=is_editing,
        had_left_out_rows=had_left_out_rows,
        max_bytes=_MAX_TABLE_BYTES,
        advice=ADVICE,
        periods=PERIODS | CALENDAR_PERIODS,
    )


async def _progress_page(
    table: LinkTable, state: ImportState, problem: Unavailable | None = None, *, only_valid: bool
) -> Response:
    """Show the progress, with a form that the browser submits to create the next part."""
    delay = problem.retry_after_seconds if isinstance(problem, TooManyRequests) else _RETRY_SECONDS if problem else 0
    return await render(
        "import_progress.html",
        state=state,
        total=state.done + len(state.pending_rows(table)),
        rest=await asyncio.to_thread(table.pack),
        added_tags=table.added_tags,
        only_valid=only_valid,
        problem=problem and problem.message,
        delay_seconds=delay,
    )


def _words(content: bytes) -> set[str]:
    return set(_decode(content).split())


def _decode(content: bytes) -> str:
    return content.decode(errors="replace")
