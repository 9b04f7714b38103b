"""How the history, "Activity", the list and the settings show a scheduled change of target."""

import re
from datetime import UTC, datetime
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import change, follow, found, hidden_fields, save, settings_form, shorten, text_of
from tests.web.dashboard.undo import INTRUDER
from urlshortener.links.history import LinkChange
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.principal import ADMIN, Principal
from urlshortener.web.dashboard.labels import author_name
from urlshortener.web.dashboard.links import target_form
from urlshortener.web.dashboard.render import undo_url
from urlshortener.web.dashboard.scheduled_changes import new_schedule, with_schedule

TICKETS, VIDEO, PHOTOS = (f"https://example.com/{name}" for name in ("tickets", "video", "photos"))
MARCH, APRIL = datetime(2027, 3, 1, tzinfo=UTC), datetime(2027, 4, 1, tzinfo=UTC)
TOMORROW = datetime(2026, 11, 24, tzinfo=UTC)
SCHEDULED = {"expires_at": MARCH, "expired_url": VIDEO}
DETAILS = f"Target from Mar 1, 2027, 00:00: {VIDEO}"
HISTORY = "/ui/links/fair?tab=history"


@pytest.fixture(autouse=True)
async def fair(browser: httpx.AsyncClient) -> None:
    await shorten(browser, TICKETS, code="fair")


async def update(links: Links, *steps: dict[str, Any], code: str = "fair", by: Principal = ADMIN) -> None:
    for values in filter(None, steps):
        await links.service.update(by, code, Change(**values), OwnHosts((), ()))


async def latest_change(browser: httpx.AsyncClient) -> str:
    page = await browser.get(HISTORY)
    html = page.text.partition('<div id="change-')[2].partition(">")[2].partition("</div>")[0]
    return text_of(httpx.Response(200, text=html)).removeprefix(f"{author_name(ADMIN.name)} ")


@pytest.mark.parametrize(
    ("before", "values", "expected"),
    [
        ({}, SCHEDULED, f"scheduled a change of target for the link {DETAILS}"),
        ({"expires_at": MARCH}, {"expired_url": VIDEO}, f"scheduled a change of target for the link {DETAILS}"),
        (
            {"expires_at": APRIL},
            SCHEDULED,
            f"removed the expiry date (was Mar 31, 2027); scheduled a change of target for the link {DETAILS}",
        ),
        (
            SCHEDULED,
            {"expires_at": APRIL},
            "changed the time of the scheduled change from Mar 1, 2027, 00:00 to Apr 1, 2027, 00:00",
        ),
        (
            SCHEDULED,
            {"expires_at": None, "expired_url": None},
            f"cancelled the scheduled change for the link {DETAILS}",
        ),
        (
            SCHEDULED,
            {"expired_url": None},
            f"cancelled the scheduled change for the link {DETAILS} set the expiry date to Feb 28, 2027",
        ),
        ({}, {"expires_at": MARCH}, "set the expiry date to Feb 28, 2027"),
        ({}, {"expired_url": VIDEO}, f"set the target after expiry to {VIDEO}"),
    ],
)
async def test_the_history_names_the_day_on_which_the_target_changes(
    browser: httpx.AsyncClient, links: Links, before: dict[str, Any], values: dict[str, Any], expected: str
) -> None:
    await update(links, before, values)
    assert await latest_change(browser) == expected


@pytest.mark.parametrize("values", [{}, {"expires_at": APRIL}, {"expires_at": None}])
async def test_the_history_shows_both_urls_if_a_scheduled_target_is_replaced(
    browser: httpx.AsyncClient, links: Links, values: dict[str, Any]
) -> None:
    await update(links, SCHEDULED, {"expired_url": PHOTOS, **values})
    text = await latest_change(browser)
    assert "/video" in text and "/photos" in text


@pytest.mark.parametrize("path", [HISTORY, "/ui/activity"])
async def test_later_changes_do_not_alter_the_description_of_earlier_ones(
    browser: httpx.AsyncClient, links: Links, path: str
) -> None:
    await update(links, {"expires_at": MARCH}, {"expired_url": VIDEO}, {"expires_at": APRIL}, {"expired_url": None})
    text = text_of(await browser.get(path))
    assert "to Feb 28, 2027" in text and DETAILS in text and "from Mar 1, 2027, 00:00 to Apr 1, 2027, 00:00" in text


async def test_extending_a_link_after_its_expiry_is_not_described_as_a_scheduled_change(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await update(links, {"expires_at": TOMORROW, "expired_url": VIDEO})
    clock.advance(days=2)
    await update(links, {"expires_at": MARCH})
    assert await latest_change(browser) == "changed the expiry date from Nov 23, 2026 to Feb 28, 2027"


@pytest.fixture
async def switched(links: Links, clock: Clock) -> None:
    """The link has led to VIDEO since yesterday."""
    await update(links, {"expires_at": TOMORROW, "expired_url": VIDEO})
    clock.advance(days=2)


@pytest.mark.usefixtures("switched")
async def test_the_list_shows_the_target_that_has_taken_effect(browser: httpx.AsyncClient) -> None:
    text = text_of(await browser.get("/ui"))
    assert "target changed on Nov 24, 2026" in text and "example.com/video" in text and "tickets" not in text
    results = text_of(await browser.get("/ui?q=tick"))
    assert "example.com/tickets" in results and f"Now leads to {VIDEO}" in results
    preview = await change(browser, action="set_target", code="fair", new_target=PHOTOS)
    assert f"Visitors still get the target after expiry: {VIDEO}" in text_of(preview)


@pytest.mark.usefixtures("switched")
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"url": PHOTOS}, PHOTOS),
        ({"url": PHOTOS, "expired_url": ""}, PHOTOS),
        ({"url": PHOTOS, "replaces_expired_url": ""}, VIDEO),
        ({"title": "Fair"}, VIDEO),
        ({"utm_source": "poster"}, VIDEO),
        ({"url": PHOTOS, "expired_url": f"{VIDEO}/2"}, f"{VIDEO}/2"),
    ],
)
async def test_a_new_target_in_the_settings_replaces_one_that_has_taken_effect(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, changes: dict[str, str], expected: str
) -> None:
    assert (await save(browser, "fair", **changes)).status_code == 303
    assert (await shortener.get("/fair")).headers["Location"].partition("?")[0] == expected


@pytest.mark.usefixtures("switched")
@pytest.mark.parametrize("newer", [SCHEDULED, {"expired_url": f"{VIDEO}/2"}])
async def test_outdated_settings_do_not_remove_a_newer_target_after_expiry(
    browser: httpx.AsyncClient, links: Links, newer: dict[str, Any]
) -> None:
    form = await settings_form(browser, "fair")
    await update(links, newer)
    await browser.post("/ui/links/fair", data=form | {"url": PHOTOS})
    link = await links.service.get(ADMIN, "fair")
    assert (link.target, link.expired_url) == (PHOTOS, newer["expired_url"]) and link.expires_at


@pytest.mark.usefixtures("switched")
async def test_restoring_an_old_target_warns_that_another_one_is_in_use(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await update(links, {"target": PHOTOS})
    assert f"have been sent to {VIDEO} instead" in text_of(await browser.get("/ui/links/fair?tab=settings&restore=3"))
    assert not (await settings_form(browser, "fair", restore="3")).get("replaces_expired_url")


@pytest.mark.parametrize("path", [HISTORY, "/ui/activity"])
@pytest.mark.parametrize(("days", "is_undone"), [(0, True), (2, False)])
async def test_a_change_counts_as_undone_only_if_it_was_removed_before_its_time(
    browser: httpx.AsyncClient, links: Links, clock: Clock, path: str, days: int, is_undone: bool
) -> None:
    await update(links, {"expires_at": TOMORROW}, {"expired_url": VIDEO})
    clock.advance(days=days)
    await update(links, {"target": PHOTOS, "expires_at": None, "expired_url": None})
    assert ('class="state undone"' in (await browser.get(path)).text) == is_undone


@pytest.mark.usefixtures("switched")
async def test_the_history_compares_a_new_target_with_the_one_that_was_in_use(browser: httpx.AsyncClient) -> None:
    await save(browser, "fair", url=PHOTOS)
    assert await latest_change(browser) == f"changed the target Before: {VIDEO} After: {PHOTOS}"


@pytest.mark.usefixtures("switched")
@pytest.mark.parametrize("changes", [{"remove_dates": "on"}, {"expires_at": ""}])
async def test_a_new_target_also_removes_the_one_in_use_if_the_date_is_cleared(
    browser: httpx.AsyncClient, links: Links, changes: dict[str, str]
) -> None:
    await save(browser, "fair", url=PHOTOS, **changes)
    link = await links.service.get(ADMIN, "fair")
    assert (link.target, link.expires_at, link.expired_url) == (PHOTOS, None, None)


@pytest.mark.usefixtures("switched")
async def test_a_restored_target_with_utm_parameters_can_replace_the_one_in_use(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, links: Links
) -> None:
    await update(links, {"target": f"{PHOTOS}?utm_source=poster", "expired_url": f"{VIDEO}?utm_source=poster"})
    checked = {"replaces_expired_url": (await settings_form(browser, "fair"))["replaces_expired_url"]}
    await browser.post("/ui/links/fair", data=await settings_form(browser, "fair", restore="3") | checked)
    assert (await shortener.get("/fair")).headers["Location"] == TICKETS


@pytest.mark.usefixtures("switched")
@pytest.mark.parametrize("query", [{}, {"undo": "1"}])
async def test_undoing_a_new_target_restores_the_one_that_was_in_use(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, query: dict[str, str]
) -> None:
    saved = await browser.get((await save(browser, "fair", url=PHOTOS)).headers["Location"])
    assert "restore=3" in follow(saved, "Undo the target change…") and "video" in follow(
        saved, "Search for the old target"
    )
    await browser.post("/ui/links/fair", data=await settings_form(browser, "fair", restore="3", **query))
    assert (await shortener.get("/fair")).headers["Location"] == VIDEO
    assert f"After: {PHOTOS} undone" in text_of(await browser.get(HISTORY))


@pytest.mark.usefixtures("switched")
async def test_activity_restores_a_target_that_was_in_use_only_after_a_review(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await update(links, {"target": PHOTOS, "expires_at": None, "expired_url": None}, by=INTRUDER)
    await browser.post("/ui/activity", data={"undo": "fair", "version": "3"})
    link = await links.service.get(ADMIN, "fair")
    assert (link.target, link.expired_url) == (PHOTOS, None)
    assert "restore=3" in follow(await browser.get("/ui/activity"), f"Review and restore {VIDEO}")


@pytest.mark.usefixtures("switched")
async def test_a_reverted_target_is_not_suggested_as_the_previous_one(browser: httpx.AsyncClient, links: Links) -> None:
    await update(links, {"target": PHOTOS, "expires_at": None, "expired_url": None}, by=INTRUDER)
    await update(links, {"target": TICKETS})
    assert PHOTOS not in (await change(browser, action="set_target", code="fair")).text


@pytest.mark.parametrize(
    ("of_second", "typed", "expected"),
    [
        ({}, TICKETS, ("2027-03-01", VIDEO)),  # "Change target" is filled in with this URL
        ({}, PHOTOS, ("2027-03-01", PHOTOS)),
        ({"expires_at": APRIL}, TICKETS, ("", "")),
        ({"expired_url": PHOTOS}, PHOTOS, ("", PHOTOS)),
    ],
)
async def test_the_form_for_many_links_is_filled_in_with_the_change_that_they_share(
    browser: httpx.AsyncClient, links: Links, of_second: dict[str, Any], typed: str, expected: tuple[str, str]
) -> None:
    await shorten(browser, f"{TICKETS}?utm_source=mail", code="mail")
    await update(links, SCHEDULED)
    await update(links, {"expires_at": MARCH, "expired_url": f"{VIDEO}?utm_source=mail"}, of_second, code="mail")
    text = text_of(await change(browser, action="set_target", code=["fair", "mail"]))
    assert ("Edit the scheduled change…" in text) == (not of_second) and DETAILS in text
    page = await change(browser, action="schedule", code=["fair", "mail"], new_target=typed)
    assert tuple(re.findall(r'name="(?:switch_at|expired_url)"[^>]* value="([^"]*)"', page.text)) == expected
    assert DETAILS in text_of(page)


async def test_a_partial_url_is_not_replaced_with_the_scheduled_one(browser: httpx.AsyncClient, links: Links) -> None:
    await update(links, SCHEDULED)
    page = await change(browser, action="schedule", code="fair", new_target="new.example", only_host="on")
    assert re.findall(r'name="expired_url"[^>]* value="([^"]*)"', page.text) == [""]


@pytest.mark.usefixtures("switched")
@pytest.mark.parametrize("has_results", [False, True])
@pytest.mark.parametrize("text", ["video", "example.com/video"])
async def test_a_search_leads_to_the_links_with_such_a_scheduled_target(
    browser: httpx.AsyncClient, links: Links, text: str, has_results: bool
) -> None:
    for code in ("later", "other"):
        await shorten(browser, TICKETS, code=code)
    await update(links, SCHEDULED, code="later")
    await update(links, {**SCHEDULED, "expired_url": PHOTOS}, code="other")
    if has_results:
        await shorten(browser, VIDEO, code="direct")
    url = follow(await browser.get("/ui", params={"q": text}), "Search scheduled targets")
    question = await change(browser, url.replace("/ui", "/ui/change", 1), action="disable", all="yes")
    assert f"Search: {text} State: With a scheduled target" in text_of(question)
    await change(browser, url.replace("/ui", "/ui/change", 1), **hidden_fields(question))
    assert {*await found(browser, state="disabled")} == {"fair", "later"}
    assert {*await found(browser, state="scheduled_target")} == {"fair", "later", "other"}


async def test_removing_a_scheduled_change_is_confirmed(browser: httpx.AsyncClient, links: Links) -> None:
    await update(links, SCHEDULED)
    form = hidden_fields(await browser.get("/ui/schedule/fair")) | {"remove": "yes"}
    page = await browser.get((await browser.post("/ui/schedule/fair", data=form)).headers["Location"])
    assert "The scheduled change has been removed." in text_of(page)


@pytest.mark.parametrize("path", [HISTORY, "/ui/activity"])
@pytest.mark.parametrize("removed", [["expires_at", "expired_url"], ["expired_url", "expires_at"], ["expired_url"]])
async def test_a_change_that_took_effect_does_not_count_as_undone_if_it_is_removed_in_steps(
    browser: httpx.AsyncClient, links: Links, clock: Clock, path: str, removed: list[str]
) -> None:
    await update(links, {"expires_at": TOMORROW}, {"expired_url": VIDEO})
    clock.advance(days=2)
    await update(links, *({name: None} for name in removed))
    page = (await browser.get(path)).text
    assert 'class="state outdated"' in page and 'class="state undone"' not in page


@pytest.mark.parametrize("path", [HISTORY, "/ui/activity"])
async def test_a_removed_expiry_date_still_counts_as_undone_after_a_later_scheduled_change(
    browser: httpx.AsyncClient, links: Links, clock: Clock, path: str
) -> None:
    await update(links, {"expires_at": MARCH}, {"expires_at": None}, {"expires_at": TOMORROW, "expired_url": VIDEO})
    clock.advance(days=2)
    await save(browser, "fair", url=PHOTOS)
    assert "Feb 28, 2027 undone" in text_of(await browser.get(path))


async def test_the_preview_of_an_undo_names_the_scheduled_change(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    clock.advance(minutes=5)
    await update(links, SCHEDULED)
    page = await browser.get(undo_url(ADMIN.name, clock.at.isoformat(), ""))
    assert DETAILS in text_of(page) and "Feb 28" not in text_of(page)


async def test_the_preview_of_an_undo_does_not_invent_a_change_of_the_date(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await update(links, SCHEDULED)
    clock.advance(minutes=5)
    await update(links, {"expired_url": None})
    page = await browser.get(undo_url(ADMIN.name, clock.at.isoformat(), ""))
    assert "changed the target after expiry" in text_of(page) and "the expiry date" not in text_of(page)


async def test_blocking_a_domain_names_the_links_that_only_lead_there_later(
    browser: httpx.AsyncClient, links: Links
) -> None:
    later = {"expires_at": MARCH, "expired_url": "https://www.evil.example/"}
    await shorten(browser, "https://evil.example/", code="already")
    await update(links, later)
    await update(links, later, code="already")
    page = await browser.get("/ui/blocked-domains?domain=evil.example")
    assert follow(page, "/fair") == "/ui/schedule/fair" and "/already" not in text_of(page)


@pytest.mark.parametrize("has_expired", [False, True])
async def test_the_form_for_many_links_warns_only_if_one_of_them_has_expired(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch, has_expired: bool
) -> None:
    monkeypatch.setattr(target_form, "_INSPECTED_LINKS", 1)
    await update(links, {"expires_at": TOMORROW if has_expired else MARCH})
    clock.advance(days=2)
    await shorten(browser, TICKETS, code="newer")
    page = await change(browser, "/ui/change?q=tickets", action="schedule", all="yes")
    assert ("will redirect again" in text_of(page)) == has_expired


@pytest.mark.parametrize(
    ("last", "expected"),
    [
        (SCHEDULED, DETAILS),
        ({**SCHEDULED, "expired_url": f"{VIDEO}?utm_source=mail"}, f"{DETAILS} (with different UTM parameters)"),
        ({**SCHEDULED, "expired_url": f"{VIDEO}?next=evil.example"}, None),
        ({**SCHEDULED, "expires_at": APRIL}, None),
    ],
)
async def test_activity_combines_scheduled_changes_only_if_one_row_can_describe_them(
    browser: httpx.AsyncClient, links: Links, clock: Clock, last: dict[str, Any], expected: str | None
) -> None:
    for code in ("ant", "bee", "cat"):
        await shorten(browser, TICKETS, code=code)
    clock.advance(minutes=1)
    for code in ("ant", "bee", "cat"):
        await update(links, SCHEDULED, code=code)
    await update(links, last)
    text = text_of(await browser.get("/ui/activity"))
    if expected:
        assert f"scheduled a change of target for 4 links {expected} /" in text
        assert "Undo only these changes" not in text  # that undo handles only one field
    else:
        assert text.count("scheduled a change of target for") == 4


@pytest.mark.parametrize(
    ("ends", "urls"),
    [
        ((APRIL, MARCH), (VIDEO, VIDEO)),  # takes effect at once
        ((MARCH, APRIL), (VIDEO, PHOTOS)),  # the link leads to its first target again
        ((APRIL, None), (VIDEO, PHOTOS)),
    ],
)
def test_a_change_with_other_effects_is_described_by_its_stored_fields(
    ends: tuple[datetime, datetime | None], urls: tuple[str, str]
) -> None:
    old_end, new_end = (end and end.isoformat() for end in ends)
    edit = LinkChange(2, MARCH, "ana", {"expires_at": (old_end, new_end), "expired_url": urls})
    assert with_schedule(edit, None, None) == edit.fields
    assert new_schedule(edit) is None
