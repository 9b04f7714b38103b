"""The page "Activity" combines new targets only if this hides no URL, and such a row can be undone."""

import re
from collections.abc import Sequence

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import text_of
from tests.web.dashboard.undo import COLLEAGUE, EVIL, INTRUDER, NO_HOSTS, confirm, forms_of, live_links, preview, send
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


@pytest.mark.parametrize("author", [ADMIN, COLLEAGUE])
@pytest.mark.parametrize(
    ("change", "after"),
    [
        (BulkChange(NEW), f"{NEW} (links also kept their own parameters)"),
        (BulkChange(f"{NEW}?utm_source=a#top"), f"{NEW}?utm_source=a#top"),
        (BulkChange(NEW, keep_parameters=True), f"{NEW} (links also kept their own parameters)"),
        (BulkChange("https://shop.example/", only_host=True), "various pages on https://shop.example"),
    ],
)
async def test_a_change_of_many_targets_is_one_row_that_can_be_undone(
    *, browser: httpx.AsyncClient, links: Links, clock: Clock, change: BulkChange, after: str, author: Principal
) -> None:
    codes = [f"link{number:02}" for number in range(60)]
    await create_campaign(links, clock, codes)
    before = await live_links(links, *codes)
    await links.service.change_many(author, codes, change, NO_HOSTS)
    clock.advance(minutes=1)
    page = await browser.get("/ui/activity")
    assert f"of 60 links Before: various pages on https://old.example After: {after} /link59" in text_of(page)
    [form] = forms_of(page)
    for message in ("Undid the changes to 60 links.", "No links were changed."):
        assert message in text_of(await send(browser, form))
        assert await live_links(links, *codes) == before
    page = await browser.get("/ui/activity")
    assert "admin (undo) restored the earlier targets of 60 links" in text_of(page) and forms_of(page) == [form]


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


async def test_the_end_of_a_long_url_is_not_hidden(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    await create_campaign(links, clock)
    for page in ("good", "evil"):
        await links.service.change_many(INTRUDER, CODES, BulkChange(f"{NEW}/{'a' * 200}/{page}"), NO_HOSTS)
        clock.advance(minutes=1)
    assert "evil" in text_of(await browser.get("/ui/activity?name=ci"))


async def test_a_parameter_that_all_links_kept_is_shown(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    await links.service.create_many(ADMIN, [NewLink("https://old.example/?v=42", code) for code in CODES], NO_HOSTS)
    clock.advance(minutes=1)
    await links.service.change_many(ADMIN, CODES, BulkChange(f"{NEW}?v=42"), NO_HOSTS)
    assert f"After: {NEW}?v=42 /link4" in text_of(await browser.get("/ui/activity"))


async def test_only_targets_on_the_shown_hosts_are_restored(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    codes = [f"link{number}" for number in range(7)]
    await links.service.create_many(ADMIN, [NewLink(f"https://{code}.example/", code) for code in codes], NO_HOSTS)
    clock.advance(minutes=1)
    await links.service.change_many(ADMIN, codes, BulkChange(NEW), NO_HOSTS)
    clock.advance(minutes=1)
    page = await browser.get("/ui/activity?name=admin")
    [before] = re.findall("Before: (.*?) After:", text_of(page))
    assert "Links whose earlier host is not listed above are skipped." in text_of(page)
    assert "Undid the changes to 5 links. Skipped: 2 links." in text_of(await send(browser, forms_of(page)[0]))
    for code, link in (await live_links(links, *codes)).items():
        assert link.target == (f"https://{code}.example/" if code in before else NEW)


@pytest.mark.parametrize("author", [INTRUDER, ADMIN])
@pytest.mark.parametrize(("earlier_author", "target"), [(INTRUDER, NEW), (ADMIN, "https://old.example/earlier")])
async def test_a_target_from_an_earlier_change_is_restored_only_if_the_admin_has_set_it(
    *, browser: httpx.AsyncClient, links: Links, clock: Clock, author: Principal, earlier_author: Principal, target: str
) -> None:
    await create_campaign(links, clock)
    await links.service.update(earlier_author, "link1", Change("https://old.example/earlier"), NO_HOSTS)
    clock.advance(minutes=1)
    await change_targets(links, clock, author)
    await send(browser, forms_of(await browser.get("/ui/activity"))[0])
    assert (await links.service.get(ADMIN, "link1")).target == target


async def test_a_row_is_labelled_undo_until_all_its_links_are_undone(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_campaign(links, clock)
    before = await links.service.get_many(ADMIN, CODES)
    await change_targets(links, clock)
    for code in CODES[-3:]:  # the examples of the row
        await links.service.update(ADMIN, code, Change(before[code].target), NO_HOSTS)
        clock.advance(minutes=1)
    page = await browser.get("/ui/activity")
    assert "/link4 undone /link3 undone /link2 undone Show each one Undo The links get" in text_of(page)
    [form] = forms_of(page)
    assert "undone Show each one More The links get" in text_of(await send(browser, form))


async def test_a_long_shared_target_is_shown_as_its_host(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    url = "https://old.example/" + "x" * 200
    await links.service.create_many(ADMIN, [NewLink(url, code) for code in CODES], NO_HOSTS)
    clock.advance(minutes=1)
    await change_targets(links, clock)
    assert "Before: https://old.example/… After:" in text_of(await browser.get("/ui/activity"))


async def test_the_same_mistake_can_be_undone_twice(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    await create_campaign(links, clock)
    for _ in range(2):
        await change_targets(links, clock, COLLEAGUE)
        result = text_of(await send(browser, forms_of(await browser.get("/ui/activity"))[0]))
        assert "Undid the changes to 5 links." in result
        assert f"Before: {NEW}… After: various pages on https://old.example" in result
        clock.advance(minutes=1)


async def test_the_undo_after_misuse_also_covers_restored_targets(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create_campaign(links, clock)
    before, since = await live_links(links, *CODES), clock()
    await change_targets(links, clock, INTRUDER)
    await send(browser, forms_of(await browser.get("/ui/activity"))[0])
    clock.advance(minutes=1)
    await links.service.update(INTRUDER, "link1", Change(EVIL), NO_HOSTS)
    clock.advance(minutes=1)
    await confirm(browser, await preview(browser, since))
    assert await live_links(links, *CODES) == before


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
