"""How the history, "Activity", the list and the settings show a scheduled change of target."""

from datetime import UTC, datetime
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import change, hidden_fields, shorten, text_of
from urlshortener.links.history import LinkChange
from urlshortener.links.link import Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.labels import author_name
from urlshortener.web.dashboard.scheduled_changes import new_schedule, with_schedule

TICKETS, VIDEO, PHOTOS = (f"https://example.com/{name}" for name in ("tickets", "video", "photos"))
MARCH, APRIL = datetime(2027, 3, 1, tzinfo=UTC), datetime(2027, 4, 1, tzinfo=UTC)
SCHEDULED = {"expires_at": MARCH, "expired_url": VIDEO}
DETAILS = f"Target from Mar 1, 2027, 00:00: {VIDEO}"
HISTORY, SETTINGS = "/ui/links/fair?tab=history", "/ui/links/fair?tab=settings"


@pytest.fixture(autouse=True)
async def fair(browser: httpx.AsyncClient) -> None:
    await shorten(browser, TICKETS, code="fair")


async def update(links: Links, *steps: dict[str, Any], code: str = "fair") -> None:
    for values in filter(None, steps):
        await links.service.update(ADMIN, code, Change(**values), OwnHosts((), ()))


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
    await update(links, {"expires_at": datetime(2026, 11, 24, tzinfo=UTC), "expired_url": VIDEO})
    clock.advance(days=2)
    await update(links, {"expires_at": MARCH})
    assert await latest_change(browser) == "changed the expiry date from Nov 23, 2026 to Feb 28, 2027"


async def test_a_change_that_has_taken_effect_is_shown_and_can_be_made_the_target(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await update(links, {"expires_at": datetime(2026, 11, 24, tzinfo=UTC), "expired_url": VIDEO})
    assert "Keep the current target permanently" not in text_of(await browser.get(SETTINGS))
    clock.advance(days=2)
    row = text_of(await browser.get("/ui"))
    assert "target changed on Nov 24, 2026" in row and f"Now leads to {VIDEO}" in row
    preview = await change(browser, action="set_target", code="fair", new_target=PHOTOS)
    assert f"Visitors still get the target after expiry: {VIDEO}" in text_of(preview)

    settings = await browser.get(SETTINGS)
    assert "Keep the current target permanently" in text_of(settings)
    fields = {"shown_state": hidden_fields(settings)["shown_state"], "remove": "yes"}
    saved = await browser.post("/ui/schedule/fair", data=fields, follow_redirects=True)
    assert "Saved." in text_of(saved)
    link = await links.service.get(ADMIN, "fair")
    assert (link.target, link.expires_at, link.expired_url) == (VIDEO, None, None)
    assert (await shortener.get("/fair")).headers["Location"] == VIDEO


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
