"""Changes of many links in the list of the dashboard, requested like from a browser without JavaScript."""

import csv
import io
import re
import zipfile
from datetime import timedelta
from html import unescape

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock
from tests.web.dashboard.pages import change, follow, found, hidden_fields, press_undo, shorten, text_of
from tests.web.qr_reader import read_png
from urlshortener.links import service


@pytest.fixture(autouse=True)
async def campaign(browser: httpx.AsyncClient) -> None:
    """Five links with the tag `sale`, and one without."""
    for number in range(5):
        await shorten(browser, f"https://example.com/{number}", code=f"cat{number}", tags="sale")
    await shorten(browser, "https://example.com/other", code="dog")


async def result_of(browser: httpx.AsyncClient, changed: httpx.Response) -> str:
    assert changed.status_code == 303, changed.text
    return text_of(await browser.get(changed.headers["Location"]))


@pytest.mark.parametrize(
    ("fields", "message", "query", "codes"),
    [
        ({"action": "add_tag", "tag": "Spring"}, "“spring” to /cat1, /dog.", {"tag": "spring"}, {"dog", "cat1"}),
        ({"action": "remove_tag", "tag": "sale"}, "", {"tag": "sale"}, {"cat0", "cat2", "cat3", "cat4"}),
        ({"action": "disable"}, "Disabled /cat1, /dog.", {"state": "disabled"}, {"dog", "cat1"}),
        ({"action": "set_expiry", "end": "2026-12-24", "zone": "UTC"}, "the expiry date of /cat1, /dog.", {}, None),
        ({"action": "delete"}, "Deleted /cat1, /dog. Undo", {}, {"cat0", "cat2", "cat3", "cat4"}),
    ],
)
async def test_selected_links_are_changed_together(
    browser: httpx.AsyncClient, fields: dict[str, str], message: str, query: dict[str, str], codes: set[str] | None
) -> None:
    assert message in await result_of(browser, await change(browser, **fields, code=["cat1", "dog"]))
    if codes is not None:
        assert {*await found(browser, **query)} == codes


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("count=4&changed=cat1&changed=cat2&changed=cat3&changed=dog", "4 links"),
        ("count=1&changed=cat1&changed=cat2", "1 link"),
        ("count=1&changed=Call_555_0100", "1 link"),
    ],
)
async def test_only_a_few_existing_links_are_named(browser: httpx.AsyncClient, query: str, message: str) -> None:
    assert f"Added the tag to {message}." in text_of(await browser.get(f"/ui?done=add_tag&{query}"))


async def test_only_a_tag_of_a_listed_link_is_named(browser: httpx.AsyncClient) -> None:
    added = await change(browser, action="add_tag", tag="New  Tag", code=["dog"])
    assert "Added the tag “new tag” to /dog." in await result_of(browser, added)
    assert "Added the tag to 1 link." in text_of(await browser.get("/ui?done=add_tag&count=1&added=call+555+0100"))


@pytest.mark.parametrize("action", ["disable", "enable", "add_tag"])
async def test_a_change_clears_the_selection_and_offers_it_again(browser: httpx.AsyncClient, action: str) -> None:
    checked = re.compile(r'name="code" value="(\w+)"[^>]* checked')
    changed = await change(browser, action=action, tag="new", code=["cat1", "dog"])
    page = await browser.get(changed.headers["Location"])
    assert not checked.search(page.text)
    assert set(checked.findall((await browser.get(follow(page, "Select again<kbd[^>]*>g</kbd>"))).text)) == {
        "cat1",
        "dog",
    }


async def test_enabling_counts_and_undoes_only_the_links_that_were_disabled(browser: httpx.AsyncClient) -> None:
    await change(browser, action="disable", code=["cat1", "cat2"])
    changed = await change(browser, action="enable", code=["cat1", "dog"])
    page = await browser.get(changed.headers["Location"])
    assert "Enabled /cat1. Undo" in text_of(page)
    assert "Disabled /cat1." in text_of(await press_undo(browser, page))
    assert {*await found(browser, state="disabled")} == {"cat1", "cat2"}


async def test_links_end_after_the_chosen_day(browser: httpx.AsyncClient) -> None:
    await change(browser, action="set_expiry", end="2026-12-24", zone="Asia/Tokyo", code="dog")
    assert "until Dec 24, 2026, 15:00" in text_of(await browser.get("/ui"))
    browser.cookies["timezone"] = "Asia/Tokyo"
    assert "dog until Dec 24, 2026 created today, 19:00" in text_of(await browser.get("/ui"))
    await change(browser, action="remove_end", code="dog")
    assert "dog until" not in text_of(await browser.get("/ui"))


async def test_all_links_that_match_are_changed_in_steps_after_a_confirmation(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 2)
    path = "/ui/change?tag=sale"
    page = await change(browser, path, action="delete", all="yes", code="cat4")
    assert "Delete 5 links?" in text_of(page)
    assert len(await found(browser)) == 6
    for progress in ("2 of 5 done", "4 of 5 done"):
        page = await change(browser, path, **hidden_fields(page))
        assert progress in text_of(page)
    finished = await change(browser, path, **hidden_fields(page))
    assert "Deleted 5 links." in await result_of(browser, finished)
    assert await found(browser) == ["dog"]


async def test_links_that_are_created_after_the_question_are_not_changed(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    question = await change(browser, "/ui/change?tag=sale", action="delete", all="yes")
    clock.at += timedelta(seconds=1)
    await shorten(browser, "https://example.com/", code="new", tags="sale")
    deleted = await change(browser, "/ui/change?tag=sale", **hidden_fields(question))
    assert "Deleted 5 links." in await result_of(browser, deleted)
    assert await found(browser) == ["new", "dog"]


async def test_the_question_is_repeated_if_more_links_match_by_now(browser: httpx.AsyncClient) -> None:
    question = await change(browser, "/ui/change?tag=sale", action="delete", all="yes")
    await change(browser, action="add_tag", tag="sale", code="dog")
    repeated = await change(browser, "/ui/change?tag=sale", **hidden_fields(question))
    assert "Delete 6 links?" in text_of(repeated)
    assert len(await found(browser)) == 6
    deleted = await change(browser, "/ui/change?tag=sale", **hidden_fields(repeated))
    assert "Deleted 6 links." in await result_of(browser, deleted)


@pytest.mark.parametrize("time", ["", "soon", "9999-12-31T23:59:59.999999+00:00", "0001-01-01T00:00:00+14:00"])
async def test_a_confirmation_with_an_invalid_time_changes_nothing(browser: httpx.AsyncClient, time: str) -> None:
    page = await change(browser, "/ui/change?tag=sale", action="delete", all="yes", total="5", asked_at=time)
    assert "The form is not complete." in text_of(page)
    assert len(await found(browser)) == 6


async def test_all_deleted_links_that_match_are_restored_in_steps(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await change(browser, action="delete", code=await found(browser))
    await change(browser, action="erase", code="cat0")
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 3)
    path = "/ui/change?state=deleted&tag=sale"
    question = await change(browser, path, action="restore", all="yes")
    assert "Restore 4 links?" in text_of(question)
    progress = await change(browser, path, **hidden_fields(question))
    assert "Restored 4 links." in await result_of(browser, await change(browser, path, **hidden_fields(progress)))
    assert {*await found(browser)} == {"cat1", "cat2", "cat3", "cat4"}
    assert (await shortener.get("/cat1")).status_code == 307


async def test_all_links_that_match_cannot_be_erased(browser: httpx.AsyncClient) -> None:
    await change(browser, action="delete", code="dog")
    page = await change(browser, "/ui/change?state=deleted", action="erase", code="dog", all="yes")
    assert "only be erased one page at a time" in text_of(page)
    assert 'aria-label="Restore dog"' in page.text


async def test_an_invalid_name_for_a_tag_is_shown_in_its_own_form(browser: httpx.AsyncClient) -> None:
    for _ in range(25):  # so that the list offers to select all links that match
        await shorten(browser, "https://example.com/", tags="sale")
    page = await change(browser, "/ui/change?tag=sale", action="rename_tag", tag="a, b", all="yes")
    [form] = re.findall('(?s)<details class="rename screen" open>.*?</details>', page.text)
    assert 'value="a, b"' in form
    assert "without commas" in form
    assert 'name="all" value="yes" checked' not in page.text


async def test_renaming_a_tag_to_another_case_changes_nothing(browser: httpx.AsyncClient) -> None:
    renamed = await change(browser, "/ui/change?tag=sale", action="rename_tag", tag="Sale", all="yes")
    assert renamed.headers["Location"] == "/ui?tag=sale"


async def test_the_confirmation_names_the_filters(browser: httpx.AsyncClient) -> None:
    path = "/ui/change?q=cat&tag=sale&domain=example.com&state=active&since=2026-11-01"
    page = await change(browser, path, action="delete", all="yes")
    assert "Search: cat Tag: sale Target: example.com State: Active Created on or after: Nov 1, 2026" in text_of(page)


async def test_all_links_to_the_url_of_a_link_are_disabled(browser: httpx.AsyncClient) -> None:
    for code, path in {"one": "sale", "two": "sale", "three": "sale/2"}.items():
        await shorten(browser, f"https://shop.example/{path}", code=code)
    query = "target=https%3A%2F%2Fshop.example%2Fsale"
    assert f'href="/ui?{query}">Other links to this target</a>' in (await browser.get("/ui/links/one")).text
    assert f'action="/ui/change?{query}"' in (await browser.get(f"/ui?{query}")).text
    confirmation = await change(browser, f"/ui/change?{query}", action="disable", all="yes")
    assert "Target: https://shop.example/sale" in text_of(confirmation)
    await change(browser, f"/ui/change?{query}", **hidden_fields(confirmation))
    assert {*await found(browser, state="disabled")} == {"one", "two"}


async def test_all_links_to_the_domain_of_a_link_are_disabled(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://shop.evil.example/", code="bad")
    await shorten(browser, "https://shop.evil.example/2", code="bad2")
    link = await browser.get("/ui/links/bad")
    assert 'href="/ui?domain=shop.evil.example">Other links to shop.evil.example</a>' in link.text
    assert {*await found(browser, domain="shop.evil.example")} == {"bad", "bad2"}
    confirmation = await change(browser, "/ui/change?domain=shop.evil.example", action="disable", all="yes")
    changed = await change(browser, "/ui/change?domain=shop.evil.example", **hidden_fields(confirmation))
    result = await result_of(browser, changed)
    assert "Disabled /bad, /bad2." in result and "Block this domain" in result
    assert {*await found(browser, state="disabled")} == {"bad", "bad2"}

    await shorten(browser, "https://shop.evil.example/3")
    again = await change(browser, "/ui/change?domain=shop.evil.example", action="disable", all="yes")
    assert "2 of them are already disabled." in text_of(again) and "already" not in text_of(confirmation)


@pytest.mark.parametrize(("name", "is_merged"), [("spring", False), ("Pets", True)])
async def test_renaming_warns_of_a_merge_only_if_the_new_tag_exists(
    browser: httpx.AsyncClient, name: str, is_merged: bool
) -> None:
    await change(browser, action="add_tag", tag="pets", code=["dog"])
    renaming = await change(browser, "/ui/change?tag=sale", action="rename_tag", tag=name, all="yes")
    assert renaming.status_code == 200
    assert ("the two tags will be merged" in text_of(renaming)) == is_merged


async def test_renaming_a_tag_that_has_lost_its_links_leads_to_all_tags(browser: httpx.AsyncClient) -> None:
    form = {"action": "rename_tag", "tag": "spring", "all": "yes", "tag_page_query": "period=7d", "total": "1"}
    renamed = await change(browser, "/ui/change?tag=gone", **form)
    assert renamed.headers["Location"] == "/ui/tags?period=7d&done=rename_tag&count=0"


async def test_a_tag_is_renamed_and_deleted_on_all_its_links(browser: httpx.AsyncClient) -> None:
    """Even if the list shows only some of them because of a search."""
    renaming = await change(browser, "/ui/change?tag=sale&q=cat3", action="rename_tag", tag="Spring", all="yes")
    assert "Rename the tag “sale” to “spring”? This changes every link with this tag (5 links)" in text_of(renaming)
    renamed = await change(browser, "/ui/change?tag=sale&q=cat3", **hidden_fields(renaming))
    assert "5 links" in await result_of(browser, renamed)
    assert len(await found(browser, tag="spring")) == 5
    deleting = await change(browser, "/ui/change?tag=spring", action="delete_tag", tag="", all="yes")
    deleted = await change(browser, "/ui/change?tag=spring", **hidden_fields(deleting))
    assert "Deleted the tag from 5 links." in await result_of(browser, deleted)
    assert await found(browser, tag="spring") == []
    assert "It may have been renamed or deleted." in text_of(await browser.get("/ui?tag=spring&sort=clicks"))
    assert "It may have been renamed" not in text_of(await browser.get("/ui?tag=spring&q=cat"))
    assert len(await found(browser)) == 6


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"action": "delete"}, "Select the links that you want to change."),
        ({"action": "add_tag", "code": "dog"}, "Type a tag first."),
        ({"action": "set_expiry", "end": "", "code": "dog"}, "Enter a date or a URL first."),
        ({"action": "delete", "all": "yes"}, "filter must contain at least one field."),
        ({"action": "unknown", "code": "dog"}, "Press the button for the change that you want."),
        ({"action": "delete", "all": "yes", "total": "x" * 99, "code": "dog"}, "filter must contain"),
    ],
)
async def test_an_incomplete_form_changes_nothing(
    browser: httpx.AsyncClient, fields: dict[str, str], message: str
) -> None:
    response = await change(browser, **fields)
    assert message in text_of(response)
    assert len(await found(browser)) == 6


async def test_the_list_can_be_downloaded_with_its_filters(browser: httpx.AsyncClient) -> None:
    assert 'href="/ui/links.csv?tag=sale"' in (await browser.get("/ui?tag=sale")).text
    file = (await browser.get("/ui/links.csv?tag=sale")).content.decode("utf-8-sig")
    assert {row["code"] for row in csv.DictReader(file.splitlines())} == {f"cat{number}" for number in range(5)}


async def test_a_deleted_link_can_be_found_and_restored_later(browser: httpx.AsyncClient) -> None:
    await change(browser, action="delete", code=["cat1", "dog"])
    page = await browser.get("/ui?state=deleted")
    assert 'aria-label="Restore dog"' in page.text
    assert "cat2" not in page.text
    assert "Restored /dog." in await result_of(
        browser, await change(browser, "/ui/change?state=deleted", action="restore", code="dog")
    )
    assert "dog" in await found(browser)
    assert re.findall('"Restore (cat1|dog)"', (await browser.get("/ui?state=deleted")).text) == ["cat1"]


async def test_the_list_of_deleted_links_says_how_long_they_can_be_restored(browser: httpx.AsyncClient) -> None:
    await change(browser, action="delete", code="dog")
    assert "can be restored at any time" in text_of(await browser.get("/ui?state=deleted"))
    assert "can be restored at any time" not in text_of(await browser.get("/ui"))


async def test_only_deleted_links_can_be_erased(browser: httpx.AsyncClient) -> None:
    await change(browser, action="delete", code=["cat1", "dog"])
    erased = await change(browser, "/ui/change?state=deleted", action="erase", code=["dog", "cat2", "unknown", "\0"])
    assert "Erased 1 link permanently." in await result_of(browser, erased)
    assert re.findall(r'"Restore (cat\d|dog)"', (await browser.get("/ui?state=deleted")).text) == ["cat1"]
    assert "No links were changed." in await result_of(browser, await change(browser, action="restore", code="dog"))
    assert "cat2" in await found(browser)


async def test_qr_codes_of_selected_or_matching_links_are_printed_and_downloaded(browser: httpx.AsyncClient) -> None:
    selected = (await change(browser, action="print", code=["cat1", "dog"])).headers["Location"]
    assert re.findall(r'"QR code of http://s.example/(\w+)"', (await browser.get(selected)).text) == ["cat1", "dog"]
    matching = (await change(browser, "/ui/change?tag=sale", action="print", all="yes")).headers["Location"]
    page = (await browser.get(matching)).text
    [zip_url] = re.findall('href="([^"]*zip=1)"', page)
    with zipfile.ZipFile(io.BytesIO((await browser.get(unescape(zip_url))).content)) as file:
        assert sorted(file.namelist()) == [name.format(n) for name in ("cat{}.png", "svg/cat{}.svg") for n in range(5)]
        assert file.read("svg/cat3.svg") == (await browser.get("/ui/qr/cat3.svg?size=1024")).content
        assert read_png(file.read("cat3.png")).text == "http://s.example/cat3?qr"


async def test_the_selection_is_kept_on_the_way_back_from_its_qr_codes(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/qr-codes?tag=sale&code=cat1&code=cat2")
    assert follow(page, "Back to the links") == "/ui?tag=sale&selected=cat1&selected=cat2"


async def test_the_qr_code_of_a_disabled_link_is_labelled(browser: httpx.AsyncClient) -> None:
    await change(browser, action="disable", code=["dog"])
    assert re.findall(r"(\w+) disabled", text_of(await browser.get("/ui/qr-codes"))) == ["dog"]


@pytest.mark.parametrize("path", ["/ui/qr-codes", "/ui/links/dog?tab=qr"])
async def test_pages_warn_of_qr_codes_that_only_work_on_this_computer(browser: httpx.AsyncClient, path: str) -> None:
    for host, warns in (("127.0.0.1:8080", True), ("app.localhost", True), ("[::1]:8080", True), ("s.example", False)):
        signed_in = await browser.post(
            "/ui/sign-in", data={"key": API_KEY}, headers={"Host": host, "Origin": f"http://{host}"}
        )
        cookie = signed_in.headers["Set-Cookie"].partition(";")[0]
        page = await browser.get(path, headers={"Host": host, "Cookie": cookie})
        assert ("on this computer. Do not print" in page.text) is warns
        assert ('<a href="/ui/health?help=address#address">How to fix this' in page.text) is warns


async def test_the_size_and_the_colours_of_a_qr_code_can_be_chosen(browser: httpx.AsyncClient) -> None:
    style = {"color": "#112233", "background": "#ffffee", "size": "300", "margin": "2", "error_correction": "H"}
    image = await browser.get("/ui/qr/dog.svg", params=style)
    assert image.headers["Content-Disposition"] == 'attachment; filename="dog.svg"'
    assert all(text in image.text for text in ("#112233", "#ffffee", 'width="300"'))
    for wrong in ({"size": "99999"}, {"error_correction": "X"}):
        assert (await browser.get("/ui/qr/dog.png", params=wrong)).status_code == 422
    yellow = await browser.get("/ui/qr/dog.png", params=style | {"color": "#ffff00"})
    assert "The colour must be much darker than the background" in await result_of(browser, yellow)
    form = (await browser.get(yellow.headers["Location"])).text
    assert all(text in form for text in ('value="#ffff00"', 'value="300"', 'value="H" selected'))


async def test_a_view_that_a_change_has_emptied_does_not_report_a_failed_search(browser: httpx.AsyncClient) -> None:
    await change(browser, action="delete", code="dog")
    restored = await change(browser, "/ui/change?state=deleted&q=dog", action="restore", code="dog")
    assert "No links are left in this view." in text_of(await browser.get(restored.headers["Location"]))


async def test_a_view_that_a_change_has_emptied_leads_to_the_changed_links(browser: httpx.AsyncClient) -> None:
    disabled = await change(browser, "/ui/change?state=active&q=dog", action="disable", code="dog")
    text = text_of(await browser.get(disabled.headers["Location"]))
    assert "No links are left in this view. Search all links Show the changed links" in text


async def test_a_search_for_the_code_of_a_deleted_link_leads_to_who_deleted_it(browser: httpx.AsyncClient) -> None:
    assert "has been deleted" not in text_of(await browser.get("/ui?q=dog&state=disabled"))
    await change(browser, action="delete", code="dog")
    page = await browser.get("/ui?q=/dog")
    assert "The link /dog has been deleted." in text_of(page)
    deleted = await browser.get(follow(page, "Show the deleted link"))
    assert "admin deleted dog" in text_of(await browser.get(follow(deleted, "deleted today, 10:00")))


async def test_a_search_for_the_code_of_a_deleted_link_offers_to_restore_it(browser: httpx.AsyncClient) -> None:
    await change(browser, action="delete", code="dog")
    page = await browser.get("/ui?q=/dog")
    [path] = re.findall(r'action="(/ui/change[^"]*)"', page.text)
    restored = await change(browser, path, action="restore", code=hidden_fields(page)["code"])
    result = await browser.get(restored.headers["Location"])
    assert "Restored /dog." in text_of(result) and 'href="/ui/links/dog"' in result.text.partition('class="links"')[2]


async def test_the_changed_links_show_their_new_target_after_expiry(browser: httpx.AsyncClient) -> None:
    done = await change(browser, action="set_expiry", end="2030-01-01", expired_url="a.example", code=["cat1", "dog"])
    assert (await result_of(browser, done)).count("Target from Jan 2, 2030, 00:00: https://a.example/") == 2


async def test_the_confirmation_names_the_newest_links_that_match(browser: httpx.AsyncClient, clock: Clock) -> None:
    for number in range(8):
        await shorten(browser, f"https://shop.example/{number}", code=f"shop{number}", title="Sale" * (number == 7))
        clock.advance(seconds=1)
    await shorten(browser, "https://example.com/", code="unrelated")
    await change(browser, action="disable", code="shop6")
    text = text_of(await change(browser, "/ui/change?domain=shop.example", action="disable", all="yes"))
    assert re.findall(r"/(shop\d)", text) == ["shop7", "shop6", "shop5", "shop4", "shop3"] and "unrelated" not in text
    assert "/shop7 Sale https://shop.example/7 /shop6 disabled https://shop.example/6" in text
    assert "and 3 other links" in text


async def test_links_that_already_had_the_value_are_not_counted(browser: httpx.AsyncClient, clock: Clock) -> None:
    for _ in range(27):
        await shorten(browser, "https://example.com/", tags="sale")
    path, form = "/ui/change?tag=sale", {"action": "disable", "all": "yes", "total": "32"}
    await browser.post(path, data=form)
    await change(browser, action="enable", code=["cat1", "cat2"])
    clock.advance(minutes=1)
    result = await browser.post(path, data=form, follow_redirects=True)
    assert "Disabled /cat1, /cat2." in text_of(result)
    await press_undo(browser, result)
    assert {*await found(browser, tag="sale", state="active")} == {"cat1", "cat2"}


async def test_a_change_in_steps_counts_only_the_links_that_it_has_affected(
    browser: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 4)
    await change(browser, action="add_tag", tag="pets", code=["cat1", "cat2"])
    clock.advance(minutes=1)
    progress = await change(browser, "/ui/change?tag=sale", action="add_tag", tag="pets", all="yes", total="5")
    assert "4 of 5 done" in text_of(progress)
    result = await result_of(browser, await change(browser, "/ui/change?tag=sale", **hidden_fields(progress)))
    assert "“pets” to 3 links. Review or undo recent changes" in result
