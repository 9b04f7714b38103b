"""The page with the links that an import created."""

from collections.abc import Container, Mapping, Sequence
from dataclasses import replace
from functools import partial
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.service import AnalyticsService
from urlshortener.errors import NotFound
from urlshortener.link_key import is_link_key
from urlshortener.links.bulk_change import MAX_CHANGED_LINKS, BulkChange
from urlshortener.links.link import Link
from urlshortener.links.service import LinkService
from urlshortener.messages import Message, plural
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import format_rows
from urlshortener.web.csv_export import csv_file
from urlshortener.web.dashboard import HOME, IMPORT
from urlshortener.web.dashboard.forms import COUNT, parse_count, read_form
from urlshortener.web.dashboard.imports.state import ImportState
from urlshortener.web.dashboard.imports.table import PART_ROWS
from urlshortener.web.dashboard.imports.updates import UpdateResult
from urlshortener.web.dashboard.link_counts import ExportedClicks
from urlshortener.web.dashboard.links.list_undo import Undo
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE, ListView, TimeRange
from urlshortener.web.dashboard.links.qr_codes import MAX_QR_CODES, links_to_load, show_qr_codes
from urlshortener.web.dashboard.render import ask_to_confirm, count_links, redirect, render, show_progress
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.translation import translate

_SHOWN_LINKS = 100
_MAX_COPIED_ROWS = 5_000  # including empty ones
_MAX_NAMED_ROWS = 10
_MAX_EXISTING_LENGTH = 1_000  # by default, nginx rejects a response with more than 4 kB of headers
_NO_LINKS = Message("These links were created more than 30 days ago, or have been deleted.")
_NO_RESULT = Message("This import created no links, or they are more than 30 days old, or they have been deleted.")


def result_url(
    state: ImportState,
    skipped_rows: Sequence[int] = (),
    existing: Mapping[int, str] | None = None,
    updated: UpdateResult | None = None,
) -> str:
    """Return the URL of the result. The page names the first of the skipped rows, and confirms the updates.

    `existing` has the codes of the links that were not created because they exist, by row number. The page lists
    them, unless they would make the URL too long.
    """
    query: dict[str, object] = {"skipped": skipped_rows[:_MAX_NAMED_ROWS]}
    if state.existing or state.skipped or state.copies:
        query["counts"] = state
    items = [f"{number},{code}" for number, code in (existing or {}).items()]
    if len(items) <= LINKS_ON_A_PAGE and len("".join(items)) <= _MAX_EXISTING_LENGTH:
        query["existing"] = items
    if updated and updated.saved:
        query |= {"updated": len(updated.saved), "undo": updated.undo.items}
    return f"{IMPORT}/{state.id}?{urlencode(query, doseq=True)}".removesuffix("?")


def url_to_undo(undo: Undo) -> str:
    """Return the URL of the list with an "Undo" button for these updates, or "" if there are none."""
    return ListView(sort="changed").url_of(HOME, done=undo.action, undo=undo.items) if undo.versions else ""


class ImportResultPage:
    """Finds the links of an import by the idempotency keys of its rows."""

    def __init__(self, links: LinkService, analytics: AnalyticsService, public_url: PublicUrl) -> None:
        self._links = links
        self._analytics = analytics
        self._public_url = public_url

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the links that were created from a table, or their QR codes, or send them as a CSV file.

        With the parameter `list`, redirect to the list of links, filtered by the time of the import.
        """
        state = _read_state(request)
        total = await self._links.count_created(principal, state.key_prefix)
        if not total and not state.existing:
            raise NotFound(_NO_RESULT)
        origin = self._public_url.of(request.scope)
        if "csv" in request.query_params:
            clicks = ExportedClicks(self._links, self._analytics)
            return await csv_file(clicks.read, principal, await self._all_created(principal, state, total), origin)
        if "list" in request.query_params:
            return redirect(await self._list_url(principal, state, total))
        if "qr" in request.query_params:
            found = await self._links.find_created(principal, state.key_prefix, links_to_load(request))
            now = self._analytics.calendar.now()
            return await show_qr_codes(
                request, list(found.values()), origin, request.url.path, total=min(total, MAX_QR_CODES), now=now
            )
        can_copy_all = total <= PART_ROWS
        found = await self._links.find_created(principal, state.key_prefix, total if can_copy_all else _SHOWN_LINKS)
        by_row = state.by_row(found)
        existing = await self._find_existing(request, principal, by_row) if by_row else {}
        column = _with_gaps(existing | by_row) if can_copy_all else []
        updated = int(text) if COUNT.fullmatch(text := request.query_params.get("updated", "")) else 0
        undo = Undo.parse("update", request.query_params.getlist("undo"))
        return await render(
            "imported.html",
            links=list(found.values()),
            row_numbers=list(by_row),
            urls="\n".join(f"{origin}/{link.code}" if link else "" for link in column),
            titles_and_urls=_titles_and_urls(column, origin) if total <= _SHOWN_LINKS else "",
            has_gaps=None in column,
            total=total,
            existing_links=existing,
            first_row=min(existing | by_row, default=0),
            existing=max(state.existing - updated, 0),
            updated=updated,
            undo_url=url_to_undo(undo),
            undoable_codes=undo.versions,
            skipped=state.skipped,
            copies=state.copies,
            skipped_rows=_skipped_rows(request),
            origin=origin,
            address=request.url.path,
            shown=_SHOWN_LINKS,
            max_qr_codes=MAX_QR_CODES,
        )

    async def delete(self, request: Request, principal: Principal) -> Response:
        """Ask for confirmation, and then delete the links of an import, up to MAX_CHANGED_LINKS with each request.

        Links that existed before the import are kept.
        """
        state, form = ImportState.parse(request.path_params["id"]), await read_form(request)
        if "confirmed" not in form:
            return await self._confirm_deletion(request, principal, state)
        earlier = parse_count(form.get("count", "0"))
        find_next = partial(self._links.find_created, principal, state.key_prefix, MAX_CHANGED_LINKS)
        codes = [link.code for link in (await find_next()).values()]
        own_hosts = self._public_url.own_hosts(request.scope)
        count = earlier + (await self._links.change_many(principal, codes, BulkChange(delete=True), own_hosts)).count
        # A batch can be short without being the last, because rows with invalid data are left out.
        if codes and (len(codes) == MAX_CHANGED_LINKS or await find_next()):
            fields = [("confirmed", "yes"), ("count", count)]
            return await show_progress(translate(Message("Delete the imported links")), request.url.path, fields, count)
        if 0 < count == len(codes) <= LINKS_ON_A_PAGE:  # the list offers to restore them
            return redirect(ListView().url_of(HOME, deleted=codes))
        return redirect(ListView().url_of(HOME, done="delete", count=count))

    async def _find_existing(self, request: Request, principal: Principal, new_rows: Container[int]) -> dict[int, Link]:
        """Return the links that `result_url` has put into the URL, by row number."""
        items = (text.partition(",") for text in request.query_params.getlist("existing")[:LINKS_ON_A_PAGE])
        codes = {int(number): code for number, _, code in items if COUNT.fullmatch(number) and is_link_key(code)}
        links = await self._links.get_many(principal, list(codes.values())) if codes else {}
        return {
            number: links[code]
            for number, code in sorted(codes.items())
            if code in links and number not in new_rows and not links[code].is_deleted
        }

    async def _confirm_deletion(self, request: Request, principal: Principal, state: ImportState) -> Response:
        total = await self._links.count_created(principal, state.key_prefix)
        if not total:
            raise NotFound(_NO_LINKS)
        action = translate(Message("Delete %(links)s"), links=count_links(total))
        consequences = (
            Message("This deletes only the links that this import created."),
            plural(
                "This short link will stop working. You can restore it later.",
                "These short links will stop working. You can restore them later.",
                total,
            ),
            plural(
                "Its name stays reserved, so new links cannot use it.",
                "Their names stay reserved, so new links cannot use them.",
                total,
            ),
        )
        question = translate(Message("%(action)s?"), action=action)
        return await ask_to_confirm(request.url.path, {}, question, " ".join(map(translate, consequences)), action)

    async def _list_url(self, principal: Principal, state: ImportState, total: int) -> str:
        """Return the URL of a list of the links that the importing person created during the import."""
        links = await self._all_created(principal, state, total) if total else ()
        if not links:
            raise NotFound(_NO_LINKS)
        times = [link.created_at for link in links]
        history = await self._links.history(principal, links[0].code, 1)
        return ListView(created_by=history.created_by or "", during=TimeRange(min(times), max(times))).url()

    async def _all_created(self, principal: Principal, state: ImportState, total: int) -> Sequence[Link]:
        """Load the links of a table with one query for each thousand rows, so that no query is slow."""
        links: list[Link] = []
        for thousands in range(1_000):  # row numbers in keys have six digits
            links += (await self._links.find_created(principal, f"{state.key_prefix}{thousands:03}")).values()
            if len(links) >= total:
                break
        return links


def _read_state(request: Request) -> ImportState:
    """Read the id from the path. The counts come from the query, because `without_results` removes forged ones."""
    import_id = ImportState.parse(request.path_params["id"]).id
    return replace(ImportState.parse(request.query_params.get("counts", import_id)), id=import_id)


def _skipped_rows(request: Request) -> Sequence[str]:
    """Return the names of the rows that `result_url` has put into the URL."""
    numbers = filter(COUNT.fullmatch, request.query_params.getlist("skipped")[:_MAX_NAMED_ROWS])
    return [translate(Message("row %(row)s", row=int(number))) for number in numbers]


def _with_gaps(links: Mapping[int, Link]) -> Sequence[Link | None]:
    """Return the link of each row from the first link to the last, or None if the row has none.

    The result is empty if there are too many rows to copy.
    """
    numbers = range(min(links), max(links) + 1) if links else ()
    return [links.get(number) for number in numbers] if len(numbers) <= _MAX_COPIED_ROWS else []


def _titles_and_urls(links: Sequence[Link | None], origin: str) -> str:
    """Return two columns to paste into a spreadsheet, or an empty string if no link has a title."""
    rows = [(escape_formula(link.title or ""), f"{origin}/{link.code}") if link else ("", "") for link in links]
    return format_rows(rows, "\t").rstrip() if any(title for title, _ in rows) else ""
