"""CSV files as people and spreadsheet programs write them, and the links that they contain."""

import csv
import io
from datetime import UTC, datetime, timedelta
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from urlshortener.errors import InvalidBody
from urlshortener.links.link import ClickTotal, Link
from urlshortener.links.validation import NewLink
from urlshortener.transfer.csv_reader import read_table
from urlshortener.transfer.formulas import escape_formula
from urlshortener.transfer.spreadsheet import EXPORTED_COLUMNS, format_rows, link_cells, read_links

URL = "https://example.com/"
FORMULAS = ["=1+1", "+1", "-5 %", "@home", "a;=1+1;", 'a;"=1+1";', "=1;@a;-b", "a\r\n=1+1;b", "a;\t=1"]

GERMAN_EXCEL = (
    "\ufeffurl;slug;title;tags;created\r\n"
    "https://example.com/guide;guide;Guide, part 1;help;01.06.2021 08:00\r\n"
    "https://bücher.example/straße;buecher;Bücher & Käse;de,büro;29.02.2020 23:30\r\n"
    'https://example.com/sale;Sale;"He said ""go"", twice";promo;21.06.2024 00:00\r\n'
    "https://example.com/free;;No code;;01.01.2024 00:00\r\n"
    ";empty;No address;;01.01.2024 00:00\r\n"
    ";;;;\r\n"
)


def links_of(content: bytes | str) -> list[NewLink]:
    links = []
    for row in read_links(content, UTC):
        assert isinstance(row.link, NewLink), row.link
        links.append(row.link)
    return links


def problem_of(content: bytes | str) -> InvalidBody:
    """Return the error of the only row."""
    [row] = read_links(content, UTC)
    assert isinstance(row.link, InvalidBody)
    return row.link


def test_a_file_of_a_german_excel_is_read() -> None:
    *rows, last = read_links(GERMAN_EXCEL, UTC)
    assert [row.link for row in rows] == [
        NewLink("https://example.com/guide", "guide", title="Guide, part 1", tags=["help"]),
        NewLink("https://bücher.example/straße", "buecher", title="Bücher & Käse", tags=["de", "büro"]),
        NewLink("https://example.com/sale", "Sale", title='He said "go", twice', tags=["promo"]),
        NewLink("https://example.com/free", title="No code"),
    ]
    assert isinstance(last.link, InvalidBody)
    assert (last.number, last.link.field, last.link.detail) == (6, "url", "url is missing.")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("separator", [",", ";", "\t"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_the_encoding_the_separator_and_the_line_ends_are_detected(
    encoding: str, separator: str, line_end: str
) -> None:
    rows = [["title", "url"], ["Käse", URL], ['5" – a, b; c', URL]]
    text = io.StringIO()
    csv.writer(text, delimiter=separator, lineterminator=line_end).writerows(rows)
    assert links_of(text.getvalue().encode(encoding)) == [
        NewLink(URL, title="Käse"),
        NewLink(URL, title='5" – a, b; c'),
    ]


def test_every_field_can_be_set_in_any_order() -> None:
    names = "Forward Path,expires_at,starts_at,Tags,note,title,CODE,url,expired_url,forward-query,idempotency_key"
    zone = ZoneInfo("Europe/Berlin")
    row = f'TRUE,31.12.2030,01.12.2030,"a, b",Line 1,T,cat,{URL},{URL}over,Merge,k'
    [link] = [row.link for row in read_links(f"{names}\n{row}\n", zone)]
    assert link == NewLink(
        url=URL,
        code="cat",
        expires_at=datetime(2031, 1, 1, tzinfo=zone),
        title="T",
        note="Line 1",
        tags=["a", "b"],
        starts_at=datetime(2030, 12, 1, tzinfo=zone),
        expired_url=f"{URL}over",
        forward_query="merge",
        forward_path=True,
        idempotency_key="k",
    )


def test_empty_rows_and_columns_are_ignored_and_rows_keep_their_numbers() -> None:
    rows = list(read_links(f'\n,,,\nurl,note,,\n{URL},"two\nlines",,\n\n,,,\n{URL}2\n,,,\n', UTC))
    assert [(row.number, row.link) for row in rows] == [(4, NewLink(URL, note="two\nlines")), (7, NewLink(f"{URL}2"))]


def test_tags_can_be_separated_by_japanese_commas() -> None:
    assert links_of(f"url,tags\n{URL},正月、チラシ") == [NewLink(URL, tags=["正月", "チラシ"])]


def test_a_single_column_may_contain_separators() -> None:
    assert links_of(f"url\n{URL}?a=1,2;3\n") == [NewLink(f"{URL}?a=1,2;3")]


def test_a_list_of_urls_needs_no_names() -> None:
    assert links_of(f"{URL}\r\n{URL}?a=1,2\r\n") == [NewLink(URL), NewLink(f"{URL}?a=1,2")]


@pytest.mark.parametrize(
    ("name", "field"),
    [
        ("Long URL", "url"),
        ("Destination", "url"),
        ("link", "url"),
        ("Short code", "code"),
        ("valid_until", "expires_at"),
    ],
)
def test_names_of_other_url_shorteners_are_understood(name: str, field: str) -> None:
    value = {"url": URL, "code": "cat", "expires_at": "2030-12-31T00:00:00Z"}[field]
    columns = {name: value} if field == "url" else {"url": URL, name: value}
    [link] = links_of(format_rows([list(columns), list(columns.values())]))
    assert getattr(link, field) == (datetime(2030, 12, 31, tzinfo=UTC) if field == "expires_at" else value)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "empty"),
        (f"url{',' * 1000}title\n", "more than 100 columns"),
        ("url,titel\n", "titel is not a known column. Did you mean title?"),
        ("url,colour\n", "colour is not a known column. Known: url, code, "),
        ("url,expires_in\n", "Did you mean expires_at?"),
        ("url,Short URL\n", "Did you mean"),
        ("url,disabled\n", "Did you mean enabled?"),
        ("code,title\n", "One of them must be url."),
        ("Link,title,Long URL\n", "Link, Long URL. Keep one of them."),
        (f"{URL},cat\n", "The first row must contain the names of the columns"),
        (f"cat;{URL}\n", "The first row must contain the names of the columns"),
        (b"url\n\x81\n", "not a CSV file in UTF-8"),
        ("url,title\n".encode("utf-16")[:-1], "not a CSV file in UTF-8"),
        (f'url,title\n{URL},a\n{URL},"not closed\n{URL},b\n', "Row 3 cannot be read."),
        (f'url,title\n{URL},"a" b\n', "Row 2 cannot be read."),
    ],
)
def test_a_file_that_cannot_be_read_is_rejected_with_the_reason(content: bytes | str, message: str) -> None:
    with pytest.raises(InvalidBody) as error:
        list(read_links(content, UTC))
    assert message in error.value.detail


@pytest.mark.parametrize(
    ("names", "cells", "field", "message"),
    [
        ("url,title", f"{URL},Guide, part 1", None, "part 1 is in a column without a name."),
        ("url,expires_at", f"{URL},03/04/2030", "expires_at", "different countries"),
        ("url,starts_at", f"{URL},soon", "starts_at", "starts_at: soon is not a date."),
        ("url,forward_path", f"{URL},perhaps", "forward_path", "must be true or false."),
        ("url,enabled", f"{URL},false", "enabled", "new links are always enabled."),
        ("url,title", ",Nothing", "url", "url is missing."),
    ],
)
def test_an_invalid_cell_is_reported_for_its_row(names: str, cells: str, field: str | None, message: str) -> None:
    error = problem_of(f"{names}\n{cells}\n")
    assert error.field == field
    assert message in error.detail


@pytest.mark.parametrize("title", [*FORMULAS, "'=1+1", "''@", "a;'=1", "'quoted'", 'a "b"\r\nc; d', "Käse 🧀"])
def test_an_exported_link_is_imported_with_the_same_values(title: str) -> None:
    at = datetime(2030, 1, 1, 12, 0, 0, 123456, tzinfo=UTC)
    link = Link(
        id=UUID(int=1),
        code="-cat",
        target=f"{URL}?a=1,2",
        created_at=at,
        updated_at=at,
        expires_at=at + timedelta(days=1),
        title=title,
        note=title,
        tags=("-a", "b c"),
        starts_at=at,
        expired_url=URL,
        forward_query="merge",
        forward_path=True,
    )
    cells = link_cells(link, "https://s.example", ClickTotal(3, at))
    assert not any(cell.startswith(("=", "+", "-", "@")) for cell in cells)
    [imported] = links_of("\ufeff" + format_rows([EXPORTED_COLUMNS, cells]))
    assert imported == NewLink(
        url=link.target,
        code=link.code,
        expires_at=link.expires_at,
        title=title,
        note=title,
        tags=["-a", "b c"],
        starts_at=at,
        expired_url=URL,
        forward_query="merge",
        forward_path=True,
    )


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("above", ["sep=;\r\n", "Frühling, 2030\r\n\r\n", "Report;;\r\nOwner;Ana;\r\n"])
def test_lines_above_the_names_of_the_columns_are_skipped(above: str, encoding: str) -> None:
    [row] = read_links(f"{above}Title;Long URL\r\nA, b;{URL}\r\n".encode(encoding), UTC)
    assert (row.number, row.link) == (above.count("\n") + 2, NewLink(URL, title="A, b"))


def test_links_are_never_skipped_like_a_title() -> None:
    assert links_of(f"{URL}\nlink\n") == [NewLink(URL), NewLink("link")]


@pytest.mark.parametrize(
    ("title", "encoding"),
    [
        *(
            (title, "cp932")
            for title in ("東京", "会社案内", "お知らせ", "春のセール", "①新商品 2027", "表示", "メニュー")
        ),
        *(
            (title, "cp1252")
            for title in ("Rock\u2019n\u2019roll night", "Men\u2019s\u2013Women\u2019s", "l\u2019étés")
        ),
        *((title, "cp1252") for title in ("Müller", "étés", "Grüße", "It\u2019s new", "“I\u2019m here”", "5 €")),
    ],
)
def test_japanese_and_western_files_from_excel_are_told_apart(title: str, encoding: str) -> None:
    table = read_table(io.BytesIO(f"url,title\r\nhttps://example.com/,{title}\r\n".encode(encoding)))
    assert [row.cells[1] for row in table.rows] == [title]


@pytest.mark.parametrize("separator", [",", ";"])
@pytest.mark.parametrize("text", FORMULAS)
def test_an_export_has_no_formulas_with_either_separator(text: str, separator: str) -> None:
    table = format_rows([["cat", escape_formula(text), "dog"]])
    cells = [cell for row in csv.reader(io.StringIO(table, newline=""), delimiter=separator) for cell in row]
    assert [cell for cell in cells if cell.lstrip("\t").startswith(("=", "+", "-", "@"))] == []


@pytest.mark.parametrize("name", ["Campaign title", "Page title"])
def test_other_names_of_the_title_are_recognised(name: str) -> None:
    [row] = read_links(f"url,{name}\nhttps://example.com/,Spring\n", UTC)
    assert isinstance(row.link, NewLink) and row.link.title == "Spring"
