"""The settings on the page of a link."""

import html
import re
from datetime import UTC, datetime, timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import SettingsFields, save, settings_form, shorten, text_of
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import own_hosts
from urlshortener.principal import ADMIN


async def test_an_error_uses_the_labels_of_both_times(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await save(
        browser, "cat", starts_at="2031-01-01", starts_at_time="00:00", expires_at="2030-01-01", expires_at_time="00:00"
    )
    assert "The start date must be before the expiry date." in text_of(page)


async def test_settings_can_be_changed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    browser.cookies.set("timezone", "Europe/Berlin")
    response = await save(
        browser,
        "cat",
        url="https://other.example/",
        title="New",
        expires_at="2030-06-01",
        expires_at_time="12:00",
        enabled="",
    )
    assert response.headers["Location"] == "/ui/links/cat?period=today&tab=settings&saved=1"
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.target, link.title, link.enabled) == ("https://other.example/", "New", False)
    assert link.expires_at == datetime(2030, 6, 1, 10, 0, tzinfo=UTC)
    assert (await settings_form(browser, "cat"))["expires_at_time"] == "12:00"


async def test_dates_without_a_time_include_the_whole_day(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    browser.cookies.set("timezone", "Europe/Berlin")
    typed = {"starts_at": "2030-03-31", "starts_at_time": "", "expires_at": "2030-03-31", "expires_at_time": ""}
    await save(browser, "cat", **typed)
    link = await links.service.get(ADMIN, "cat")
    assert link.starts_at == datetime(2030, 3, 30, 23, tzinfo=UTC)
    assert link.expires_at == datetime(2030, 3, 31, 22, tzinfo=UTC)  # summer time begins on this day
    assert (await settings_form(browser, "cat")).items() >= typed.items()


@pytest.mark.parametrize(
    ("typed", "end"),
    [
        ({"expires_at": "2030-06-05"}, datetime(2030, 6, 5, 12, tzinfo=UTC)),
        ({"expires_at_time": "18:30"}, datetime(2030, 6, 1, 18, 30, tzinfo=UTC)),
        ({"expires_at_time": ""}, datetime(2030, 6, 2, tzinfo=UTC)),
        ({"expires_at": ""}, None),
    ],
)
async def test_the_date_and_the_time_of_the_end_can_be_changed_separately(
    browser: httpx.AsyncClient, links: Links, typed: dict[str, str], end: datetime | None
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", expires_at="2030-06-01", expires_at_time="12:00")
    await save(browser, "cat", **typed)
    assert (await links.service.get(ADMIN, "cat")).expires_at == end


async def test_a_time_without_a_date_is_an_error(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await save(browser, "cat", expires_at_time="12:00")
    assert "The expiry date is missing or invalid." in text_of(page)
    assert SettingsFields(page.text).fields["expires_at_time"] == "12:00"


async def test_all_options_of_a_link_can_be_changed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="mail", note="For Ann")
    browser.cookies.set("timezone", "Europe/Berlin")
    changes = {
        "tags": "Spring sale, mail,",
        "note": "Two\r\nlines",
        "starts_at": "2029-06-01T12:00",
        "expired_url": "example.com/next",
        "forward_query": "merge",
        "forward_path": "on",
    }
    assert (await save(browser, "cat", **changes)).status_code == 303
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.tags, link.note) == (("mail", "spring sale"), "Two\nlines")
    assert link.starts_at == datetime(2029, 6, 1, 10, 0, tzinfo=UTC)
    assert (link.expired_url, link.forward_query, link.forward_path) == ("https://example.com/next", "merge", True)
    assert (await save(browser, "cat", tags="", note="", starts_at="", expired_url="")).status_code == 303
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.tags, link.note, link.starts_at, link.expired_url, link.version) == ((), None, None, None, 3)


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("url", "no address", "This is not a URL"),
        ("tags", "x" * 65, "A tag must have 1 to 64 characters"),
        ("note", "x" * 4097, "The note must have at most 4,096 characters"),
        ("starts_at", "tomorrow", "The start date is missing or invalid."),
        ("expires_at", "2001-01-01T00:00", "The expiry date must be in the future."),
        ("expired_url", "http://s.example/cat", "The URL leads to this URL shortener itself."),
    ],
)
async def test_an_error_is_shown_at_its_field_and_all_input_is_kept(
    browser: httpx.AsyncClient, field: str, value: str, message: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    typed = {"title": "New", "tags": "a, b", "note": "Some <b>\ntext", "forward_query": "never", field: value}
    response = await save(browser, "cat", **typed)
    (invalid,) = re.findall(r'<(?:input|textarea) id="(\w+)"[^>]* aria-invalid="true"', response.text)
    assert invalid == field
    after_field = response.text.partition(f'id="{field}"')[2].partition("</div>")[0]
    assert message in after_field
    assert SettingsFields(response.text).fields.items() >= typed.items()


async def test_saving_without_a_change_changes_nothing(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    assert (await save(browser, "cat")).status_code == 303
    link = await links.resolver.find("cat")
    assert link is not None
    assert link.version == 1


async def test_saving_an_outdated_form_changes_only_the_edited_fields(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    earlier = await settings_form(browser, "cat")
    await save(
        browser, "cat", url="https://other.example/", expires_at="2030-06-01", expires_at_time="12:00", enabled=""
    )
    browser.cookies.set("timezone", "America/New_York")
    await browser.post("/ui/links/cat", data={**earlier, "title": "New"})
    link = await links.resolver.find("cat")
    assert link is not None
    assert (link.target, link.title, link.enabled) == ("https://other.example/", "New", False)
    assert link.expires_at == datetime(2030, 6, 1, 12, 0, tzinfo=UTC)


async def test_the_title_of_an_expired_link_can_be_changed(browser: httpx.AsyncClient, clock: Clock) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    end = (clock.at + timedelta(minutes=1)).strftime("%Y-%m-%dT%H:%M")
    assert (await save(browser, "cat", expires_at=end)).status_code == 303
    clock.advance(days=1)
    assert "expired" in (await browser.get("/ui")).text
    assert (await save(browser, "cat", title="Old")).status_code == 303


async def test_a_link_that_expires_in_the_year_9999_has_a_page(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    end = Change(expires_at=datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC))
    await links.service.update(ADMIN, "cat", end, own_hosts((), ()))
    browser.cookies.set("timezone", "Asia/Tokyo")
    for tab in ("clicks", "settings", "qr", "history"):
        assert (await browser.get(f"/ui/links/cat?tab={tab}")).status_code == 200


async def test_line_breaks_in_a_pasted_target_are_removed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", url="example.com/long\r\n/page")
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/long/page"


@pytest.mark.parametrize(("query", "is_passed_on"), [("", True), ("?a=1", False)])
async def test_a_link_with_subpages_says_if_it_passes_on_parameters(
    browser: httpx.AsyncClient, query: str, *, is_passed_on: bool
) -> None:
    await shorten(browser, f"https://example.com/docs{query}", code="manual", forward_path="on")
    assert ("Passes query parameters on" in (await browser.get("/ui/links/manual")).text) == is_passed_on


@pytest.mark.parametrize("target", ["", "/repo?ref=short&a=1#top", "/repo/#a?b"])
@pytest.mark.parametrize("choice", ["if_none", "merge", "never"])
async def test_the_examples_for_forwarding_are_what_visitors_get(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, target: str, choice: str
) -> None:
    await shorten(browser, f"https://example.com{target}", code="cat")
    page = (await browser.get("/ui/links/cat?tab=settings")).text
    pattern = rf'(?:data-example="{choice}"|id="forward_path-hint")>[^<]+?(/cat\S+) (?:then )?leads to ([^<]+)'
    examples = re.findall(pattern, html.unescape(page))
    await save(browser, "cat", forward_query=choice, forward_path="on")
    assert len(examples) == 2
    for path, url in examples:
        assert (await shortener.get(path)).headers["Location"] == url
