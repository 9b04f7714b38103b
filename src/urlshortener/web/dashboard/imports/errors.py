"""The error messages beside the cells of an imported table, and the codes that they suggest."""

import asyncio
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from urlshortener.errors import Gone, InvalidCode, InvalidRequest, KeyReused, LinkExists, RepeatedCode
from urlshortener.link_key import fold_case
from urlshortener.links.codes import check_new_code
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.transfer.formulas import unescape_formula
from urlshortener.web.dashboard.imports.columns import COLUMNS
from urlshortener.web.dashboard.imports.table import LinkTable
from urlshortener.web.dashboard.link_form import (
    error_message,
    numbered_codes,
    suggest_code,
    taken_code_error,
    with_scheme,
)
from urlshortener.web.dashboard.utm_parameters import add_parameters

_SHORT_URL = re.compile(r"(?:https?://)?[\w-]+[.:][^/]+/([^/?#]+)/?", re.IGNORECASE)
_MAX_SUGGESTIONS = 100
_MAX_ALTERNATIVES_PER_ROW = 5


@dataclass(frozen=True, slots=True)
class RowErrors:
    """What the preview shows beside the cells with errors, keyed by the position of the row."""

    messages: Mapping[int, Mapping[str, str]] = field(default_factory=dict)  # position -> column -> message
    suggested_codes: Mapping[int, str] = field(default_factory=dict)
    conflicts: Mapping[int, Link] = field(default_factory=dict)  # the link that has the code of a row


async def describe_errors(
    links: LinkService,
    principal: Principal,
    table: LinkTable,
    errors: Mapping[int, InvalidRequest],
    own_hosts: OwnHosts,
) -> RowErrors:
    """Return the messages for these errors, and replacements for up to 100 invalid or taken codes.

    Validation stops at the first error of a row, so its code is checked here too. This finds only links of the same
    space whose code has the same case. Other conflicts are reported once the row has no other error.
    """
    rows = {position: dict(zip(table.columns, table.rows[position], strict=True)) for position in sorted(errors)}
    codes = {position: code for position, cells in rows.items() if (code := _usable_code(cells.get("code", "")))}
    saved = await links.get_many(principal, set(codes.values()))
    taken = {each: NewLink(_url_of(rows[each]), code) for each, code in codes.items() if code in saved}
    checked = await links.check_many(principal, list(taken.values()), own_hosts)
    existing = {position for position, error in zip(taken, checked, strict=True) if isinstance(error, LinkExists)}
    conflicts = {position: saved[codes[position]] for position in taken if position not in existing}
    messages = {each: _messages(errors[each], cells, conflicts.get(each)) for each, cells in rows.items()}
    wanted = [(each, code) for each, code in codes.items() if "code" in messages[each]]
    candidates = await _find_candidates(links, principal, dict(wanted[:_MAX_SUGGESTIONS]), existing)
    suggested = await asyncio.to_thread(_choose_codes, candidates, table) if candidates else {}
    return RowErrors(messages, suggested, conflicts)


def find_repeated_codes(
    table: LinkTable, new: Mapping[int, NewLink], errors: Collection[int]
) -> dict[int, InvalidRequest]:
    """Return an error for each valid row that has the same code as a row with an error.

    Otherwise, skipping the rows with errors would silently decide which target gets the code.
    """
    if "code" not in table.columns:
        return {}
    codes = set(table.only(list(errors)).folded_codes)
    return {
        position: RepeatedCode(row.code)
        for position, row in new.items()
        if position not in errors and row.code and fold_case(row.code) in codes
    }


async def _find_candidates(
    links: LinkService, principal: Principal, wanted: Mapping[int, str], existing: Collection[int]
) -> Mapping[int, Sequence[str]]:
    """Return the codes that each row can use.

    If the link of a row already exists, this is the code of that link, so that the import skips the row.
    """
    options = {position: [code, *numbered_codes(code)[:_MAX_ALTERNATIVES_PER_ROW]] for position, code in wanted.items()}
    free = set(await links.free_codes(principal, [code for codes in options.values() for code in codes]))
    return {
        position: [wanted[position]] if position in existing else [code for code in codes if code in free]
        for position, codes in options.items()
    }


def _choose_codes(candidates: Mapping[int, Sequence[str]], table: LinkTable) -> dict[int, str]:
    """Return the first candidate of each row that is neither in the table nor chosen for another row."""
    used = set(table.folded_codes)
    chosen = {}
    for position, codes in candidates.items():
        if code := next((code for code in codes if fold_case(code) not in used), None):
            chosen[position] = code
            used.add(fold_case(code))
    return chosen


def _messages(error: InvalidRequest, cells: Mapping[str, str], conflict: Link | None) -> Mapping[str, str]:
    """Return a row's error messages, keyed by the invalid column. If that is unknown, use the column of the URL."""
    if isinstance(error, KeyReused | Gone):
        return {"url": Message("A link was already created from this row. Change it in the list of links.")}
    column = error.field if error.field and error.field in cells else "url"
    messages = {column: error_message(error, column=COLUMNS[column])}
    code = _read_code(cells.get("code", ""))
    if _SHORT_URL.fullmatch(code):
        messages["code"] = Message("Enter only the part after the last slash.")
    elif suggest_code(code):
        messages["code"] = Message("Use only A–Z, 0–9, - and _, without spaces.")
    elif conflict:
        messages.setdefault("code", error_message(taken_code_error(conflict)))
    elif code and (invalid := _code_error(code)):
        messages.setdefault("code", error_message(invalid))
    return messages


def _url_of(cells: Mapping[str, str]) -> str:
    return add_parameters(with_scheme(cells.get("url", "")), cells)


def _read_code(cell: str) -> str:
    return unescape_formula(cell.strip())


def _usable_code(cell: str) -> str | None:
    """Return the code in a cell if it is valid, otherwise its corrected spelling if there is one.

    For a short URL, such as one from another service, this is the part after the host.
    """
    short_url = _SHORT_URL.fullmatch(_read_code(cell))
    code = short_url[1] if short_url else _read_code(cell)
    return suggest_code(code) if _code_error(code) else code


def _code_error(code: str) -> InvalidCode | None:
    try:
        check_new_code(code)
    except InvalidCode as error:
        return error
    return None
