"""The page "Schedule a change of target", requested like from a browser without JavaScript."""

from datetime import UTC, datetime, timedelta

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import SettingsFields, change, follow, hidden_fields, press_undo, save, shorten, text_of
from tests.web.dashboard.undo import confirm, preview
from urlshortener.links import service
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE

PAGE = "/ui/schedule/fair"
TICKETS, VIDEO, PHOTOS = (f"https://example.com/{name}" for name in ("tickets", "video", "photos"))


@pytest.fixture(autouse=True)
async def fair(browser: httpx.AsyncClient) -> None:
    await shorten(browser, TICKETS, code="fair")


def fields_of(page: httpx.Response) -> dict[str, str]:
    form = page.text.partition('id="target-form"')[2].partition("</form>")[0]
    return SettingsFields(f'action="/ui/links/"{form}').fields


async def schedule(browser: httpx.AsyncClient, **changes: str) -> httpx.Response:
    """Open the page, change some fields, and send the form."""
    return await browser.post(PAGE, data=fields_of(await browser.get(PAGE)) | changes, follow_redirects=True)


async def location(shortener: httpx.AsyncClient) -> str:
    return (await shortener.get("/fair")).headers["Location"]


async def test_the_target_changes_at_the_start_of_the_day_in_the_zone_of_the_form(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    page = await schedule(browser, switch_at="2026-12-01", expired_url="example.com/video", zone="Asia/Tokyo")
    assert "Saved." in text_of(page)
    clock.at = datetime(2026, 11, 30, 14, 59, 59, tzinfo=UTC)
    assert await location(shortener) == TICKETS
    clock.advance(seconds=1)
    assert await location(shortener) == VIDEO


async def test_the_page_is_linked_from_the_menu_and_the_settings(browser: httpx.AsyncClient) -> None:
    pages = [await browser.get(f"/ui/links/fair?tab={tab}") for tab in ("clicks", "settings")]
    assert {follow(page, "Schedule a change of target") for page in pages} == {PAGE}


async def test_after_a_second_change_is_scheduled_the_link_keeps_leading_to_the_second_target(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    await schedule(browser, switch_at="2026-11-24", expired_url=VIDEO)
    clock.advance(days=2)
    page = await browser.get(PAGE)
    assert f"Target until the change: {VIDEO}" in text_of(page) and fields_of(page)["expired_url"] == ""
    await schedule(browser, switch_at="2026-11-27", expired_url=PHOTOS)
    assert await location(shortener) == VIDEO
    clock.advance(days=2)
    assert await location(shortener) == PHOTOS


async def test_a_scheduled_change_is_filled_in_and_can_be_moved_or_removed(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await schedule(browser, switch_at="2026-12-01", expired_url=VIDEO)
    assert fields_of(await browser.get(PAGE)).items() >= {"switch_at": "2026-12-01", "expired_url": VIDEO}.items()
    await schedule(browser, switch_at_time="18:30")
    link = await links.service.get(ADMIN, "fair")
    assert (link.expires_at, link.expired_url) == (datetime(2026, 12, 1, 18, 30, tzinfo=UTC), VIDEO)
    await schedule(browser, remove="yes")
    link = await links.service.get(ADMIN, "fair")
    assert (link.target, link.expires_at, link.expired_url) == (TICKETS, None, None)


@pytest.mark.parametrize("changes", [{"switch_at": "2027-01-01"}, {"remove": "yes"}])
async def test_a_form_that_was_opened_before_the_change_took_effect_saves_nothing(
    browser: httpx.AsyncClient, links: Links, clock: Clock, changes: dict[str, str]
) -> None:
    await schedule(browser, switch_at="2026-11-24", expired_url=VIDEO)
    fields, before = fields_of(await browser.get(PAGE)), await links.service.get(ADMIN, "fair")
    clock.advance(days=2)
    assert "Nothing was saved" in text_of(await browser.post(PAGE, data=fields | changes))
    assert await links.service.get(ADMIN, "fair") == before


async def test_a_change_that_was_scheduled_meanwhile_is_shown_before_it_is_replaced(
    browser: httpx.AsyncClient, links: Links
) -> None:
    fields = fields_of(await browser.get(PAGE)) | {"switch_at": "2027-01-01", "expired_url": PHOTOS}
    await schedule(browser, switch_at="2026-12-01", expired_url=VIDEO)
    page = await browser.post(PAGE, data=fields)
    assert "Nothing was saved" in text_of(page) and VIDEO in text_of(page)
    await browser.post(PAGE, data=fields_of(page))
    assert (await links.service.get(ADMIN, "fair")).expired_url == PHOTOS


@pytest.mark.parametrize(("changes", "query"), [({}, "?utm_source=poster"), ({"keeps_utm": ""}, "")])
async def test_the_new_target_gets_the_utm_parameters_unless_the_checkbox_is_cleared(
    browser: httpx.AsyncClient, links: Links, changes: dict[str, str], query: str
) -> None:
    await save(browser, "fair", utm_source="poster")
    await schedule(browser, switch_at="2026-12-01", expired_url=VIDEO, **changes)
    assert (await links.service.get(ADMIN, "fair")).expired_url == VIDEO + query


async def test_the_page_warns_that_it_replaces_an_expiry_date(browser: httpx.AsyncClient, clock: Clock) -> None:
    assert "If you schedule a change" not in text_of(await browser.get(PAGE))
    await save(browser, "fair", expires_at="2026-11-24")
    assert "it keeps redirecting after that" in text_of(await browser.get(PAGE))
    clock.at += timedelta(days=2)
    assert "This link has expired." in text_of(await browser.get(PAGE))


@pytest.mark.parametrize(
    ("date", "url", "error"),
    [
        ("", VIDEO, "Choose a future date"),
        ("2026-11-01", VIDEO, "Choose a future date"),
        ("2026-11-30", VIDEO, "later than the start date"),
        ("soon", VIDEO, "The date is missing or invalid."),
        ("2027-01-01", "", "Enter the new target."),
        ("2027-01-01", "<>", "Enter the new target."),
        ("2027-01-01", "javascript:alert(1)", "https://"),
    ],
)
async def test_an_error_is_shown_at_its_field_and_keeps_what_was_typed(
    browser: httpx.AsyncClient, links: Links, date: str, url: str, error: str
) -> None:
    await save(browser, "fair", starts_at="2026-12-01")
    page = await schedule(browser, switch_at=date, expired_url=url)
    assert error in page.text.partition('id="error"')[2].partition("</span>")[0] and "aria-invalid" in page.text
    assert fields_of(page).items() >= {"switch_at": date, "expired_url": url}.items()
    assert (await links.service.get(ADMIN, "fair")).expires_at is None


async def test_many_links_keep_their_current_targets_until_the_change(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    await schedule(browser, switch_at="2026-11-24", expired_url=VIDEO)
    await shorten(browser, f"{TICKETS}?utm_source=poster", code="poster")
    clock.advance(days=2)
    page = await change(browser, action="schedule", code=["fair", "poster"], new_target=PHOTOS)
    fields = {**fields_of(page), "switch_at": "2026-12-01", "code": ["fair", "poster"]}
    result = await browser.post("/ui/change", data=fields, follow_redirects=True)
    assert "Scheduled a change of target for /fair, /poster." in text_of(result)
    clock.at = datetime(2026, 11, 30, 23, 59, 59, tzinfo=UTC)
    assert await location(shortener) == VIDEO
    clock.advance(seconds=1)
    assert await location(shortener) == PHOTOS
    assert (await shortener.get("/poster")).headers["Location"] == f"{PHOTOS}?utm_source=poster"


async def test_extending_the_selection_keeps_the_form_and_changes_nothing_yet(
    browser: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 20)
    codes = [f"link{number}" for number in range(LINKS_ON_A_PAGE)]
    await links.service.create_many(ADMIN, [NewLink(TICKETS, code) for code in codes], OwnHosts((), ()))
    path, typed = "/ui/change?q=tickets", {"switch_at": "2026-12-01", "switch_at_time": "18:30", "expired_url": VIDEO}
    page = await change(browser, path, action="schedule", code=codes)
    assert "Include all links that match" in text_of(page)
    page = await browser.post(path, data={**fields_of(page), **typed, "code": codes, "all": "yes"})
    assert "for 26 links" in text_of(page) and (await links.service.get(ADMIN, "fair")).expires_at is None
    progress = await browser.post(path, data=fields_of(page))
    await browser.post(path, data=hidden_fields(progress))
    changed = (await links.service.get_many(ADMIN, ["fair", *codes])).values()
    at = datetime(2026, 12, 1, 18, 30, tzinfo=UTC)
    assert {(link.expires_at, link.expired_url) for link in changed} == {(at, VIDEO)}


async def test_the_form_for_many_links_keeps_what_was_typed_after_an_error(browser: httpx.AsyncClient) -> None:
    typed = {"switch_at": "2026-11-01", "expired_url": VIDEO}
    page = await change(browser, action="schedule", code="fair", **typed)
    assert "Choose a future date or time." in text_of(page) and fields_of(page).items() >= typed.items()


@pytest.mark.parametrize("option", ["only_host", "keep_parameters"])
async def test_a_part_of_a_url_is_not_taken_over_from_change_target(browser: httpx.AsyncClient, option: str) -> None:
    page = await change(browser, action="schedule", code="fair", new_target="new.example", **{option: "on"})
    assert fields_of(page)["expired_url"] == ""


async def test_the_form_for_many_links_warns_if_one_has_expired(browser: httpx.AsyncClient, clock: Clock) -> None:
    await save(browser, "fair", expires_at="2026-11-24")
    assert "will redirect again" not in text_of(await change(browser, action="schedule", code="fair"))
    clock.advance(days=2)
    assert "will redirect again" in text_of(await change(browser, action="schedule", code="fair"))


@pytest.mark.parametrize("where", ["list", "activity"])
async def test_after_a_second_change_is_undone_the_link_keeps_leading_to_the_second_target(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock, where: str
) -> None:
    await schedule(browser, switch_at="2026-11-24", expired_url=VIDEO)
    clock.advance(days=2)
    changed = await change(browser, action="schedule", code="fair", switch_at="2026-12-01", expired_url=PHOTOS)
    if where == "list":
        result = await press_undo(browser, await browser.get(changed.headers["Location"]))
        assert "Undid the change to /fair." in text_of(result)
    else:
        await confirm(browser, await preview(browser, clock.at, "admin"))
    assert await location(shortener) == VIDEO
    clock.advance(days=30)
    assert await location(shortener) == VIDEO
