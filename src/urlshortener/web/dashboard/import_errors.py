"""The error messages beside the cells of an imported table."""

from collections.abc import Mapping, Set
from dataclasses import dataclass, field

from urlshortener.errors import Gone, InvalidCode, InvalidRequest, KeyReused
from urlshortener.link_key import fold_case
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
    numbered_codes,
    suggest_code,
    taken_code_error,
    with_scheme,
)

_MAX_SUGGESTIONS = 100
_MAX_ALTERNATIVES = 5  # for each row


@dataclass(frozen=True, slots=True)
class RowErrors:
    """Both mappings are keyed by the position of a row."""

    messages: Mapping[int, Mapping[str, str]] = field(default_factory=dict)  # then by column
    suggested_codes: Mapping[int, str] = field(default_factory=dict)


async def describe_errors(
    links: LinkService, principal: Principal, table: LinkTable, errors: Mapping[int, InvalidRequest]
) -> RowErrors:
    """Return the messages for these errors, and replacements for up to 100 invalid or taken codes.

    Validation stops at the first error of a row, so its code is checked here too. This finds only links of the same
    space whose code has the same case. Other conflicts are reported once the row has no other error.
    """
    rows = [dict(zip(table.columns, cells, strict=True)) for cells in table.first_part().rows]
    wanted = {position: code for position in sorted(errors) if (code := _valid_code(_code_of(rows[position])))}
    saved = await links.get_many(principal, set(wanted.values()))
    existing = {position: saved[code] for position, code in wanted.items() if code in saved}
    own = {position: link.code for position, link in existing.items() if _is_link_of_row(link, rows[position])}
    messages = {
        position: _messages(error, rows[position], None if position in own else existing.get(position))
        for position, error in sorted(errors.items())
    }
    to_replace = [position for position in wanted if "code" in messages[position]][:_MAX_SUGGESTIONS]
    in_table = {fold_case(_code_of(cells)) for cells in rows}
    free = await _find_free_codes(links, principal, {each: wanted[each] for each in to_replace}, in_table)
    misspelled = {each: own[each] for each in to_replace if each in own and fold_case(own[each]) not in in_table}
    return RowErrors(messages, free | misspelled)


async def _find_free_codes(
    links: LinkService, principal: Principal, wanted: Mapping[int, str], in_table: Set[str]
) -> dict[int, str]:
    """Return a different free code for each row: the wanted one if possible, otherwise one with a number."""
    candidates = {position: [code, *numbered_codes(code)[:_MAX_ALTERNATIVES]] for position, code in wanted.items()}
    free_codes = await links.free_codes(principal, [code for codes in candidates.values() for code in codes])
    free = set(map(fold_case, free_codes)) - in_table
    chosen = {}
    for position, codes in candidates.items():
        if code := next((code for code in codes if fold_case(code) in free), None):
            chosen[position] = code
            free.remove(fold_case(code))
    return chosen


def _messages(error: InvalidRequest, cells: Mapping[str, str], conflict: Link | None) -> Mapping[str, str]:
    """Return a row's error messages, keyed by the invalid column. If that is unknown, use the column of the URL."""
    if isinstance(error, KeyReused | Gone):
        return {"url": Message("A link was already created from this row. Change it in the list of links.")}
    messages = {column or "url": message for column, message in error_messages(error, cells).items()}
    code = _code_of(cells)
    if suggest_code(code):
        messages["code"] = Message("Use only A–Z, 0–9, - and _, without spaces.")
    elif conflict:
        messages.setdefault("code", error_message(taken_code_error(conflict)))
    elif code and (invalid := _spelling_error(code)):
        messages.setdefault("code", error_message(invalid))
    return messages


def _code_of(cells: Mapping[str, str]) -> str:
    return unescape_formula(cells.get("code", "").strip())


def _valid_code(typed: str) -> str | None:
    """Return a typed code if it is valid, otherwise its corrected spelling if there is one."""
    return suggest_code(typed) if _spelling_error(typed) else typed


def _spelling_error(code: str) -> InvalidCode | None:
    try:
        check_new_code(code)
    except InvalidCode as error:
        return error
    return None


def _is_link_of_row(link: Link, cells: Mapping[str, str]) -> bool:
    """Whether the import would probably skip this row. The saved target may also have the row's UTM parameters."""
    url = with_scheme(cells.get("url", ""))
    return not link.is_deleted and link.target.partition("?")[0].rstrip("/") == url.partition("?")[0].rstrip("/")
