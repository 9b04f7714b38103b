"""The target after expiry: its UTM parameters, and how the pages show it."""

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import SettingsFields, change, hidden_fields, save, settings_form, shorten, text_of
from tests.web.dashboard.undo import NO_HOSTS
from urlshortener.links.link import Change
from urlshortener.principal import ADMIN

EVENT, VIDEO = "https://example.com/event", "https://example.com/video"
END = "2026-11-24"


async def expired_url(links: Links, code: str = "flyer") -> str | None:
    return (await links.service.get(ADMIN, code)).expired_url


@pytest.fixture
async def flyer(browser: httpx.AsyncClient) -> None:
    fields = {"utm_source": "flyer", "expires_at": END, "expired_url": VIDEO, "keeps_utm": "on"}
    await shorten(browser, EVENT, code="flyer", **fields)


@pytest.mark.usefixtures("flyer")
async def test_an_expired_link_keeps_its_campaign_and_says_where_it_leads(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, clock: Clock
) -> None:
    assert f"Target from Nov 25, 2026, 00:00: {VIDEO}?utm_source=flyer" in text_of(await browser.get("/ui"))
    assert "leads to example.com/event" in text_of(await browser.get("/ui/links/flyer"))
    clock.advance(days=2)
    assert (await shortener.get("/flyer")).headers["Location"] == f"{VIDEO}?utm_source=flyer"
    text = text_of(await browser.get("/ui/links/flyer"))
    assert "led to example.com/event" in text and f"Now leads to {VIDEO}?utm_source=flyer" in text


async def test_the_forms_offer_to_keep_the_campaign(browser: httpx.AsyncClient) -> None:
    await shorten(browser, f"{EVENT}?utm_source=flyer", code="flyer")
    assert (await browser.get("/ui")).text.count('name="keeps_utm" type="checkbox" checked') == 1
    assert (await settings_form(browser, "flyer"))["keeps_utm"] == "on"


@pytest.mark.usefixtures("flyer")
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"title": "Flyer"}, f"{VIDEO}?utm_source=flyer"),
        ({"url": "example.com/other"}, f"{VIDEO}?utm_source=flyer"),
        ({"utm_source": "poster"}, f"{VIDEO}?utm_source=poster"),
        ({"utm_source": ""}, VIDEO),
        ({"expired_url": "example.com/b?id=1#top"}, "https://example.com/b?id=1&utm_source=flyer#top"),
        ({"expired_url": f"{VIDEO}?utm_source=own"}, f"{VIDEO}?utm_source=own"),
        ({"expired_url": f"{VIDEO}?utm_term=own"}, f"{VIDEO}?utm_term=own&utm_source=flyer"),
        ({"expired_url": ""}, None),
        ({"keeps_utm": ""}, VIDEO),
        ({"keeps_utm": "", "utm_source": "poster"}, VIDEO),
    ],
)
async def test_the_settings_apply_the_campaign_to_both_targets(
    browser: httpx.AsyncClient, links: Links, changes: dict[str, str], expected: str | None
) -> None:
    assert (await settings_form(browser, "flyer"))["expired_url"] == VIDEO
    assert (await save(browser, "flyer", **changes)).status_code == 303
    assert await expired_url(links) == expected


async def test_a_target_without_the_campaign_gets_it_only_on_request(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, EVENT, code="flyer", utm_source="flyer", expires_at=END, expired_url=VIDEO)
    await save(browser, "flyer", utm_source="poster")
    assert await expired_url(links) == VIDEO
    await save(browser, "flyer", keeps_utm="on")
    assert await expired_url(links) == f"{VIDEO}?utm_source=poster"


@pytest.mark.usefixtures("flyer")
async def test_an_outdated_form_keeps_a_newer_target_after_expiry(browser: httpx.AsyncClient, links: Links) -> None:
    form = await settings_form(browser, "flyer")
    await links.service.update(ADMIN, "flyer", Change(expired_url="https://example.com/newer"), NO_HOSTS)
    await browser.post("/ui/links/flyer", data=form | {"utm_source": "poster"})
    assert await expired_url(links) == "https://example.com/newer"


@pytest.mark.usefixtures("flyer")
async def test_an_undo_in_the_history_restores_both_targets_exactly(browser: httpx.AsyncClient, links: Links) -> None:
    await save(browser, "flyer", utm_source="poster", expired_url="example.com/other")
    await browser.post("/ui/links/flyer", data=await settings_form(browser, "flyer", restore="2", undo="1"))
    link = await links.service.get(ADMIN, "flyer")
    assert (link.target, link.expired_url) == (f"{EVENT}?utm_source=flyer", f"{VIDEO}?utm_source=flyer")


@pytest.mark.usefixtures("flyer")
async def test_a_similar_link_gets_its_own_source_after_expiry(browser: httpx.AsyncClient, links: Links) -> None:
    form = (await browser.get("/ui?like=flyer")).text.partition('class="card shorten"')[2].partition("</form>")[0]
    fields = SettingsFields(f'action="/ui/links/">{form}').fields
    await browser.post("/ui", data=fields | {"code": "poster", "utm_source": "poster"})
    assert await expired_url(links, "poster") == f"{VIDEO}?utm_source=poster"


@pytest.mark.parametrize("is_all", [False, True])
async def test_each_of_many_links_keeps_its_campaign(browser: httpx.AsyncClient, links: Links, *, is_all: bool) -> None:
    codes = ["flyer", "mail"]
    for code in codes:
        await shorten(browser, f"{EVENT}?id=1", code=code, utm_source=code, tags="event")
    fields = {"action": "set_expiry", "end": END, "zone": "UTC", "expired_url": VIDEO}
    if is_all:
        question = await change(browser, "/ui/change?tag=event", all="yes", **fields)
        assert "Each link’s UTM parameters are added to that URL." in question.text
        await change(browser, "/ui/change?tag=event", **hidden_fields(question))
    else:
        await change(browser, "/ui/change", code=codes, **fields)
    for code in codes:
        assert await expired_url(links, code) == f"{VIDEO}?utm_source={code}"


async def test_a_first_campaign_does_not_change_the_target_after_expiry(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, EVENT, code="flyer", expires_at=END, expired_url=VIDEO)
    await save(browser, "flyer", utm_source="poster")
    assert await expired_url(links) == VIDEO
