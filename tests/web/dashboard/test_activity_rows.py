"""The page "Activity" combines similar entries, so that a bulk change does not hide everything before it."""

import html
import re
from random import Random

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import follow, text_of
from tests.web.dashboard.undo import EVIL, GOOD, INTRUDER, NO_HOSTS, confirm, create
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import Change
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN
from urlshortener.web.dashboard.activity import rows as activity_rows

CODES = [f"link{number:03}" for number in range(120)]


async def test_a_bulk_change_is_one_row_and_does_not_hide_an_earlier_change(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES)
    await links.service.update(INTRUDER, "link007", Change(EVIL), NO_HOSTS)
    clock.advance(minutes=1)
    await links.service.change_many(INTRUDER, CODES, BulkChange(enabled=False), NO_HOSTS)
    page = await browser.get("/ui/activity")
    text = text_of(page)
    assert "key ci disabled 120 links /link119 /link118 /link117 Show each one" in text
    assert (
        f"After: {EVIL}" in text and "admin created 120 links /link119 currently disabled Target: example.com/" in text
    )
    assert "Earlier changes" not in text

    undo = re.findall(r'href="([^"]*)">Undo these', page.text)[0]
    assert "Undid the changes to 120 links." in text_of(await confirm(browser, await browser.get(html.unescape(undo))))
    assert (await links.service.get(ADMIN, "link007")).target == EVIL
    assert "disabled 120 links /link119 undone" in text_of(await browser.get("/ui/activity?name=ci"))


async def test_a_row_does_not_attribute_a_later_target_to_the_creator(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES[:4])
    await links.service.update(INTRUDER, "link003", Change(EVIL), NO_HOSTS)
    await links.service.update(INTRUDER, "link002", Change(title="Same target"), NO_HOSTS)
    text = text_of(await browser.get("/ui/activity?name=admin"))
    assert "/link003 Now leads to evil.example/ /link002 → example.com/" in text


async def test_a_target_after_expiry_is_shown_for_new_links(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create_many(INTRUDER, [NewLink(GOOD, expired_url=EVIL)] * 4, NO_HOSTS)
    for query, count in (("", 3), ("?each=1", 4)):
        assert text_of(await browser.get(f"/ui/activity{query}")).count(f"Target after expiry: {EVIL}") == count


async def test_a_later_target_after_expiry_is_not_attributed_to_the_creation(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES[:4])
    await links.service.update(INTRUDER, "link003", Change(expired_url=EVIL), NO_HOSTS)
    for query in ("", "&each=1"):
        assert f"Current target after expiry: {EVIL}" in text_of(await browser.get(f"/ui/activity?name=admin{query}"))


async def test_an_entry_is_not_combined_with_much_later_ones(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, "prize")
    clock.advance(minutes=10)
    await create(links, clock, *CODES[:4])
    text = text_of(await browser.get("/ui/activity?name=admin"))
    assert "admin created 4 links" in text and "admin created prize" in text


async def test_the_links_of_a_row_can_be_shown_one_by_one(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES[:30])
    await links.service.update(INTRUDER, "link007", Change(EVIL), NO_HOSTS)
    first = await browser.get(follow(await browser.get("/ui/activity"), "Show each one"))
    second = await browser.get(follow(first, "Earlier changes"))
    assert re.findall(r"admin created (link\d+)", text_of(first) + text_of(second)) == CODES[:30][::-1]
    assert "changed the target" not in first.text


@pytest.mark.parametrize("field", ["target", "expired_url"])
async def test_targets_after_expiry_and_changes_of_several_fields_are_not_combined(
    browser: httpx.AsyncClient, links: Links, clock: Clock, field: str
) -> None:
    await create(links, clock, *CODES[:5])
    for code in CODES[:5]:
        change = Change(EVIL, enabled=False) if field == "target" else Change(expired_url=EVIL)
        await links.service.update(INTRUDER, code, change, NO_HOSTS)
    assert text_of(await browser.get("/ui/activity?name=ci")).count(EVIL) == 5


async def test_a_row_that_continues_on_the_next_page_says_so(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(activity_rows, "_MAX_ENTRIES", 60)
    await create(links, clock, *CODES)
    first = await browser.get("/ui/activity")
    second = await browser.get(follow(first, "Earlier changes"))
    assert "created at least 60 links" in text_of(first)
    assert "admin created 60 links" in text_of(second) and "Earlier changes" not in second.text


@pytest.mark.parametrize("seed", range(3))
async def test_the_pages_together_have_every_entry_once(
    browser: httpx.AsyncClient, links: Links, clock: Clock, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    monkeypatch.setattr(activity_rows, "_MAX_ENTRIES", 70)
    await create(links, clock, *CODES[:40])
    dice, sizes = Random(seed), [40]
    for number in range(40):
        sizes.append(dice.choice([1, 2, 3, 4, 25, 40]))
        change = BulkChange(add_tags=(str(number),), remove_tags=(str(number - 1),))
        await links.service.change_many([ADMIN, INTRUDER][number % 2], CODES[: sizes[-1]], change, NO_HOSTS)
        clock.advance(hours=dice.choice([1, 9]))
    pages = [await browser.get("/ui/activity")]
    while "Earlier changes" in pages[-1].text:
        pages.append(await browser.get(follow(pages[-1], "Earlier changes")))
    row = r"(?:created|the tags of|” to) (?:link\d+|(?:at least )?(\d+) links)"
    counts = re.findall(row, " ".join(map(text_of, pages)))
    assert sum(int(count or 1) for count in counts) == sum(sizes)


async def test_adding_a_tag_to_many_links_is_not_undone_by_renaming_it(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await create(links, clock, *CODES[:5])
    await links.service.change_many(INTRUDER, CODES[:5], BulkChange(add_tags=("spam",)), NO_HOSTS)
    await links.service.tags.rename(ADMIN, "spam", "review")
    assert "5 links /link004 /link003" in text_of(await browser.get("/ui/activity?name=ci"))
    await links.service.tags.delete(ADMIN, "review")
    assert "5 links /link004 undone" in text_of(await browser.get("/ui/activity?name=ci"))
