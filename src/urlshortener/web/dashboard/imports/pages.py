"""The pages on which many links are created from a table."""

import asyncio
import dataclasses
from collections.abc import Collection, Container, Mapping, Sequence

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import (
    CodeTaken,
    Gone,
    InvalidBody,
    InvalidRequest,
    KeyReused,
    LinkExists,
    TooManyRequests,
    Unavailable,
)
from urlshortener.links.service import LinkService
from urlshortener.links.url_parameters import removed_parts
from urlshortener.links.validation import NewLink
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard.change_descriptions import describe_url_change
from urlshortener.web.dashboard.forms import read_parts
from urlshortener.web.dashboard.imports.columns import COLUMNS
from urlshortener.web.dashboard.imports.errors import RowErrors, describe_errors, find_repeated_codes
from urlshortener.web.dashboard.imports.result_page import result_url
from urlshortener.web.dashboard.imports.state import ImportState
from urlshortener.web.dashboard.imports.table import (
    ADVICE,
    MAX_ADDED_TAGS_LENGTH,
    PART_ROWS,
    LinkTable,
)
from urlshortener.web.dashboard.imports.updates import MAX_UPDATES, LinkUpdates, Update, UpdateResult
from urlshortener.web.dashboard.link_form import as_tag, taken_code_error
from urlshortener.web.dashboard.render import is_scripted, reader_zone, redirect, render
from urlshortener.web.problems import BodyTooLarge
from urlshortener.web.public_url import PublicUrl

_MAX_TABLE_BYTES = 4 * 1024 * 1024
_MAX_BYTES = _MAX_TABLE_BYTES + 768 * 1024  # the form that the page sends back is larger than the table
_TOO_LARGE = Message("The table is larger than 4 MiB. %(advice)s", advice=ADVICE)
_PREVIEW_BUTTONS = {"check", "preview_targets", "remove", "remove_repeated"}
_SHOWN_ROWS = 100
_RETRY_SECONDS = 5


class ImportPages:
    """Shows a table and the errors in it, and creates its links.

    A long table is handled in parts. The browser submits one after the other, and stops at a part with errors. If the
    user has chosen to create only the valid links, rows with errors are collected instead, and shown at the end.

    A row is skipped if a link with the same code and target exists, so a table can be extended and imported again.
    Titles and targets of existing links are updated only on request.

    Each row has an idempotency key, so that submitting the table again does not create a link twice.
    """

    def __init__(self, links: LinkService, public_url: PublicUrl) -> None:
        self._links = links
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
        texts = {name: content for name, content in fields if name not in COLUMNS}
        if "id" in texts:
            return await self._submit_checked(request, principal, fields, texts)
        content = texts.get("file") or texts.get("table", b"")
        if len(content) > _MAX_TABLE_BYTES:
            return await _form(error=_TOO_LARGE)
        typed_tags = _decode(texts["added_tags"])[:MAX_ADDED_TAGS_LENGTH] if "added_tags" in texts else None
        try:
            table = await asyncio.to_thread(LinkTable.read, content)
            tags = await self._campaign_tag(principal, table) if typed_tags is None else typed_tags
            table = dataclasses.replace(table, added_tags=tags)
            errors = await self._check(request, principal, table)
        except InvalidRequest as error:
            return await _form(_decode(texts.get("table", b"")), error.message, added_tags=typed_tags)
        return await self._preview(request, principal, table, ImportState(), errors)

    async def _preview(
        self,
        request: Request,
        principal: Principal,
        table: LinkTable,
        state: ImportState,
        errors: Mapping[int, InvalidRequest],
        *,
        updated: tuple[str, UpdateResult] | None = None,
        nothing_created: bool = False,
        wants_targets: bool = False,
    ) -> Response:
        """Show a table with its errors, its duplicates and the values that differ from those of existing links."""
        new, _ = await _read_rows(request, table)
        found = await self._find_duplicates(request, principal, new)
        keys = state.idempotency_keys(table.first_part())
        # After going back in the browser, a row's own link is not a duplicate.
        used = await self._links.find_used_keys(principal, [keys[position] for position in found]) if found else ()
        duplicates = {each: code for each, code in found.items() if each not in errors and keys[each] not in used}
        own_hosts, updates = self._public_url.own_hosts(request.scope), self._updates(request, principal)
        return await _table_page(
            table,
            state,
            errors=await describe_errors(self._links, principal, table, _errors_to_correct(errors), own_hosts),
            existing=_existing_codes(errors),
            duplicates=duplicates,
            new_titles=await updates.find_titles(table, errors),
            new_targets=await updates.find_targets(table, errors),
            updated=updated,
            nothing_created=nothing_created,
            wants_targets=wants_targets,
            created=await self._links.count_created(principal, state.key_prefix) if state.done else 0,
        )

    async def _update_links(
        self, request: Request, principal: Principal, table: LinkTable, state: ImportState, texts: Mapping[str, bytes]
    ) -> Response:
        """Give existing links the titles or the targets of their rows, and show the table again."""
        updates = self._updates(request, principal)
        button, find = ("titles", updates.find_titles) if "titles" in texts else ("targets", updates.find_targets)
        found = await find(table, await self._check(request, principal, table))
        result = await updates.save(found.values(), _words(texts[button]))
        errors = await self._check(request, principal, table)  # a row whose target was saved has no conflict any more
        return await self._preview(
            request, principal, table, state, errors, updated=(button, result), wants_targets=button == "targets"
        )

    def _updates(self, request: Request, principal: Principal) -> LinkUpdates:
        return LinkUpdates(self._links, principal, self._public_url.own_hosts(request.scope))

    async def _find_duplicates(
        self, request: Request, principal: Principal, new: Mapping[int, NewLink]
    ) -> dict[int, str]:
        """Find the rows without a code whose target already has an active link. Return that link's code by position."""
        urls = {position: row.url for position, row in new.items() if not row.code}
        codes = await self._links.find_by_urls(principal, urls.values(), self._public_url.own_hosts(request.scope))
        return {position: codes[url] for position, url in urls.items() if url in codes}

    async def _without_duplicates(
        self, request: Request, principal: Principal, table: LinkTable, marked: Collection[str]
    ) -> LinkTable:
        """Remove the rows at these positions, unless they have been edited so that they are no longer duplicates."""
        new, _ = await _read_rows(request, table)
        duplicates = await self._find_duplicates(request, principal, new)
        return await asyncio.to_thread(table.without, {position for position in duplicates if str(position) in marked})

    async def _campaign_tag(self, principal: Principal, table: LinkTable) -> str:
        """Suggest the campaign of a table as a tag, so that the campaign has a report."""
        tag = as_tag(await asyncio.to_thread(lambda: table.untagged_campaign))
        renamed = tag and await self._links.tags.find_new_name(principal, tag)
        return renamed or tag

    async def _submit_checked(
        self, request: Request, principal: Principal, fields: Sequence[tuple[str, bytes]], texts: Mapping[str, bytes]
    ) -> Response:
        """Create the links of a table that was checked, check it again, update links, or return to its text."""
        table = await asyncio.to_thread(LinkTable.from_form, ((name, _decode(content)) for name, content in fields))
        state = ImportState.parse(_decode(texts["id"]))
        wants_preview = table.is_reassigned or bool(texts.keys() & _PREVIEW_BUTTONS)
        shows_unused = table.unused and (wants_preview or "back" in texts)
        if not (state.done or state.existing or shows_unused or any(map(any, table.rows))):
            raise InvalidBody(Message("The table is empty."))
        if "back" in texts:
            return await self._edit_as_text(principal, table)
        only_valid = "valid" in texts or "finish" in texts
        try:
            if "remove" in texts:
                table = await self._without_duplicates(request, principal, table, _words(texts["remove"]))
            if "remove_repeated" in texts:
                table = await asyncio.to_thread(lambda: table.without(table.repeated_rows))
            if wants_preview:
                errors = await self._check(request, principal, table)
                return await self._preview(
                    request, principal, table, state, errors, wants_targets="preview_targets" in texts
                )
            if "titles" in texts or "targets" in texts:
                return await self._update_links(request, principal, table, state, texts)
            checksums_to_skip = _words(texts.get("finish", b""))
            return await self._submit_part(
                request, principal, table, state, only_valid=only_valid, checksums_to_skip=checksums_to_skip
            )
        except Unavailable as error:
            if "continue" in texts:
                return await _progress_page(table, state, error, only_valid=only_valid)
            if is_scripted(request):  # the browser shows the error, and keeps the page
                raise
            return await _table_page(table, state, problem=error.message)

    async def _edit_as_text(self, principal: Principal, table: LinkTable) -> Response:
        """Show the form with the text of a table. Keep the added tags, unless they equal the suggested tag."""
        try:
            is_suggested = table.added_tags == await self._campaign_tag(principal, table)
        except Unavailable:
            is_suggested = False
        text = await asyncio.to_thread(lambda: table.text)
        return await _form(text, added_tags=None if is_suggested else table.added_tags, is_editing=True)

    async def _submit_part(
        self,
        request: Request,
        principal: Principal,
        table: LinkTable,
        state: ImportState,
        *,
        only_valid: bool,
        checksums_to_skip: Container[str],
    ) -> Response:
        """Create the links of the next part. Then show its errors, the progress or the result.

        With `only_valid`, rows with errors are shown at the end, except those whose checksum is in `checksums_to_skip`.
        """
        pending = state.pending_rows(table)
        part, later = pending[:PART_ROWS], pending[PART_ROWS:]
        errors = await self._create_part(request, principal, table.only(part), state, only_valid=only_valid)
        invalid = _errors_to_correct(errors)
        has_links = bool(await self._links.find_created(principal, state.key_prefix, 1))
        if invalid and not only_valid:
            return await self._preview(request, principal, table, state, errors, nothing_created=not has_links)
        done, existing = state.done + len(part), state.existing + len(errors) - len(invalid)
        has_result = has_links or existing  # otherwise, skipping the errors would leave nothing to show
        to_correct = sorted(each for each in invalid if not has_result or table.checksum(each) not in checksums_to_skip)
        failed = [*range(len(pending), len(table.rows)), *to_correct]
        skipped = sorted(table.numbers[each] for each in invalid.keys() - to_correct)
        state = dataclasses.replace(state, existing=existing, skipped=state.skipped + len(skipped))
        if any(any(table.rows[position]) for position in later):
            rest = await asyncio.to_thread(table.only, [*later, *failed])
            state = dataclasses.replace(state, done=done, failed=len(failed))
            return await _progress_page(rest, state, only_valid=only_valid)
        if not failed:
            return redirect(result_url(state, skipped))
        rest = await asyncio.to_thread(table.only, failed)
        if has_links:  # keep the id, so that the result also lists the links that were created so far
            state = dataclasses.replace(state, done=done, failed=0)
        else:
            state = ImportState(existing=existing, skipped=state.skipped)
        # `_check` cannot detect KeyReused or Gone, so keep those errors.
        errors = {
            position: invalid[old_position]
            for position, old_position in enumerate(failed[:PART_ROWS])
            if isinstance(invalid.get(old_position), KeyReused | Gone)
        }
        errors = await self._check(request, principal, rest) | errors
        return await self._preview(request, principal, rest, state, errors, nothing_created=not has_links)

    async def _create_part(
        self, request: Request, principal: Principal, table: LinkTable, state: ImportState, *, only_valid: bool
    ) -> dict[int, InvalidRequest]:
        """Create the links of one part, and return its errors.

        If a row has an error other than LinkExists, nothing is created, unless `only_valid` is set.
        """
        keys = state.idempotency_keys(table)
        errors = await self._check(request, principal, table)
        # If a row is submitted again, its code is taken by its own link.
        used = await self._links.find_used_keys(principal, keys)
        errors = {position: error for position, error in errors.items() if keys[position] not in used}
        if _errors_to_correct(errors) and not only_valid:
            return errors
        refused = await self._create_rows(request, principal, table, keys, errors)
        taken = [position for position, error in refused.items() if isinstance(error, CodeTaken)]
        checked = await self._check(request, principal, table) if taken else {}  # only this finds LinkExists
        return errors | refused | {position: checked[position] for position in taken if position in checked}

    async def _check(self, request: Request, principal: Principal, table: LinkTable) -> dict[int, InvalidRequest]:
        """Return the errors of the rows in the first part, by their position."""
        new, errors = await _read_rows(request, table)
        found = await self._links.check_many(principal, list(new.values()), self._public_url.own_hosts(request.scope))
        errors |= {position: error for position, error in zip(new, found, strict=True) if error is not None}
        errors |= await self._updates(request, principal).find_existing(table, errors)
        errors |= find_repeated_codes(table, new, errors)
        taken = {
            position: error.taken
            for position, error in _errors_to_correct(errors).items()
            if isinstance(error, CodeTaken)
        }
        links = await self._links.get_many(principal, list(taken.values()))
        return errors | {position: taken_code_error(links[code]) for position, code in taken.items() if code in links}

    async def _create_rows(
        self, request: Request, principal: Principal, table: LinkTable, keys: Sequence[str], excluded: Container[int]
    ) -> dict[int, InvalidRequest]:
        """Create the links of all rows except those in `excluded`. Return the errors by their position."""
        rows, errors = await _read_rows(request, table)
        new = {
            position: dataclasses.replace(row, idempotency_key=keys[position])
            for position, row in rows.items()
            if position not in excluded
        }
        request.app.state.limits.count_new_links(request.scope, principal, len(new))
        created = await self._links.create_many(
            principal, list(new.values()), self._public_url.own_hosts(request.scope)
        )
        errors |= {
            position: each for position, each in zip(new, created, strict=True) if isinstance(each, InvalidRequest)
        }
        return {position: error for position, error in errors.items() if position not in excluded}


async def _read_rows(request: Request, table: LinkTable) -> tuple[dict[int, NewLink], dict[int, InvalidRequest]]:
    """Return the links of the valid rows in the first part, and the errors of the others, by their position."""
    rows = await asyncio.to_thread(lambda: table.first_part().links(reader_zone(request)))
    links = {position: row for position, row in rows.items() if isinstance(row, NewLink)}
    return links, {position: row for position, row in rows.items() if isinstance(row, InvalidRequest)}


def _errors_to_correct(errors: Mapping[int, InvalidRequest]) -> dict[int, InvalidRequest]:
    """Return the errors that the user must correct. Rows with the other errors are skipped."""
    return {position: error for position, error in errors.items() if not isinstance(error, LinkExists)}


def _existing_codes(errors: Mapping[int, InvalidRequest]) -> dict[int, str]:
    """Return the code of each row that is skipped because its link exists, by position."""
    return {position: error.taken for position, error in errors.items() if isinstance(error, LinkExists)}


async def _form(
    text: str = "", error: str = "", *, added_tags: str | None = None, is_editing: bool = False
) -> Response:
    return await render(
        "import.html",
        text=text,
        error=error,
        added_tags=added_tags,
        is_editing=is_editing,
        max_bytes=_MAX_TABLE_BYTES,
        advice=ADVICE,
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


async def _table_page(
    table: LinkTable,
    state: ImportState,
    *,
    problem: str = "",
    errors: RowErrors = RowErrors(),  # noqa: B008 (a frozen value)
    existing: Mapping[int, str] | None = None,
    duplicates: Mapping[int, str] | None = None,
    new_titles: Mapping[int, Update] | None = None,
    new_targets: Mapping[int, Update] | None = None,
    updated: tuple[str, UpdateResult] | None = None,
    nothing_created: bool = False,
    wants_targets: bool = False,
    created: int = 0,
) -> Response:
    """Show the first part of a table.

    `duplicates` has the codes of links with the same target as a row. `created` counts the links of earlier parts.
    `nothing_created` means that the user has tried to create the links, but none were created. `updated` has the name
    of the button that has just updated links, and the result. With `wants_targets`, the new targets are previewed
    even if the table also has other rows.
    """
    new_targets = new_targets or {}
    repeated = await asyncio.to_thread(lambda: table.repeated_rows)
    count = await asyncio.to_thread(sum, map(any, table.rows))
    new_count = count - len(existing or {})
    needs_attention = created or nothing_created or table.warnings
    only_changes_targets = not needs_attention and _only_changes_targets(new_count, errors, new_targets)
    previewed = new_targets if wants_targets or only_changes_targets else {}
    urls = {position: (link.target, change.values["target"]) for position, (link, change) in previewed.items()}
    return await render(
        "import_table.html",
        table=table.first_part(),
        rest=await asyncio.to_thread(table.pack, PART_ROWS) if len(table.rows) > PART_ROWS else "",
        state=state,
        errors=errors.messages,
        suggested_codes=errors.suggested_codes,
        conflicts=errors.conflicts,
        duplicates=duplicates or {},
        repeated=repeated,
        row_numbers=table.numbers,
        filled_columns=await asyncio.to_thread(lambda: table.filled_columns),
        existing=existing or {},
        new_titles=new_titles or {},
        new_targets=new_targets,
        previews_targets=bool(previewed),
        url_changes={position: describe_url_change(*pair) for position, pair in urls.items()},
        removed_parts=sorted({part for pair in urls.values() for part in removed_parts(*pair)}),
        max_updates=MAX_UPDATES,
        updated=updated,
        count=count,
        new_count=new_count,
        shown=_SHOWN_ROWS,
        labels=COLUMNS,
        max_tags_length=MAX_ADDED_TAGS_LENGTH,
        problem=problem,
        nothing_created=nothing_created,
        created=created,
        created_url=result_url(state),
    )


def _only_changes_targets(new_count: int, errors: RowErrors, new_targets: Collection[int]) -> bool:
    """Whether all rows that are not skipped change a target.

    A single row does not count, because its code may be taken by accident.
    """
    return 1 < new_count == len(errors.conflicts) and len(new_targets) == min(new_count, MAX_UPDATES)


def _words(content: bytes) -> set[str]:
    return set(_decode(content).split())


def _decode(content: bytes) -> str:
    return content.decode(errors="replace")
