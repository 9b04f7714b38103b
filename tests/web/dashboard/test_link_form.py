"""Campaign parameters and dates in the forms for a link."""

import re
import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links, access_event
from tests.web.dashboard.pages import SettingsFields, follow, found, save, settings_form, shorten, text_of
from tests.web.dashboard.undo import NO_HOSTS
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.links.link import Change
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN

CAMPAIGN = "utm_source=poster&utm_campaign=a+%26+b/c"


@pytest.mark.parametrize(
    ("typed", "target"),
    [
        ({"title": "Cat"}, f"https://example.com/old?{CAMPAIGN}&size=2#top"),
        ({"url": "example.com/new#end"}, f"https://example.com/new?{CAMPAIGN}#end"),
        ({"utm_campaign": "ü"}, "https://example.com/old?utm_source=poster&size=2&utm_campaign=%C3%BC#top"),
        ({"utm_source": "", "utm_campaign": ""}, "https://example.com/old?size=2#top"),
        ({"url": "example.com/new", "utm_campaign": ""}, "https://example.com/new?utm_source=poster"),
        ({"url": "example.com/?utm_id=7"}, f"https://example.com/?utm_id=7&{CAMPAIGN}"),
        ({"url": "example.com/?utm_source=radio", "utm_source": ""}, "https://example.com/?utm_source=radio"),
        ({"url": "example.com/?utm_source=radio"}, "https://example.com/?utm_source=radio"),
        ({"url": "example.com/?utm_source=radio", "utm_term": "x"}, "https://example.com/?utm_source=radio&utm_term=x"),
    ],
)
async def test_the_address_and_its_campaign_parameters_can_be_changed_separately(
    browser: httpx.AsyncClient, links: Links, typed: dict[str, str], target: str
) -> None:
    await shorten(browser, f"https://example.com/old?{CAMPAIGN}&size=2#top", code="cat")
    await save(browser, "cat", **typed)
    assert (await links.service.get(ADMIN, "cat")).target == target


async def test_a_parameter_that_a_field_would_change_stays_in_the_address(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/old?utm_source=poster&utm_term=%E9", code="cat")
    form = await settings_form(browser, "cat")
    assert (form["url"], form["utm_source"], form["utm_term"]) == ("https://example.com/old?utm_term=%E9", "poster", "")
    await save(browser, "cat", url="https://example.com/new?utm_term={term}")
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/new?utm_term={term}&utm_source=poster"


@pytest.mark.parametrize(
    ("typed", "target"),
    [
        ({"utm_term": "x"}, "https://example.com/later?utm_source=radio&utm_term=x"),
        ({"url": "https://example.com/typed"}, "https://example.com/typed?utm_source=radio"),
    ],
)
async def test_an_outdated_form_changes_only_the_edited_parts_of_the_target(
    browser: httpx.AsyncClient, links: Links, typed: dict[str, str], target: str
) -> None:
    await shorten(browser, "https://example.com/old?utm_source=poster", code="cat")
    outdated = await settings_form(browser, "cat")
    await save(browser, "cat", url="https://example.com/later", utm_source="radio")
    await browser.post("/ui/links/cat", data={**outdated, **typed})
    assert (await links.service.get(ADMIN, "cat")).target == target


async def test_an_outdated_form_changes_only_the_edited_tags(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="kept, removed here, removed there")
    outdated = await settings_form(browser, "cat")
    await save(browser, "cat", tags="kept, removed here, added there, both")
    await browser.post("/ui/links/cat", data={**outdated, "tags": "kept, removed there, added here, Both"})
    assert (await links.service.get(ADMIN, "cat")).tags == ("added here", "added there", "both", "kept")


@pytest.mark.parametrize("old", ["https://example.com/", "https://example.com/?utm_medium=a+b&size=2"])
async def test_a_restored_target_gets_no_parameters_of_the_current_one(
    browser: httpx.AsyncClient, links: Links, old: str
) -> None:
    await shorten(browser, old, code="cat")
    await save(browser, "cat", url="https://example.com/?utm_source=evil")
    form = await settings_form(browser, "cat", restore="2")
    await save(browser, "cat", utm_term="later")
    await browser.post("/ui/links/cat", data=form)
    assert (await links.service.get(ADMIN, "cat")).target == old


@pytest.mark.parametrize("url", ["", "http://[?utm_source=x"])
async def test_typed_parameters_are_kept_if_the_address_is_invalid(browser: httpx.AsyncClient, url: str) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await save(browser, "cat", url=url, utm_medium="print")
    assert 'name="url" aria-describedby="url-hint error"' in page.text
    assert SettingsFields(page.text).fields["utm_medium"] == "print"


async def test_the_source_becomes_a_tag_on_request(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", utm_source="Poster", source_tag="on")
    await shorten(browser, "https://example.com/", code="dog", utm_source="Poster")
    assert [(await links.service.get(ADMIN, code)).tags for code in ("cat", "dog")] == [("poster",), ()]
    checked = 'name="source_tag" type="checkbox" checked'
    assert checked in (await browser.get("/ui?like=cat")).text
    assert checked not in (await browser.get("/ui?like=dog")).text


async def test_a_new_link_works_until_the_end_of_its_last_day(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", expires_at="2030-01-15", zone="Asia/Tokyo")
    assert (await links.service.get(ADMIN, "cat")).expires_at == datetime(2030, 1, 15, 15, tzinfo=UTC)


@pytest.mark.parametrize("day", ["2020-01-01", "soon", "10000-01-01"])
async def test_an_invalid_last_day_stays_in_the_form(browser: httpx.AsyncClient, day: str) -> None:
    page = await shorten(browser, "https://example.com/", expires_at=day)
    assert re.search(f'name="expires_at"[^>]*aria-invalid="true"[^>]*value="{day}"', page.text)


async def test_the_error_about_a_time_without_a_date_is_visible(browser: httpx.AsyncClient) -> None:
    page = await shorten(browser, "https://example.com/", expires_at_time="12:00")
    assert "The expiry date is missing or invalid." in text_of(page)
    assert re.search(r"<details open>\s*<summary>Title, tags, dates", page.text)


async def test_a_new_link_can_have_a_start_date(browser: httpx.AsyncClient, shortener: httpx.AsyncClient) -> None:
    refused = await shorten(
        browser, "https://example.com/", code="cat", starts_at="2030-01-02", expires_at="2030-01-01"
    )
    assert 'value="2030-01-02"' in refused.text and 'aria-invalid="true"' in refused.text
    created = await shorten(browser, "https://example.com/", code="cat", starts_at="2030-01-02")
    assert "not active yet (starts Jan 2, 2030)" in text_of(await browser.get(created.headers["Location"]))
    assert (await shortener.get("/cat")).status_code == 404
    assert 'value="2030-01-02"' in (await browser.get("/ui?like=cat")).text, "a copy must not start earlier"


async def test_one_checkbox_removes_the_start_and_the_end(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", starts_at="2030-01-01", starts_at_time="10:00", expires_at="2030-01-15")
    text = text_of(await browser.get("/ui/links/cat?tab=history"))
    assert "not active yet (starts Jan 1, 2030)" in text and "set the expiry date to Jan 15, 2030" in text
    await save(browser, "cat", remove_dates="on", starts_at_time="")
    link = await links.service.get(ADMIN, "cat")
    assert (link.starts_at, link.expires_at) == (None, None)


async def test_a_typed_date_is_kept_when_the_others_are_removed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", expires_at="2030-01-15")
    await save(browser, "cat", remove_dates="on", starts_at="2030-01-01")
    link = await links.service.get(ADMIN, "cat")
    assert (link.starts_at, link.expires_at) == (datetime(2030, 1, 1, tzinfo=UTC), None)


async def test_a_similar_link_expires_at_the_same_time(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", expires_at="2030-01-15", expires_at_time="08:00")
    page = await browser.get("/ui?like=cat")
    fields = dict(re.findall(r'name="(expires_at\w*)"[^>]* value="([^"]*)"', page.text))
    await shorten(browser, "https://example.com/", code="dog", **fields)
    assert (await links.service.get(ADMIN, "dog")).expires_at == datetime(2030, 1, 15, 8, tzinfo=UTC)
    await shorten(browser, "https://example.com/", code="elk", **{**fields, "expires_at": ""})
    assert (await links.service.get(ADMIN, "elk")).expires_at is None


@pytest.mark.parametrize(
    ("day", "time", "is_saved"),
    [("2030-03-31", "02:30", False), ("2030-03-31", "03:00", True), ("2030-10-27", "02:30", True)],
)
async def test_a_time_that_daylight_saving_skips_is_an_error(
    browser: httpx.AsyncClient, day: str, time: str, is_saved: bool
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await save(browser, "cat", starts_at=day, starts_at_time=time, zone="Europe/Berlin")
    assert (page.is_redirect, "the clocks go forward" in page.text) == (is_saved, not is_saved)


@pytest.mark.parametrize("name", ["starts_at", "expires_at"])
async def test_a_year_with_two_digits_is_an_error(browser: httpx.AsyncClient, links: Links, name: str) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert "Enter the year with four digits" in text_of(await save(browser, "cat", **{name: "0027-03-01"}))
    assert (await links.service.get(ADMIN, "cat")).version == 1


@pytest.mark.parametrize("exact", ["soon", "0001-01-01T00:00+14:00", "9999-12-31T23:59-12:00", "2030-01-01", "\x00"])
async def test_a_forged_exact_time_does_not_replace_the_typed_one(
    browser: httpx.AsyncClient, links: Links, exact: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", expires_at="2030-01-15", expires_at_exact=exact)
    assert (await links.service.get(ADMIN, "cat")).expires_at == datetime(2030, 1, 16, tzinfo=UTC)


@pytest.mark.parametrize("typed", [{"tags": "春、夏, 秋、冬"}, {"typed_tag": "秋、冬"}])
async def test_a_saved_tag_with_a_japanese_comma_is_not_split(
    browser: httpx.AsyncClient, links: Links, typed: dict[str, str]
) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat", tags=["春、夏"]), NO_HOSTS)
    await save(browser, "cat", **typed)
    assert set((await links.service.get(ADMIN, "cat")).tags) == {"春、夏", "秋", "冬"}


async def test_a_similar_link_has_the_same_last_day_unless_it_has_passed(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat", expires_at="2026-11-23")
    assert 'type="date" value="2026-11-23"' in (await browser.get("/ui?like=cat")).text
    clock.at += timedelta(days=1)
    assert 'type="date" value=""' in (await browser.get("/ui?like=cat")).text


async def test_the_page_of_a_disabled_link_says_who_disabled_it(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", enabled="")
    await save(browser, "cat", title="Cat")
    assert text_of(await browser.get("/ui/links/cat")).count("Disabled by admin, Nov 23") == 1


async def test_the_old_target_is_offered_right_after_it_was_replaced(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/old", code="cat")
    saved = await save(browser, "cat", url="https://example.com/new")
    url = httpx.URL(follow(await browser.get(saved.headers["Location"]), "Undo the target change…"))
    assert (await settings_form(browser, "cat", **url.params))["url"] == "https://example.com/old"


async def test_a_link_leads_to_the_links_of_other_channels(browser: httpx.AsyncClient) -> None:
    for code, page in (("poster", "sale"), ("flyer", "sale"), ("mail", "jobs")):
        await shorten(browser, f"https://example.com/{page}?utm_source={code}", code=code)
    url = httpx.URL(follow(await browser.get("/ui/links/poster"), "Search for similar targets"))
    assert {*await found(browser, **url.params)} == {"poster", "flyer"}


@pytest.mark.parametrize(
    "text", ["https://example.com/sale", "http://www.example.com/sale/", "WWW.example.com/sale?utm_source=mail#top"]
)
async def test_a_url_without_matches_leads_to_similar_targets(browser: httpx.AsyncClient, text: str) -> None:
    for page in ("sale", "jobs"):
        await shorten(browser, f"https://www.example.com/{page}", code=page)
    assert not await found(browser, q=text)
    url = httpx.URL(follow(await browser.get("/ui", params={"q": text}), "Search for similar targets"))
    assert [*await found(browser, **url.params)] == ["sale"]


@pytest.mark.parametrize("text", ["sale", "example.com/sale", "www.com", "https://example.com/sale poster"])
async def test_only_a_url_with_a_prefix_leads_to_similar_targets(browser: httpx.AsyncClient, text: str) -> None:
    await shorten(browser, "https://example.org/jobs", code="jobs")
    page = await browser.get("/ui", params={"q": text})
    assert "No link contains" in page.text
    assert "similar targets" not in page.text


async def test_a_similar_link_keeps_the_title_unless_it_names_the_source(browser: httpx.AsyncClient) -> None:
    for code, title in (("cat", "Spring radios"), ("dog", "Spring (Radio)")):
        await shorten(browser, "https://example.com/?utm_source=radio", code=code, title=title)
    assert 'value="Spring radios"' in (await browser.get("/ui?like=cat")).text
    assert 'value="Spring' not in (await browser.get("/ui?like=dog")).text


async def test_other_links_to_a_replaced_page_can_be_found(browser: httpx.AsyncClient) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, f"https://example.com/old?utm_source={code}", code=code)
    saved = await browser.get((await save(browser, "cat", url="https://example.com/old-2")).headers["Location"])
    assert "dog" in await found(browser, **httpx.URL(follow(saved, "Search for the old target")).params)
    saved = await browser.get((await save(browser, "dog", url="https://example.com/new")).headers["Location"])
    assert await found(browser, **httpx.URL(follow(saved, "Search for the old target")).params) == ["cat"]


async def test_a_link_with_a_mistyped_name_is_replaced_with_all_its_settings(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="bgas")
    start, end = (clock.at + timedelta(minutes=minutes) for minutes in (1, 61))
    url = "https://example.com/?utm_source=radio"
    change = Change(url, end, False, "Radio", "For\nQ1", ("a",), start, "https://example.org/", "merge", True)
    old = await links.service.update(ADMIN, "bgas", change, NO_HOSTS)
    page = await browser.get(follow(await browser.get("/ui/links/bgas?tab=settings"), "Choose another name…"))
    assert "Choose another name for /bgas" in text_of(page) and 'name="replaces" value="bgas"' in page.text
    assert f"Target: {url}" in text_of(page)
    taken = text_of(await browser.post("/ui", data={"replaces": "bgas", "code": "bgas"}))
    assert "Choose another name for /bgas" in taken and "already leads to" in taken

    created = await browser.post("/ui", data={"replaces": "bgas", "code": "bags"}, follow_redirects=True)
    new = await links.service.get(ADMIN, "bags")
    assert replace(new, id=old.id, code=old.code, version=old.version) == old
    assert new.version == 1, "the copy is created disabled in one write"
    assert re.search("The old link /bgas still exists.* no longer count for its tags. Delete /bgas", text_of(created))
    await browser.post("/ui/links/bgas", data={"delete": "yes"})
    assert "The old link" not in (await browser.get(created.url)).text
    assert follow(created, "Choose another name") == "/ui?rename=bags"
    clock.advance(hours=2)
    assert "This link has expired." in text_of(await browser.post("/ui", data={"replaces": "bags", "code": "sacks"}))


async def test_a_new_link_is_deleted_when_it_gets_another_name(browser: httpx.AsyncClient, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="bgas")
    checked = 'name="delete_old" type="checkbox" checked'
    assert checked in (await browser.get("/ui?rename=bgas")).text
    clock.advance(minutes=2)
    assert checked not in (await browser.get("/ui?rename=bgas")).text

    form = {"replaces": "bgas", "delete_old": "on"}
    assert checked in (await browser.post("/ui", data={**form, "code": "not valid"})).text
    assert await found(browser) == ["bgas"]
    page = await browser.post("/ui", data={**form, "code": "bags"}, follow_redirects=True)
    assert "Deleted /bgas. Undo" in text_of(page)
    assert await found(browser) == ["bags"]


async def test_a_new_link_with_clicks_is_kept_when_it_gets_another_name(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="bgas")
    await stats.record([access_event("bgas", 0, clock.at)])
    assert 'name="delete_old" type="checkbox">' in (await browser.get("/ui?rename=bgas")).text


@pytest.mark.parametrize(("query", "has_hint"), [("?utm_source=mail", True), ("", False)])
async def test_the_settings_say_that_a_new_source_applies_to_earlier_clicks(
    browser: httpx.AsyncClient, query: str, *, has_hint: bool
) -> None:
    await shorten(browser, f"https://example.com/{query}", code="cat")
    assert (
        "also reported under the new source" in text_of(await browser.get("/ui/links/cat?tab=settings"))
    ) == has_hint


@pytest.mark.parametrize(("language", "code"), [("de", "gruesse-muenchen"), ("en", "grusse-munchen")])
async def test_a_suggested_code_spells_out_umlauts_in_german(
    browser: httpx.AsyncClient, language: str, code: str
) -> None:
    browser.headers["Accept-Language"] = language
    assert code in (await shorten(browser, "https://example.com/", code="Grüße MÜNCHEN")).text


async def test_a_similar_link_keeps_the_target_after_expiry(browser: httpx.AsyncClient, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat", expires_at="2030-01-15", expired_url="example.org/shop")
    for path in ("/ui?created=cat", "/ui/links/cat"):
        assert "Target from Jan 16, 2030, 00:00: https://example.org/shop" in text_of(await browser.get(path))
    assert 'value="https://example.org/shop"' in (await browser.get("/ui?like=cat")).text


@pytest.mark.parametrize(("query", "opened"), [("", "Title, tags, dates"), ("?utm_source=radio", "Campaign (UTM)")])
async def test_the_form_for_a_similar_link_opens_one_section(
    browser: httpx.AsyncClient, query: str, opened: str
) -> None:
    await shorten(browser, f"https://example.com/{query}", code="cat", title="Cat", expires_at="2030-01-15")
    page = await browser.get("/ui?like=cat")
    assert ("Valid until: Jan 15, 2030" in text_of(page)) == bool(query), "a closed section must not hide the date"
    assert re.findall(r"<details[^>]* open>\s*<summary>([^<]*)", page.text) == [opened]


async def test_a_link_that_always_passes_on_parameters_says_so(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/?a=1", code="cat", forward_query="merge")
    await shorten(browser, "https://example.com/?a=1", code="dog")
    for path in ("/ui?created=", "/ui/links/"):
        assert "Passes query parameters on" in text_of(await browser.get(f"{path}cat"))
        assert "Passes query parameters on" not in text_of(await browser.get(f"{path}dog"))


async def test_forwarding_can_be_chosen_for_a_new_link(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", forward_query="never", forward_path="on")
    await shorten(browser, "https://example.com/", code="dog")
    cat, dog = await links.service.get(ADMIN, "cat"), await links.service.get(ADMIN, "dog")
    assert (cat.forward_query, cat.forward_path) == ("never", True)
    assert (dog.forward_query, dog.forward_path) == ("if_none", False)
    for path in ("/ui?created=", "/ui/links/"):
        assert "Also forwards to subpages" in text_of(await browser.get(f"{path}cat"))
        assert "Also forwards to subpages" not in text_of(await browser.get(f"{path}dog"))


@pytest.mark.parametrize(
    ("fields", "shown"),
    [
        ({"forward_query": "merge"}, 'value="merge" selected'),
        ({"forward_path": "on"}, 'name="forward_path" type="checkbox" checked'),
    ],
)
async def test_forwarding_is_kept_for_a_similar_link_and_after_an_error(
    browser: httpx.AsyncClient, fields: dict[str, str], shown: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat", **fields)
    failed = await browser.post("/ui", data={"url": "https://example.com/", "code": "cat", **fields})
    for page in (failed, await browser.get("/ui?like=cat")):
        assert shown in page.text
        assert '<details class="forwarding" open>' in page.text


async def test_tens_of_thousands_of_tags_are_read_in_linear_time(browser: httpx.AsyncClient) -> None:
    start = time.process_time()
    form = {"url": "example.com", "tags": "a," * 30_000, "shown_tags": "b, " * 24_000}
    assert (await browser.post("/ui", data=form)).status_code == 303
    assert time.process_time() - start < 3  # with quadratic time, it took 5.5 s


async def test_a_free_name_is_suggested_for_a_reserved_one(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="docs-2")
    page = await shorten(browser, "https://example.com/", code="Docs")
    assert "/Docs is reserved for the service. Choose another name. Create /Docs-3" in text_of(page)
