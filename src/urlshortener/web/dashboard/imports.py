"""The pages on which many links are created from a table."""

import asyncio
import dataclasses
import re
import secrets
from collections.abc import Mapping, Sequence

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import Gone, InvalidRequest, KeyReused, NotFound, Unavailable
from urlshortener.links.service import LinkService, NewLink
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.csv_export import csv_file
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.forms import read_parts
from urlshortener.web.dashboard.import_table import ADVICE, CHOICES, COLUMNS, MAX_ROWS, LinkTable
from urlshortener.web.dashboard.link_form import error_messages
from urlshortener.web.dashboard.qr_codes import show_qr_codes
from urlshortener.web.dashboard.render import is_scripted, reader_zone, redirect, render
from urlshortener.web.problems import BodyTooLarge
from urlshortener.web.public_url import PublicUrl

IMPORT = f"{HOME}/import"

_MAX_TABLE_BYTES = 2 * 1024 * 1024
_MAX_BYTES = 2 * _MAX_TABLE_BYTES  # the form that the page sends back is larger than the table
_TOO_LARGE = Message("The table is larger than 2 MiB. %(advice)s", advice=ADVICE)
_SHOWN_ROWS = 100
_ID = re.compile("[0-9a-f]{16}")


class ImportPages:
    """Shows a table and the errors in it, creates its links, and shows them with their short URLs.

    Each row has an idempotency key, so that submitting the table again does not create a link twice. The links of a
    table are also found by these keys.
    """

    def __init__(self, links: LinkService, public_url: PublicUrl) -> None:
        self._links = links
        self._public_url = public_url

    async def show_form(self, request: Request, principal: Principal) -> Response:
        """Show the form for a table."""
        return _form()

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Check a new table and show it, or create the links of a table that was checked."""
        try:
            fields = await read_parts(request, _MAX_BYTES)
        except BodyTooLarge:
            if is_scripted(request):
                raise BodyTooLarge(_TOO_LARGE) from None
            return _form(error=_TOO_LARGE)
        texts = {name: content for name, content in fields if name not in COLUMNS}
        if "id" in texts:
            return await self._submit_checked(request, principal, fields, texts)
        content = texts.get("file") or texts.get("table", b"")
        if len(content) > _MAX_TABLE_BYTES:
            return _form(error=_TOO_LARGE)
        try:
            table = await asyncio.to_thread(LinkTable.read, content)
            errors = await self._check(request, principal, table)
        except InvalidRequest as error:
            return _form(_decode(texts.get("table", b"")), error.message)
        return await _table_page(table, secrets.token_hex(8), errors)

    async def show_links(self, request: Request, principal: Principal) -> Response:
        """Show the links that were created from a table, or their QR codes, or send them as a CSV file."""
        links = await self._links.find_created(principal, _key_prefix(request.path_params["id"]))
        if not links:
            raise NotFound(Message("These links were created more than 30 days ago, or have been deleted."))
        origin = self._public_url.of(request.scope)
        if "csv" in request.query_params:
            return await csv_file(self._links, principal, links, origin)
        if "qr" in request.query_params:
            return await show_qr_codes(request, links, origin, request.url.path)
        return await asyncio.to_thread(
            render, "imported.html", links=links, origin=origin, address=request.url.path, shown=_SHOWN_ROWS
        )

    async def _submit_checked(
        self, request: Request, principal: Principal, fields: Sequence[tuple[str, bytes]], texts: Mapping[str, bytes]
    ) -> Response:
        """Create the links of a table that was checked, check it again, or return to its text."""
        table = LinkTable.from_form((name, _decode(content)) for name, content in fields)
        if "back" in texts:
            return _form(table.text)
        if "check" in texts:
            return await _table_page(table, _decode(texts["id"]), await self._check(request, principal, table))
        return await self._create(request, principal, table, _decode(texts["id"]), "valid" in texts)

    async def _create(
        self, request: Request, principal: Principal, table: LinkTable, id_: str, only_valid: bool
    ) -> Response:
        """Create all links. If a row has an error, create none, or with `only_valid` those of the other rows."""
        prefix = _key_prefix(id_)
        try:
            is_repeated = bool(await self._links.find_created(principal, prefix))
            errors = {} if is_repeated else await self._check(request, principal, table)
            if not errors or only_valid:
                errors |= await self._create_rows(request, principal, table, prefix, errors)
        except Unavailable as error:
            if is_scripted(request):  # the browser shows the error, and keeps the page
                raise
            return await _table_page(table, id_, {}, error.message)
        remaining = {position: error for position, error in errors.items() if not isinstance(error, KeyReused | Gone)}
        if not errors or (only_valid and not remaining):
            return redirect(f"{IMPORT}/{id_}")
        if not only_valid or len(errors) == len(table.rows):
            return await _table_page(table, id_, errors)
        # The remaining rows are a new table, because the others have been created.
        errors = dict(enumerate(error for _, error in sorted(remaining.items())))
        return await _table_page(table.only(remaining), secrets.token_hex(8), errors, created_url=f"{IMPORT}/{id_}")

    async def _check(self, request: Request, principal: Principal, table: LinkTable) -> dict[int, InvalidRequest]:
        """Return the errors of the rows, by their position."""
        new, errors = await _read_rows(request, table)
        found = await self._links.check_many(principal, list(new.values()), self._public_url.own_hosts(request.scope))
        return errors | {position: error for position, error in zip(new, found, strict=True) if error is not None}

    async def _create_rows(
        self, request: Request, principal: Principal, table: LinkTable, key_prefix: str, known: Mapping[int, object]
    ) -> dict[int, InvalidRequest]:
        """Create the links of all rows without a known error. Return the errors of the others, by their position."""
        rows, errors = await _read_rows(request, table)
        new = {
            position: dataclasses.replace(row, idempotency_key=f"{key_prefix}{position:04}")
            for position, row in rows.items()
            if position not in known
        }
        request.app.state.limits.count_new_links(request.scope, principal, len(new))
        created = await self._links.create_many(
            principal, list(new.values()), self._public_url.own_hosts(request.scope)
        )
        return errors | {
            position: each for position, each in zip(new, created, strict=True) if isinstance(each, InvalidRequest)
        }


async def _read_rows(request: Request, table: LinkTable) -> tuple[dict[int, NewLink], dict[int, InvalidRequest]]:
    """Return the links of the valid rows, and the errors of the others, by their position."""
    rows = await asyncio.to_thread(table.links, reader_zone(request))
    links = {position: row for position, row in rows.items() if isinstance(row, NewLink)}
    return links, {position: row for position, row in rows.items() if isinstance(row, InvalidRequest)}


def _form(text: str = "", error: str = "") -> Response:
    return render("import.html", text=text, error=error, max_rows=MAX_ROWS, max_bytes=_MAX_TABLE_BYTES, advice=ADVICE)


async def _table_page(
    table: LinkTable, id_: str, errors: Mapping[int, InvalidRequest], problem: str = "", created_url: str = ""
) -> Response:
    """Show a table. `created_url` is the page of the links that were created from other rows, if any."""
    messages = {position: _messages(error, table.columns) for position, error in sorted(errors.items())}
    count = sum(any(row) for row in table.rows)
    # Rendering 1,000 rows in the event loop would delay redirects.
    return await asyncio.to_thread(
        render,
        "import_table.html",
        table=table,
        id=id_,
        errors=messages,
        count=count,
        shown=_SHOWN_ROWS,
        labels=CHOICES,
        problem=problem,
        created_url=created_url,
    )


def _messages(error: InvalidRequest, columns: Sequence[str]) -> Mapping[str, str]:
    """Return a row's error message, keyed by the invalid column. If that is unknown, use the first column."""
    if isinstance(error, KeyReused | Gone):
        return {"url": Message("A link was already created from this row. Change it in the list of links.")}
    ((field, message),) = error_messages(error).items()
    return {field if field in columns else "url": message}


def _key_prefix(id_: str) -> str:
    """Return the beginning of the idempotency keys of a table. Raises NotFound if the id is not valid."""
    if not _ID.fullmatch(id_):
        raise NotFound(Message("There is no such table."))
    return f"page-{id_}-"


def _decode(content: bytes) -> str:
    return content.decode(errors="replace")
