"""Creating and importing links in a real browser (Chromium)."""

import httpx
import pytest
from playwright.sync_api import Browser, Route, expect

from tests.end_to_end.browser import LOOKS, TARGET, check_accessibility, new_page, open_list, pages_of, shorten, sign_in
from tests.end_to_end.client import create_link
from tests.end_to_end.systems import System
from tests.web.qr_reader import read_png


@pytest.mark.parametrize("is_tagged", [True, False])
def test_the_tag_of_a_similar_link_follows_its_campaign(chromium: Browser, system: System, is_tagged: bool) -> None:
    tags = ["banner", "autumn"] if is_tagged else ["banner"]
    code = create_link(system, "https://example.com/?utm_campaign=autumn", tags=tags)
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("link", name="Create a similar link").click()
        expect(page.locator(".shorten").get_by_label("Campaign source")).to_be_focused()
        page.locator(".shorten").get_by_label("Campaign name").fill("winter")
        page.keyboard.press("Enter")
        page.get_by_role("link", name="Clicks and settings").click()
        expect(page.locator("main .tag")).to_have_text(["banner", "winter"] if is_tagged else ["banner"])


def test_a_similar_link_keeps_its_campaign_with_a_remembered_source(chromium: Browser, system: System) -> None:
    code = create_link(system, "https://example.com/?utm_source=mail&utm_medium=email&utm_campaign=autumn")
    with new_page(chromium) as page:
        sign_in(page, system)
        shorten(page, "https://example.com/?utm_source=billboard&utm_campaign=winter")
        page.goto(f"{pages_of(system)}/ui?like={code}")
        page.get_by_role("button", name="billboard", exact=True).click()
        expect(page.locator("[data-target]")).to_have_text(
            "https://example.com/?utm_source=billboard&utm_campaign=autumn"
        )


def test_a_link_is_added_to_a_tag_from_its_page(chromium: Browser, system: System) -> None:
    create_link(system, tags=["q&a"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/tags/q%26a")
        page.get_by_role("link", name="New link").click()
        expect(page.get_by_label("Shorten a link")).to_be_focused()
        shorten(page, "https://example.com/")
        expect(page.locator(".created .tag")).to_have_text(["q&a"])


def test_a_new_link_for_a_campaign_needs_only_its_source(chromium: Browser, system: System) -> None:
    create_link(system, "https://example.com/?utm_source=mail&utm_campaign=launch", tags=["launch"])
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/tags/launch")
        page.get_by_role("link", name="New link").click()
        expect(page.get_by_label("Campaign source")).to_be_focused()
        page.keyboard.type("post")
        page.get_by_label("Campaign medium").focus()
        page.get_by_label("Campaign source").focus()  # what was typed is not replaced
        page.keyboard.type("er")
        page.keyboard.press("Enter")
        expect(page.locator(".created")).to_contain_text("https://example.com/?utm_source=poster&utm_campaign=launch")
        expect(page.locator(".created .tag")).to_have_text(["launch"])


def test_another_spelling_of_a_campaign_source_is_pointed_out(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        shorten(page, "https://example.com/?utm_source=mastodon")
        page.get_by_text("Campaign (UTM)").click()
        for typed, count in (("Mastodon", 1), ("mastodon", 0)):
            page.get_by_label("Campaign source").fill(typed)
            expect(page.get_by_text("Other links use “mastodon”.")).to_have_count(count)


def test_the_browser_imports_and_deletes_all_parts_of_a_long_table(chromium: Browser, system: System) -> None:
    content = "".join(f"https://example.com/{n}\n" for n in range(2_001)).encode()
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.get_by_label("Or choose a CSV file").set_input_files(
            {"name": "links.csv", "mimeType": "text/csv", "buffer": content}
        )
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_role("button", name="Create 2,001 links").click()
        expect(page.get_by_role("heading", name="2,001 links created")).to_be_visible(timeout=60_000)
        page.reload()  # the address is that of the result
        expect(page.get_by_role("heading", name="2,001 links created")).to_be_visible()
        page.get_by_role("button", name="Delete these links").click()
        page.get_by_role("button", name="Delete 2,001 links").click()
        expect(page.get_by_text("Deleted 2,001 links.")).to_be_visible(timeout=60_000)


def test_a_campaign_is_added_to_the_target_and_offered_again(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_text("Campaign (UTM)").click()
        page.get_by_label("Campaign source").fill("news & more")
        page.get_by_label("Campaign name").fill("spring")
        page.get_by_label("Shorten a link").fill("https://example.com/?a=%20#top")
        shown = page.get_by_text("The short link will lead to").locator("b").inner_text()
        page.keyboard.press("Enter")
        expect(page.get_by_label("New link")).to_contain_text(f"leads to {shown}")
        assert shown == "https://example.com/?a=%20&utm_source=news%20%26%20more&utm_campaign=spring#top"
        page.get_by_label("Shorten a link").fill(TARGET)
        page.get_by_text("Campaign (UTM)").click()
        page.get_by_label("Campaign term").fill("shoes")
        page.context.set_offline(True)  # no request is needed
        page.get_by_role("button", name="news & more · spring").click()
        expect(page.get_by_label("Campaign source")).to_have_value("news & more")
        expect(page.get_by_label("Campaign term")).to_be_empty()
        expect(page.get_by_text("The short link will lead to")).to_contain_text("utm_campaign=spring")
        expect(page.get_by_label("Shorten a link")).to_have_value(TARGET)


def test_the_url_field_is_marked_only_after_an_error(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        open_list(page, system, 1)
        url = page.get_by_label("Shorten a link")
        usual = page.get_by_label("Search").evaluate("field => getComputedStyle(field).borderColor")
        url.blur()
        expect(url).to_have_css("border-color", usual)
        url.fill("not a URL")
        page.keyboard.press("Enter")
        expect(url).to_have_attribute("aria-invalid", "true")
        url.blur()
        expect(url).not_to_have_css("border-color", usual)


def test_a_new_link_is_copied_if_the_browser_refuses_to_copy_later(chromium: Browser, system: System) -> None:
    """WebKit refuses both of the usual ways to copy once the response has arrived."""
    with new_page(chromium, permissions=["clipboard-read", "clipboard-write"]) as page:
        page.add_init_script(
            "Clipboard.prototype.writeText = () => Promise.reject(); document.execCommand = () => false"
        )
        sign_in(page, system)
        code = shorten(page)
        expect(page.get_by_label("New link").get_by_role("button")).to_have_text("Copied")
        with page.expect_request(lambda request: request.method == "POST") as first:
            for text in ("", "invalid"):
                page.get_by_label("Shorten a link").fill(text)
                page.keyboard.press("Enter")
        assert "url=invalid" in str(first.value.post_data), "a second Enter must not send the empty form"
        expect(page.get_by_label("Shorten a link")).to_have_attribute("aria-invalid", "true")
        assert page.evaluate("navigator.clipboard.readText()").endswith(f"/{code}"), "an error must not clear it"


def test_a_phone_shows_a_short_form_above_search_results(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui?q=example")
        expect(page.get_by_label("Short link", exact=True)).to_be_hidden()
        page.get_by_label("Shorten a link").fill(TARGET)
        expect(page.get_by_label("Short link", exact=True)).to_be_visible()
        page.get_by_role("button", name="Shorten").click()
        expect(page.get_by_label("New link")).to_be_visible()


def test_on_a_phone_search_results_replace_the_new_link(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        code = shorten(page)
        page.get_by_role("searchbox").fill(code)
        expect(page.get_by_label("New link")).to_be_hidden()
        expect(page.get_by_role("link", name=code, exact=True)).to_be_in_viewport()
        expect(page.get_by_role("searchbox")).to_be_in_viewport()


def test_a_suggested_name_is_accepted_with_one_click(chromium: Browser, system: System) -> None:
    with new_page(chromium, **LOOKS["narrow and dark"]) as page:
        sign_in(page, system)
        page.get_by_label("Shorten a link").fill("https://example.com/party")
        page.get_by_placeholder("optional name").fill("Summer Party")
        page.keyboard.press("Enter")
        page.get_by_role("button", name="Create /summer-party").click()
        expect(page.get_by_label("New link")).to_contain_text("/summer-party")


@pytest.mark.parametrize("has_scripts", [True, False])
def test_on_a_phone_the_options_appear_when_a_url_is_entered(
    chromium: Browser, system: System, has_scripts: bool
) -> None:
    with new_page(chromium, viewport={"width": 360, "height": 640}, java_script_enabled=has_scripts) as page:
        sign_in(page, system)
        options = page.get_by_placeholder("optional name"), page.get_by_text("Campaign (UTM)")
        for option in options:
            expect(option).to_be_hidden()
        page.get_by_label("Shorten a link").fill(TARGET)
        for option in options:
            expect(option).to_be_in_viewport()
        name = options[0]
        name.fill("a")
        page.get_by_label("Shorten a link").clear()
        name.press("Backspace")
        expect(name).to_be_visible()


def test_a_corrected_import_shows_its_result_from_the_top(chromium: Browser, system: System) -> None:
    with new_page(chromium, viewport={"width": 360, "height": 640}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill("\n".join(["url", *(f"{TARGET}{number}" for number in range(11)), "wrong"]))
        page.locator("form:has(#table) button").first.click()
        expect(page.locator(".cells .error")).to_be_visible()
        expect(page.get_by_role("button", name="Check again")).to_be_hidden()
        page.get_by_label("Target URL, row 13").fill(TARGET)
        expect(page.get_by_role("button", name="Check again")).to_be_visible()
        expect(page.locator(".cells .error")).to_be_hidden()
        page.get_by_role("button", name="Check and create the links").click()
        expect(page.get_by_role("heading", name="12 links created")).to_be_in_viewport()


def test_a_person_creates_links_from_a_spreadsheet_and_prints_qr_codes(chromium: Browser, system: System) -> None:
    cells = "url\ttitle\ttags\n" + "".join(f"example.com/{n}\tFlyer {n}\tflyers\n" for n in range(40))
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill(cells.replace("example.com/7", "no address"))
        page.get_by_role("button", name="Preview the import").click()
        expect(page.get_by_text("This is not a URL")).to_be_in_viewport()
        page.evaluate("dispatchEvent(new Event('blur'))")  # as if the user had switched to another tab
        expect(page.get_by_role("button", name="Check again")).to_be_visible()
        page.get_by_label("Target URL, row 9").fill("example.com/7")
        expect(page.locator("#errors")).to_be_hidden()
        page.get_by_role("button", name="Check and create the links").click()
        expect(page.get_by_role("heading", name="40 links created")).to_be_focused()
        page.get_by_role("link", name="Print QR codes").click()
        expect(page.get_by_role("img", name="QR code of")).to_have_count(40)
        picture = page.get_by_role("img", name="QR code of").first
        assert f"QR code of {read_png(picture.screenshot()).text}" == f"{picture.get_attribute('aria-label')}?qr"


def test_an_edit_of_an_import_removes_the_numbers_of_valid_and_invalid_rows(chromium: Browser, system: System) -> None:
    more_rows = "".join(f"\nexample.com/valid-{number}" for number in range(3))
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill(f"url\nexample.com/valid\nno address\nnor this{more_rows}")
        page.get_by_role("button", name="Preview the import").click()
        expect(page.get_by_role("button", name="Skip rows with errors and create 4 links")).to_be_visible()
        page.get_by_label("Target URL, row 3").fill("example.com/corrected")
        expect(page.get_by_role("button", name="Skip rows with errors and create the others")).to_be_visible()
        expect(page.locator("#errors")).to_contain_text("Errors from the last check: row 3, row 4")
        expect(page.locator("#error-count")).to_have_text("Your changes have not been checked yet.")


def test_an_import_is_finished_without_a_row_and_its_links_line_up(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill("url,code\nno address,line-a\nnor this,line-b\nexample.com/c,line-c")
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_label("Target URL, row 2").fill("example.com/a")
        page.get_by_role("button", name="Skip rows with errors and create the others").click()
        expect(page.get_by_text("paste them starting at row 2")).to_be_visible()
        check_accessibility(page)
        copied = page.get_by_role("button", name="Copy all short links").get_attribute("data-copy") or ""
        assert [line.rpartition("/")[2] for line in copied.split("\n")] == ["line-a", "", "line-c"]


def test_a_button_in_an_import_enters_the_suggested_code(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").fill("url,code\nexample.com,Summer party")
        page.get_by_role("button", name="Preview the import").click()
        use = page.get_by_role("button", name="Use /summer-party")
        expect(use).to_be_visible()
        check_accessibility(page)
        use.click()
        expect(use).to_be_hidden()
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name="1 link created")).to_be_visible()
        expect(page.get_by_role("link", name="summer-party")).to_be_visible()


def test_a_file_is_dropped_and_its_unknown_column_is_used(chromium: Browser, system: System) -> None:
    with_file = """() => {
        const transfer = new DataTransfer();
        transfer.items.add(new File(["url,Store\\nexample.com,Bonn"], "links.csv"));
        return transfer;
    }"""
    with new_page(chromium) as page:
        sign_in(page, system)
        page.get_by_role("link", name="Create many links").click()
        page.get_by_label("Copy the cells").dispatch_event("drop", {"dataTransfer": page.evaluate_handle(with_file)})
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_label("Store").select_option(label="Title")
        check_accessibility(page)
        expect(page.get_by_role("progressbar")).to_be_hidden()
        page.get_by_role("button", name="Create 1 link").click()
        expect(page.get_by_role("listitem")).to_contain_text("Bonn")


def test_two_columns_of_an_import_are_swapped_one_after_the_other(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill("url,title,note\nhttps://example.com/,For the poster,Spring")
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_text("Change how the columns are used").click()
        page.get_by_label("Use “Note” as").select_option(label="Title")
        expect(page.get_by_label("Title, row 2")).to_have_value("Spring")
        check_accessibility(page)
        page.get_by_label("Previously “Title”").select_option(label="Note")
        expect(page.get_by_label("Note, row 2")).to_have_value("For the poster")
        page.get_by_role("button", name="Create 1 link").click()
        expect(page.get_by_role("listitem")).to_contain_text("Spring")


def test_a_button_updates_titles_from_a_table_but_enter_does_not(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        code = shorten(page)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill(f"url,code,title\n{TARGET},{code},Spring\nhttps://example.com/new,,")
        page.locator("form:has(#table) button").first.click()
        title = page.get_by_label("Title, row").first
        title.fill("Summer ")
        page.keyboard.press("Enter")
        expect(title).to_have_attribute("value", "Summer")  # in the new preview
        page.get_by_role("button", name="Update 1 link and create 1 link").click()
        expect(page.get_by_role("main").get_by_text("1 link was updated.")).to_be_visible()
        expect(page.get_by_role("heading", level=1)).to_have_text("1 link created")
        page.goto(f"{pages_of(system)}/ui/links/{code}")
        expect(page.get_by_role("heading", level=1)).to_have_text("Summer")


def test_choosing_a_column_updates_the_preview_of_an_import(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill("url,Remark of the owner\nhttps://example.com/,For spring")
        page.locator("form:has(#table) button").first.click()
        column = page.get_by_label("Remark of the owner")
        expect(column).to_be_enabled()
        disabled: list[bool] = []

        def check_while_sending(route: Route) -> None:
            disabled.extend(each.is_disabled() for each in (column, page.get_by_role("button", name="Create 1 link")))
            route.continue_()

        page.route("**/ui/import", check_while_sending, times=1)
        column.select_option("note")
        expect(page.get_by_label("Note, row")).to_have_value("For spring")
        assert disabled == [True, True]  # a choice during the request would be lost


def test_the_form_keeps_its_input_after_an_invalid_url(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        box = page.get_by_label("Shorten a link")
        box.fill("no address")
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_be_visible()
        expect(box).to_have_value("no address")


def test_the_url_of_an_import_stays_readable_beside_all_utm_columns(chromium: Browser, system: System) -> None:
    cells = "url,utm_source,utm_medium,utm_campaign,utm_term,utm_content\nexample.com,a,b,c,d,e"
    with new_page(chromium, viewport={"width": 1000, "height": 800}) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.get_by_role("button", name="Deutsch").click()  # its headings are the longest
        expect(page.locator("html")).to_have_attribute("lang", "de")
        page.locator("#table").fill(cells)
        page.locator("form:has(#table) button").click()
        expect(page.locator("[name=utm_content]")).to_be_in_viewport(ratio=1)
        assert page.locator("[name=url]").evaluate("(field) => field.offsetWidth") > 180


@pytest.mark.parametrize("has_scripts", [True, False])
def test_a_row_of_an_import_is_left_out(chromium: Browser, system: System, has_scripts: bool) -> None:
    with new_page(chromium, java_script_enabled=has_scripts) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.get_by_label("Copy the cells").fill(f"url\nno address\nexample.com/kept/{has_scripts}")
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_label("Leave out, row 2").check()
        page.get_by_role("button", name="Create the new links" if has_scripts else "Check and create the links").click()
        expect(page.get_by_role("heading", name="1 link created")).to_be_visible()
        expect(page.get_by_text("(row 3)")).to_be_visible()


def test_utm_values_of_an_import_are_replaced_as_soon_as_the_box_is_ticked(chromium: Browser, system: System) -> None:
    with new_page(chromium) as page:
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.get_by_label("Copy the cells").fill("url,utm_source\nexample.com/tick-a,Fax\nexample.com/tick-b,fax")
        page.get_by_role("button", name="Preview the import").click()
        page.get_by_label("Replace this value").click()
        expect(page.get_by_text("The UTM values were replaced")).to_be_in_viewport()
        expect(page.get_by_label("Campaign source, row 2")).to_have_value("fax")
        page.get_by_role("button", name="Create 2 links").click()
        expect(page.get_by_role("heading", name="2 links created")).to_be_visible()


@pytest.mark.parametrize("width", [1280, 700])
def test_the_preview_of_a_wide_table_shows_whole_cells_and_errors(
    chromium: Browser, system: System, width: int
) -> None:
    taken = create_link(system)
    table = (
        "url,code,utm_source,utm_medium,utm_campaign,expires_at\n"
        "example.com/a,spring-poster,poster,print,spring,03/04/2090\n"
        f"example.com/b,{taken},radio,audio,spring,2090-03-04\n"
    )
    with new_page(chromium) as page:
        page.set_viewport_size({"width": width, "height": 800})
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill(table)
        page.get_by_role("button", name="Preview the import").click()
        expect(page.get_by_label("Update it with this row")).to_be_visible()
        cut_off = "fields => fields.filter(each => each.scrollWidth > each.clientWidth).map(each => each.value)"
        assert page.locator(".cells input").evaluate_all(cut_off) == []
        assert page.locator(".cells .check").first.evaluate("label => label.offsetWidth") < 250
        assert page.evaluate("document.documentElement.scrollWidth") == width
        assert page.locator("#expires_at-0-error").evaluate("error => error.offsetWidth") > 150
        check_accessibility(page)


@pytest.mark.parametrize("has_scripts", [True, False])
def test_a_table_changes_targets_but_not_with_enter(chromium: Browser, system: System, has_scripts: bool) -> None:
    codes = [create_link(system) for _ in range(2)]
    with new_page(chromium, java_script_enabled=has_scripts) as page:
        page.set_viewport_size({"width": 360, "height": 800})
        sign_in(page, system)
        page.goto(f"{pages_of(system)}/ui/import")
        page.locator("#table").fill("url,code\n" + "".join(f"example.com/moved,{code}\n" for code in codes))
        page.get_by_role("button", name="Preview the import").click()
        expect(page.get_by_text("Will be:")).to_have_count(2)
        if has_scripts:
            assert page.evaluate("document.documentElement.scrollWidth") == 360
            check_accessibility(page)
        page.locator("#title-0").fill("Moved ")
        page.keyboard.press("Enter")
        expect(page.locator("#title-0")).to_have_attribute("value", "Moved")  # in the new preview
        page.get_by_role("button", name="Update 2 existing links (2 new targets)").click()
        expect(page.get_by_role("main").get_by_text("2 links were updated.")).to_be_visible()
    assert httpx.get(f"{system.shortener}/{codes[0]}", timeout=5).headers["Location"] == "https://example.com/moved"
