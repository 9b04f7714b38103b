"""The page "Activity" combines new targets only if this hides no URL, and admins can undo their own."""

from collections.abc import Sequence

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import text_of
from tests.web.dashboard.undo import COLLEAGUE, EVIL, INTRUDER, NO_HOSTS, forms_of, live_links, send
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import Change
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal

CODES = [f"link{number}" for number in range(5)]
NEW = "https://shop.example/sale"


async def create_campaign(links: Links, clock: Clock, codes: Sequence[str] = CODES) -> None:
    """Create links whose targets differ in their paths, parameters and fragments."""
    new = [NewLink(f"https://old.example/{code}?id={code}&utm_source={code}#{code}", code) for code in codes]
    await links.service.create_many(ADMIN, new, NO_HOSTS)
    clock.advance(minutes=1)


async def change_targets(links: Links, clock: Clock, by: Principal = ADMIN) -> None:
    await links.service.change_many(by, CODES, BulkChange(NEW), NO_HOSTS)
    clock.advance(minutes=1)


@pytest.mark.parametrize(
    ("change", "row"),
    [
        (BulkChange(NEW), f"changed the target of 60 links After: {NEW}"),
        (BulkChange(f"{NEW}?a=1#top"), f"changed the target of 60 links After: {NEW}?a=1#top"),
        (BulkChange(NEW, keep_parameters=True), f"changed the target of 60 links After: {NEW}"),
        (
            BulkChange("https://shop.example/", only_host=True),
            "changed the host in the targets of 60 links After: https://shop.example",
        ),
    ],
)
async def test_a_change_of_many_targets_is_one_row_that_can_be_undone(
    browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange, row: str
) -> None:
    codes = [f"link{number:02}" for number in range(60)]
    await create_campaign(links, clock, codes)
    before = await live_links(links, *codes)
    await links.service.change_many(ADMIN, codes, change, NO_HOSTS)
    clock.advance(minutes=1)
    page = await browser.get("/ui/activity")
    assert f"admin {row} /link59 Before: old.example/link59?id=link59" in text_of(page)
    [form] = forms_of(page)
    for message in ("Undid the changes to 60 links.", "No links were changed."):
        assert message in text_of(await send(browser, form))
        assert await live_links(links, *codes) == before


@pytest.mark.parametrize("other", [EVIL, f"{NEW}/evil", f"{NEW}?next=evil", f"{NEW}#evil"])
async def test_a_different_target_is_not_hidden_among_equal_ones(
    browser: httpx.AsyncClient, links: Links, clock: Clock, other: str
) -> None:
    await create_campaign(links, clock)
    for code in CODES:
        await links.service.update(INTRUDER, code, Change(other if code == "link1" else NEW), NO_HOSTS)
    assert "evil" in text_of(await browser.get("/ui/activity?name=ci"))


async def test_a_new_path_is_not_hidden_in_a_change_of_hosts(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_campaign(links, clock)
    for code, link in (await live_links(links, *CODES)).items():
        target = link.target.replace("old.example", "shop.example").replace("/link1", "/evil")
        await links.service.update(INTRUDER, code, Change(target), NO_HOSTS)
    assert "evil" in text_of(await browser.get("/ui/activity?name=ci"))


async def test_the_targets_that_somebody_else_has_set_are_undone_only_after_a_preview(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_campaign(links, clock)
    await change_targets(links, clock, INTRUDER)
    page = await browser.get("/ui/activity?name=ci")
    assert "key ci changed the target of 5 links" in text_of(page)
    assert "Undo these and all their later actions" in text_of(page) and not forms_of(page)


async def test_links_that_were_changed_again_or_deleted_are_skipped(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_campaign(links, clock)
    await change_targets(links, clock)
    [form] = forms_of(await browser.get("/ui/activity"))
    await links.service.update(COLLEAGUE, "link1", Change("https://later.example/"), NO_HOSTS)
    await links.service.update(COLLEAGUE, "link2", Change(title="Kept"), NO_HOSTS)
    await links.service.change_many(COLLEAGUE, ["link3"], BulkChange(delete=True), NO_HOSTS)
    assert "Undid the changes to 3 links. Skipped: 2 links." in text_of(await send(browser, form))
    after = await live_links(links, *CODES)
    assert after["link1"].target == "https://later.example/" and "link3" not in after
    assert after["link2"].title == "Kept" and after["link2"].target.startswith("https://old.example/link2")


async def test_a_target_on_a_blocked_domain_is_not_restored(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_campaign(links, clock)
    await change_targets(links, clock)
    links.blocked_domains.in_file = frozenset({"old.example"})
    [form] = forms_of(await browser.get("/ui/activity"))
    assert "Skipped: 5 links. old.example is blocked." in text_of(await send(browser, form))
