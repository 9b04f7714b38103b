"""Finds and replaces campaign parameters that differ only in case. Many analytics tools count them separately."""

import dataclasses
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from urlshortener.errors import InvalidBody
from urlshortener.links.url_parameters import split_at_query
from urlshortener.messages import Message
from urlshortener.web.dashboard.imports.table import LinkTable
from urlshortener.web.dashboard.utm_parameters import PARAMETERS, split_parameters

MAX_REPLACEMENTS = 20
_MAX_LENGTH = 100  # longer values are ignored, because the preview shows each one completely
# Examples: {keyword}, *|UNIQID|*, %%email%%, $firstName
_PLACEHOLDER = re.compile(r"\{.+\}|\[.+\]|<.+>|\*\|.+\|\*|%.+%|\$[A-Za-z_]|__.+__")


class Replacement(NamedTuple):
    """A value in a table, and its usual spelling."""

    name: str  # such as utm_source
    old: str
    new: str


def find_replacements(urls: Iterable[str], saved: Iterable[Mapping[str, str]]) -> Sequence[Replacement]:
    """Return the unusual spellings in these URLs. `saved` has the campaign parameters of saved links, latest first.

    The usual spelling is that of a saved link, or else the most common one. In a tie, lower case wins.
    Repeated parameters and placeholders are ignored, because replacing them could change the meaning of a URL.
    """
    known = dict.fromkeys(pair for parameters in saved for pair in parameters.items())
    pairs = (pair for url in urls for pair in split_parameters(url)[1].items())
    counts = Counter((name, value) for name, value in pairs if _is_replaceable(value))
    ranked = sorted(counts, key=lambda pair: (-counts[pair], not pair[1].islower()))
    usual: dict[tuple[str, str], str] = {}
    for name, value in (*known, *ranked):
        usual.setdefault((name, value.lower()), value)
    found = (Replacement(name, value, usual[name, value.lower()]) for name, value in counts)
    return [each for each in found if each.old != each.new and (each.name, each.old) not in known]


def _is_replaceable(value: str) -> bool:
    return len(value) <= _MAX_LENGTH and not _PLACEHOLDER.search(value)


def format_replacements(replacements: Sequence[Replacement]) -> str:
    """Return the value of the form field that `apply_replacements` reads."""
    return msgspec.json.encode(replacements[:MAX_REPLACEMENTS]).decode()


def apply_replacements(table: LinkTable, field: bytes) -> LinkTable:
    """Replace values in the UTM columns and the URLs of all rows. Raises InvalidBody if the field is not valid."""
    try:
        replacements = msgspec.json.decode(field, type=list[Replacement])
    except (ValueError, RecursionError):
        raise InvalidBody(Message("The form is not complete.")) from None
    # Only the case may change. Otherwise, a long value could be copied into every row and exhaust memory.
    if any(name not in PARAMETERS or old.lower() != new.lower() for name, old, new in replacements):
        raise InvalidBody(Message("The form is not complete."))
    new = {(name, old): value for name, old, value in replacements}

    def replace_in(row: Sequence[str]) -> list[str]:  # a left-out row also has the cells of the unused columns
        return [_replace(new, column, cell) for column, cell in zip_longest(table.columns, row, fillvalue="")]

    left_out = {number: replace_in(row) for number, row in table.left_out.items()}
    return dataclasses.replace(table, rows=list(map(replace_in, table.rows)), left_out=left_out)


def _replace(new: Mapping[tuple[str, str], str], column: str, cell: str) -> str:
    if column != "url" or "utm_" not in cell:
        return new.get((column, cell), cell)
    values = {pair[0]: quote(new[pair], safe="") for pair in split_parameters(cell)[1].items() if pair in new}
    _, query, _ = split_at_query(cell)
    parts = (part.partition("=") for part in query.split("&"))
    new_query = "&".join(name + equals + values.get(name, value) for name, equals, value in parts)
    return cell.replace(f"?{query}", f"?{new_query}", 1)
