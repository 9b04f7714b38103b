"""How an import uses unknown columns and campaign columns."""

import re

import httpx
import pytest

from tests.web.dashboard.imports import TableForm, check, corrected, create, send
from tests.web.dashboard.pages import text_of
from urlshortener.web.dashboard.imports.columns import COLUMNS
from urlshortener.web.dashboard.imports.table import PART_ROWS


@pytest.mark.parametrize("url", ["no address", ""])
async def test_a_corrected_url_keeps_the_utm_parameters_of_its_row(browser: httpx.AsyncClient, url: str) -> None:
    page = await check(browser, f"url,utm_source\n{url},mail")
    fields = dict(TableForm(page.text).fields) | {"url": "example.com/a#top"}
    [link] = await create(browser, list(fields.items()))
    assert link["url"] == "https://example.com/a?utm_source=mail#top"


@pytest.mark.parametrize(
    ("second_row", "tag"), [("Winter Sale,", "winter sale"), ("Spring,", ""), (",", ""), ("Winter Sale,print", "")]
)
async def test_the_campaign_of_all_rows_is_suggested_as_a_tag(
    browser: httpx.AsyncClient, second_row: str, tag: str
) -> None:
    page = await check(browser, f"url,utm_campaign,tags\nexample.com/a,Winter Sale,\nexample.com/b,{second_row}")
    assert ("added_tags", tag) in TableForm(page.text).fields


async def test_a_row_with_only_utm_parameters_has_an_error(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_medium\nexample.com,email\n,email")
    assert "1 link cannot be created yet: row 3" in text_of(page)
    assert "The URL is missing." in text_of(page)


async def test_utm_parameters_are_kept_in_rows_that_are_corrected_later(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,utm_source\nexample.com/a,mail\nno address,poster")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    _, link = await create(browser, corrected(rest, "no address", "example.com/b"))
    assert link["url"] == "https://example.com/b?utm_source=poster"


async def test_people_choose_how_unknown_columns_are_used(browser: httpx.AsyncClient) -> None:
    table = "Website,Budget,Titel,Campaign\nhttps://example.com/,100,Sale,Spring"
    page = await check(browser, table)
    assert "Budget not used" in text_of(page)
    assert ("tags", "Spring") in TableForm(page.text).fields
    assert ("title", "") in TableForm(page.text).fields
    [position] = re.findall(r'<label for="column-(\d)">Titel<', page.text)
    page = await send(browser, [*corrected(page, "Spring", "Summer"), (f"column-{position}", "title")], check="yes")
    assert ("tags", "Summer") in TableForm(page.text).fields
    assert ("title", "Sale") in TableForm(page.text).fields
    assert re.findall(r'<label for="column-\d">(\w+)<', page.text) == ["Budget"]


async def test_chosen_columns_are_used_when_the_links_are_created(browser: httpx.AsyncClient) -> None:
    page = await check(browser, 'url,tags,Store,Channel,City\nhttps://example.com/,sale,"A, ""B""",poster,Bonn')
    choices = [("column-0", "title"), ("column-1", "utm_medium"), ("column-2", "tags")]
    created = await send(browser, [*TableForm(page.text).fields, *choices])
    exported = await browser.get(created.headers["Location"] + "?csv")
    assert 'https://example.com/?utm_medium=poster,"A, ""B""",0,,"bonn,sale"' in exported.text


@pytest.mark.parametrize(
    ("names", "name", "code"),
    [
        ("Name,Title", "cat", "cat"),
        ("Name,Title", "Anna", ""),
        ("Name,Note", "cat", ""),
        ("Name,Code", "cat", "dog"),
        ("Name,Note", "spring-sale", "spring-sale"),
        ("Name,Note", "Spring-Sale", ""),
        ("Name,Code", "spring-sale", "dog"),
        ("Name,Kurzlink", "spring-sale", "dog"),
        ("Name,Short link (code)", "spring-sale", "dog"),
    ],
)
async def test_a_name_is_the_code_if_it_looks_like_one(
    browser: httpx.AsyncClient, names: str, name: str, code: str
) -> None:
    page = await check(browser, f"url,{names}\nhttps://example.com/,{name},dog")
    assert ("code", code) in TableForm(page.text).fields
    assert ("is used as the short link" in page.text) == (code == name)


@pytest.mark.parametrize(
    ("names", "column"),
    [
        (["spring-li", "spring-mail", "pricing"], "code"),
        (["e-book", "flyer", "poster"], "title"),
        (["e-book", "e-book"], "title"),
        (["2026-10-01", "2026-10-02"], "title"),
    ],
)
async def test_names_without_titles_are_codes_if_most_have_a_hyphen(
    browser: httpx.AsyncClient, names: list[str], column: str
) -> None:
    page = await check(browser, "url,Name" + "".join(f"\nexample.com,{name}" for name in names))
    assert [value for name, value in TableForm(page.text).fields if name == column] == names


async def test_unknown_columns_are_kept_while_errors_are_corrected(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,Store\nhttps://example.com/,Bonn\nno address,Ulm")
    rest = await send(browser, TableForm(page.text).fields, valid="yes")
    assert "no address\t\t\t\tUlm" in (await send(browser, TableForm(rest.text).fields, back="yes")).text
    chosen = await send(browser, [*TableForm(rest.text).fields, ("column-0", "title")])
    assert ("title", "Ulm") in TableForm(chosen.text).fields


async def test_campaign_columns_are_added_to_the_url(browser: httpx.AsyncClient) -> None:
    table = "url,UTM Source,Promotion,Tags\nhttps://example.com/a,poster,spring,print\n"
    checked = await check(browser, table)
    assert re.findall(r'<label for="column-\d">(\w+)<', checked.text) == ["Promotion"]
    chosen = await send(browser, [*TableForm(checked.text).fields, ("column-0", "utm_campaign")], check="yes")
    [link] = await create(browser, TableForm(chosen.text).fields)
    assert link["url"] == "https://example.com/a?utm_source=poster&utm_campaign=spring"
    assert link["tags"] == "print"


@pytest.mark.parametrize(
    ("names", "query", "tags"),
    [
        ("Source,Campaign", "?utm_source=a&utm_campaign=b", "b"),
        ("Campaign medium,Campaign Name", "?utm_medium=a&utm_campaign=b", "b"),
        ("utm_campaign,Campaign", "?utm_campaign=a", "b"),
        ("Channel,Medium", "?utm_source=a&utm_medium=b", ""),
        ("Title,Campaign", "", "b"),
        ("Source,Title", "", ""),
    ],
)
async def test_an_ambiguous_name_is_a_campaign_column_only_if_there_is_another_one(
    browser: httpx.AsyncClient, names: str, query: str, tags: str
) -> None:
    page = await check(browser, f"url,{names}\nhttps://example.com/,a,b")
    [link] = await create(browser, TableForm(page.text).fields)
    assert (link["url"], link["tags"]) == (f"https://example.com/{query}", tags)


@pytest.mark.parametrize("names", ["Start,End", "Start date,end_date", "First day,Valid until", "Start,Runs until"])
async def test_dates_can_have_the_labels_of_the_page(browser: httpx.AsyncClient, names: str) -> None:
    page = await check(browser, f"url,{names}\nhttps://example.com/,2030-01-01,2030-02-01")
    assert {("starts_at", "2030-01-01"), ("expires_at", "2030-02-01")} <= set(TableForm(page.text).fields)


@pytest.mark.parametrize(
    ("source", "url"), [("old/page", "https://example.com/"), ("a", "https://example.com/?utm_source=b")]
)
async def test_a_source_column_is_not_added_if_it_has_paths_or_the_url_has_a_source(
    browser: httpx.AsyncClient, source: str, url: str
) -> None:
    page = await check(browser, f"Source,Destination,Campaign\n{source},{url},")
    [link] = await create(browser, TableForm(page.text).fields)
    assert link["url"] == url


@pytest.mark.parametrize(
    ("language", "names"),
    [
        ("de", "Ziel;Kurzlink (Code);Titel;Tags"),
        ("de", "Plan 2027, Stand März;;\n\nZiel-URL;Kurzlink;Bezeichnung;Schlagwörter"),
        ("en", "Ziel-URL;Kürzel;Bezeichnung;Schlagworte"),
        ("de", "Ziel;1000 Klicks\nurl;code;title;tags"),
        ("en", "Target URL;Short link (code);Title;Tags"),
        ("ja", "春の企画\nリンク先;短縮リンク（コード）;名称;タグ"),
    ],
)
async def test_column_aliases_are_understood_even_below_a_title(
    browser: httpx.AsyncClient, language: str, names: str
) -> None:
    browser.headers["Accept-Language"] = language
    page = await check(browser, f"{names}\nhttps://example.com/;fair;Sale;spring")
    expected = {("url", "https://example.com/"), ("code", "fair"), ("title", "Sale"), ("tags", "spring")}
    assert expected <= set(TableForm(page.text).fields)


@pytest.mark.parametrize(
    "table",
    [
        "Ziel\nexample.com?ids=1,2\nhttps://example.com/b",
        "Ziel;\nexample.com;Home\nhttps://example.com/b;Shop",
        "Produkt/Seite;Ziel\nHome;example.com\nShop;https://example.com/b",
    ],
)
async def test_a_link_without_a_scheme_is_not_taken_for_the_header(browser: httpx.AsyncClient, table: str) -> None:
    browser.headers["Accept-Language"] = "de"
    page = await check(browser, table)
    assert [name for name, _ in TableForm(page.text).fields].count("url") == 2


async def test_an_alias_does_not_override_a_label_or_turn_urls_into_codes(browser: httpx.AsyncClient) -> None:
    browser.headers["Accept-Language"] = "de"
    page = await check(browser, "Ziel;Bezeichnung;Titel;Kurzlink\nhttps://example.com/;intern;Sale;https://s.example/a")
    assert {("title", "Sale"), ("code", "")} <= set(TableForm(page.text).fields)


async def test_campaign_columns_can_have_german_names(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url;Quelle;Kampagne\nhttps://example.com/;post;messe")
    [link] = await create(browser, TableForm(page.text).fields)
    assert link["url"] == "https://example.com/?utm_source=post&utm_campaign=messe"


@pytest.mark.parametrize(("language", "names"), [("ja", "リンク先,タイトル,タグ"), ("de", "Ziel,titel,Tags")])
async def test_columns_can_have_the_names_that_the_page_shows(
    browser: httpx.AsyncClient, language: str, names: str
) -> None:
    browser.headers["Accept-Language"] = language
    page = await check(browser, f"{names}\nhttps://example.com/,Sale,spring")
    assert {("title", "Sale"), ("tags", "spring")} <= set(TableForm(page.text).fields)


async def choose(browser: httpx.AsyncClient, page: httpx.Response, column: str, field: str) -> httpx.Response:
    """Choose a field for a column, and press Enter."""
    return await send(browser, [*TableForm(page.text).fields, (f"column-{column}", field)])


async def test_another_field_for_a_recognised_column_is_previewed_first(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,Campaign name\nhttps://example.com/,Spring")
    assert "Use “utm_campaign” as" in text_of(page)
    page = await choose(browser, page, "utm_campaign", "title")
    assert '<details id="columns" open>' in page.text
    [link] = await create(browser, TableForm(page.text).fields)
    assert (link["url"], link["title"]) == ("https://example.com/", "Spring")


@pytest.mark.parametrize("in_one_request", [True, False])
async def test_two_columns_can_be_swapped(browser: httpx.AsyncClient, in_one_request: bool) -> None:
    page = await check(browser, "url,code,title\nhttps://example.com/,Sale,ant")
    if in_one_request:
        page = await send(browser, [*TableForm(page.text).fields, ("column-code", "title"), ("column-title", "code")])
    else:
        page = await choose(browser, page, "code", "title")
        assert "Previously “Title” not used" in text_of(page)
        page = await send(browser, [*TableForm(page.text).fields, ("column-0", "code")], check="yes")
    [link] = await create(browser, TableForm(page.text).fields)
    assert (link["code"], link["title"]) == ("ant", "Sale")


@pytest.mark.parametrize("other", ["tags", "note"])
async def test_a_moved_column_is_never_merged(browser: httpx.AsyncClient, other: str) -> None:
    page = await check(browser, f"url,title,{other}\nexample.com/a,ant,\nexample.com/b,,bee")
    page = await choose(browser, page, "title", other)
    links = await create(browser, [*TableForm(page.text).fields, ("column-0", "title")])
    assert [(link["title"], link[other]) for link in links] == [("", "ant"), ("bee", "")]


async def test_an_unknown_column_that_replaces_another_is_previewed_first(browser: httpx.AsyncClient) -> None:
    page = await choose(browser, await check(browser, "url,title,Foo\nexample.com/a,Ant,Bee"), "0", "title")
    assert "The columns have changed." in text_of(page) and "Previously “Title”" in text_of(page)


async def test_the_only_filled_column_can_be_replaced_in_two_steps(browser: httpx.AsyncClient) -> None:
    page = await choose(browser, await check(browser, "url,Foo\nexample.com/a,example.org/b"), "url", "")
    [position] = re.findall(r'<label for="column-(\d)">Foo<', page.text)
    [link] = await create(browser, [*TableForm(page.text).fields, (f"column-{position}", "url")])
    assert link["url"] == "https://example.org/b"


async def test_a_form_with_too_many_unused_columns_is_rejected(browser: httpx.AsyncClient) -> None:
    fields = TableForm((await check(browser, "url\nexample.com")).text).fields
    assert (await send(browser, [*fields, *[("unused", "a,b")] * 500], check="yes")).status_code == 422


async def test_a_column_can_be_reassigned_if_only_later_parts_have_cells(browser: httpx.AsyncClient) -> None:
    rows = "".join(f"example.com/{number},\n" for number in range(PART_ROWS))
    assert "Use “Title” as" in text_of(await check(browser, f"url,title\n{rows}example.com/,Ant"))


@pytest.mark.parametrize("column", [name for name in COLUMNS if name != "url"])
async def test_a_column_that_is_no_longer_used_is_kept(browser: httpx.AsyncClient, column: str) -> None:
    page = await check(browser, f"url,{column}\nhttps://example.com/,Spring")
    form = await send(browser, [*TableForm(page.text).fields, (f"column-{column}", "")], back="yes")
    [text] = re.findall("<textarea[^>]*>\n(.*)</textarea>", form.text, re.DOTALL)
    page = await check(browser, text)
    assert (column, "Spring") not in TableForm(page.text).fields
    [link] = await create(browser, [*TableForm(page.text).fields, ("column-0", "note")])
    assert (link["url"], link["note"]) == ("https://example.com/", "Spring")


async def test_a_table_whose_url_column_is_not_used_has_errors(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "url,title\nhttps://example.com/,Sale")
    page = await choose(browser, page, "url", "")
    assert "The URL is missing." in text_of(page) and "Previously “Target URL” not used" in text_of(page)


def values_of(page: httpx.Response, column: str) -> list[str]:
    return [text for name, text in TableForm(page.text).fields if name == column]


@pytest.mark.parametrize("title", ["", "Plan 2027\n"])
@pytest.mark.parametrize("name", ["Ziel", "Ziel:"])
@pytest.mark.parametrize(
    ("first_row", "url"),
    [
        ("www.example.com/a;ant", "www.example.com/a"),
        ("https://example.com/a;https://s.example/ant", "https://example.com/a"),
        (";ant", ""),
        ("Januar;", "Januar"),
    ],
)
async def test_an_alias_of_the_url_column_does_not_depend_on_the_first_row(
    browser: httpx.AsyncClient, title: str, name: str, first_row: str, url: str
) -> None:
    page = await check(browser, f"{title}{name};Kurzlink;Titel\n{first_row};Ant\nhttps://example.com/b;bee;Bee")
    assert values_of(page, "url") == [url, "https://example.com/b"]


async def test_an_unknown_column_with_urls_is_used_and_named(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "Stand;Wohin;title\n1.2.2030;folgt;Ant\n2.2.2030;example.com/b;Bee\n;www.example.org")
    assert values_of(page, "url") == ["folgt", "example.com/b", "www.example.org"]
    assert "The column “Wohin” is used as the target URL." in text_of(page)


@pytest.mark.parametrize("title", ["", "Ant"])
async def test_the_user_chooses_between_two_columns_with_urls(browser: httpx.AsyncClient, title: str) -> None:
    page = await check(browser, f"Alt;Neu;title\nhttps://old.example/;https://new.example/;{title}")
    assert "Several columns contain URLs" in text_of(page) and values_of(page, "url") == [""]
    assert "Check the import" in text_of(page) and "No errors found" not in text_of(page)
    assert "https://old.example/" in (await send(browser, TableForm(page.text).fields, back="yes")).text
    page = await send(browser, [*TableForm(page.text).fields, ("column-1", "url")], check="yes")
    [link] = await create(browser, TableForm(page.text).fields)
    assert (link["url"], link["title"]) == ("https://new.example/", title)


@pytest.mark.parametrize(
    "table",
    [
        "Ziel;Webseite\nLeads;https://example.com/",
        "Ziel;Zielseite\nLeads;https://example.com/",
        "product.url;product.name\nhttps://example.com/;Booking.com",
        "Webseite;Datei\nhttps://example.com/;a.pdf\nfolgt;b.pdf\nfolgt;c.pdf",
        "Seite;Quelle;Medium\nhttps://example.com/;www.example.org;banner",
        "Art.Nr/SKU;Webseite\n1;https://example.com/",
        "Kurzlink;Wohin\nhttps://bit.ly/a;https://example.com/",
    ],
)
async def test_other_columns_are_not_mistaken_for_the_targets(browser: httpx.AsyncClient, table: str) -> None:
    assert values_of(await check(browser, table), "url")[0] == "https://example.com/"


@pytest.mark.parametrize(
    "table",
    [
        "example.com/a;ant\nhttps://example.com/b;bee",
        "code;title\nant;Node.js",
        "code;Bild\nant;\nbee;https://example.com/bee.png",
        "code;expired_url\nant;https://example.com/",
        "Kurzlink;Titel\nbit.ly/a;Ant",
        ";;title\nhttps://old.example/;https://new.example/;Ant",
    ],
)
async def test_a_table_without_a_header_or_targets_is_rejected(browser: httpx.AsyncClient, table: str) -> None:
    assert "must contain the names of the columns" in text_of(await check(browser, table))


async def test_text_above_the_header_is_reported(browser: httpx.AsyncClient) -> None:
    page = await check(browser, "sep=;\nexample.com/a;ant;;\n;;\nurl;code\nexample.com/b;bee")
    assert re.findall(r"Row (\d) is not imported.*?“(.*?)”", text_of(page)) == [("2", "example.com/a;ant")]


@pytest.mark.parametrize(
    ("cell", "is_reported"),
    [('"Ant\nexample.com/b\tbee\tMonitor 27"', True), ('"See\nhttps://example.com/b"', False)],
)
async def test_rows_between_stray_quotation_marks_are_reported(
    browser: httpx.AsyncClient, cell: str, is_reported: bool
) -> None:
    page = await check(browser, f"url\tcode\tnote\nexample.com/a\tant\t{cell}")
    assert ("row 2 seems to contain further rows" in text_of(page)) == is_reported
