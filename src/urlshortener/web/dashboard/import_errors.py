"""The error messages beside the cells of an imported table."""

from collections.abc import Mapping

from urlshortener.errors import Gone, InvalidCode, InvalidRequest, KeyReused
from urlshortener.link_key import is_link_key
from urlshortener.links.codes import check_new_code
from urlshortener.links.link import Link
from urlshortener.links.service import LinkService
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import unescape_formula
from urlshortener.web.dashboard.import_table import LinkTable
from urlshortener.web.dashboard.link_form import (
    error_message,
    error_messages,
    suggest_code,
    taken_code_error,
    with_scheme,
)


async def describe_errors(
    links: LinkService, principal: Principal, table: LinkTable, errors: Mapping[int, InvalidRequest]
) -> Mapping[int, Mapping[str, str]]:
    """Return the messages for these errors, keyed by the position of the row and then by the column.

    Validation stops at the first error of a row, so its code is checked here too. This finds only links of the same
    space whose code has the same case. Other conflicts are reported once the row has no other error.
    """
    rows = {position: dict(zip(table.columns, table.rows[position], strict=True)) for position in sorted(errors)}
    codes = {suggest_code(code) or code for code in map(_code_of, rows.values())}
    saved = await links.get_many(principal, list(filter(is_link_key, codes)))
    return {position: _messages(errors[position], cells, saved) for position, cells in rows.items()}


def _messages(error: InvalidRequest, cells: Mapping[str, str], saved: Mapping[str, Link]) -> Mapping[str, str]:
    """Return a row's error messages, keyed by the invalid column. If that is unknown, use the column of the URL."""
    if isinstance(error, KeyReused | Gone):
        return {"url": Message("A link was already created from this row. Change it in the list of links.")}
    messages = {field or "url": message for field, message in error_messages(error, cells).items()}
    code = _code_of(cells)
    suggestion = suggest_code(code)
    link = saved.get(suggestion or code)
    conflict = link if link and not _is_link_of_row(link, cells) else None
    if suggestion and not conflict:
        messages["code"] = Message("Use only A–Z, 0–9, - and _, for example %(code)s.", code=suggestion)
    elif code_error := _code_error(code, conflict):
        messages.setdefault("code", error_message(code_error))
    return messages


def _code_of(cells: Mapping[str, str]) -> str:
    return unescape_formula(cells.get("code", "").strip())


def _code_error(code: str, conflict: Link | None) -> InvalidRequest | None:
    if not code:
        return None
    try:
        check_new_code(code)
    except InvalidCode as error:
        return error
    return taken_code_error(conflict) if conflict else None


def _is_link_of_row(link: Link, cells: Mapping[str, str]) -> bool:
    """Whether the import would probably skip this row. The saved target may also have the row's UTM parameters."""
    url = with_scheme(cells.get("url", ""))
    return not link.is_deleted and link.target.partition("?")[0].rstrip("/") == url.partition("?")[0].rstrip("/")
