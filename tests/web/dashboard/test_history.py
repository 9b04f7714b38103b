"""The history of a link, in the API and on its page."""

import html
import re
from dataclasses import replace
from datetime import timedelta
from itertools import pairwise

import httpx
import pytest

from tests.web.api import created
from tests.web.conftest import Clock, Links, access_event
from tests.web.dashboard.pages import follow, press, save, settings_form, shorten, sign_in, text_of
from urlshortener.accounts.people import People
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import NO_CHANGE, Change
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.selection import LinkFilter
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role

HISTORY = "/ui/links/cat?tab=history"
HOSTS = OwnHosts((), ())
ANA = Principal("ana@example.org", Role.EDITOR)


async def test_the_api_returns_who_changed_a_link_when_and_how(
    shortener: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await links.service.create(ANA, NewLink("https://example.com/", "cat"), HOSTS)
    clock.advance(minutes=1)
    change = {"url": "https://example.org/", "tags": ["pets"], "expires_at": "2030-01-01T00:00:00+01:00"}
    assert (await shortener.patch("/api/v1/urls/cat", json=change)).status_code == 200
    assert (await shortener.get("/api/v1/urls/cat/history")).json() == {
        "created_at": "2026-11-23T10:00:00.123456Z",
        "created_by": "ana@example.org",
        "items": [
            {
                "changed_at": "2026-11-23T10:01:00.123456Z",
                "changed_by": "admin",
                "fields": [
                    {"field": "original_url", "before": "https://example.com/", "after": "https://example.org/"},
                    {"field": "expires_at", "before": None, "after": "2029-12-31T23:00:00Z"},
                    {"field": "tags", "before": [], "after": ["pets"]},
                ],
            }
        ],
        "next_cursor": None,
    }


async def test_every_way_to_change_a_link_records_who_did_it(shortener: httpx.AsyncClient, links: Links) -> None:
    service = links.service
    new = [NewLink("https://example.com/", code, tags=["a"]) for code in ("cat", "dog")]
    await service.create_many(replace(ANA, name="creator"), new, HOSTS)
    await service.update(replace(ANA, name="update"), "cat", Change(title="Cat"), HOSTS)
    await service.change_many(replace(ANA, name="codes"), ["cat"], BulkChange(enabled=False), HOSTS)
    await service.change_many(replace(ANA, name="filter"), LinkFilter(tag="a"), BulkChange(enabled=True), HOSTS)
    await service.tags.rename(replace(ANA, name="rename"), "a", "b")
    await service.tags.delete(replace(ANA, name="untag"), "b")
    await service.delete(replace(ANA, name="delete"), "cat")
    await service.restore(replace(ANA, name="restore"), "cat", NO_CHANGE, HOSTS)
    history = (await shortener.get("/api/v1/urls/cat/history")).json()
    assert history["created_by"] == "creator"
    names = ["restore", "delete", "untag", "rename", "filter", "codes", "update"]
    assert [item["changed_by"] for item in history["items"]] == names


async def test_a_long_history_has_pages(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    for title in "abc":
        await shortener.patch("/api/v1/urls/cat", json={"title": title})
    path = "/api/v1/urls/cat/history?limit=2"
    first = (await shortener.get(path)).json()
    second = (await shortener.get(f"{path}&cursor={first['next_cursor']}")).json()
    titles = [[item["fields"][0]["after"] for item in page["items"]] for page in (first, second)]
    assert titles == [["c", "b"], ["a"]]
    assert second["next_cursor"] is None


async def test_a_deleted_link_has_a_history_until_it_is_purged(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="cat")
    await shortener.delete("/api/v1/urls/cat")
    (item,) = (await shortener.get("/api/v1/urls/cat/history")).json()["items"]
    assert item["fields"][0]["field"] == "deleted_at"
    await shortener.delete("/api/v1/urls/cat?purge=true")
    assert (await shortener.get("/api/v1/urls/cat/history")).status_code == 404
    assert (await shortener.get("/api/v1/urls/nobody/history")).status_code == 404


async def test_the_page_of_a_link_describes_its_changes(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    await links.service.create(ANA, NewLink("https://example.com/", "cat", tags=["pets"]), HOSTS)
    for change in (
        Change(target="https://example.org/<b>"),
        Change(title="Cat", enabled=False),
        Change(title=None, enabled=True),
        Change(expires_at=clock.at.replace(year=2030)),
        Change(tags=("cats", "pets"), note="never"),
        Change(forward_query="never", forward_path=True),
    ):
        clock.advance(minutes=1)
        await links.service.update(ANA, "cat", change, HOSTS)
    browser.cookies.set("timezone", "Europe/Berlin")
    page = await browser.get("/ui/links/cat?tab=history")
    assert "<b>" not in page.text
    assert text_of(page).rpartition("History ")[2].partition(" Keyboard shortcuts")[0] == (
        "Nov 23, 2026, 11:06 ana@example.org changed the forwarding of parameters "
        "from “Pass on if the target has none” to “Never pass on”; turned on forwarding to subpages "
        "Show what else ana@example.org has changed Undo "
        "Nov 23, 2026, 11:05 ana@example.org set the note to “never”; changed the tags from “pets” to “cats, pets” "
        "Undo "
        "Nov 23, 2026, 11:04 ana@example.org set the expiry date to Nov 23, 2030, 11:00 Undo "
        "Nov 23, 2026, 11:03 ana@example.org enabled the link; removed the title (was “Cat”) Undo "
        "Nov 23, 2026, 11:02 ana@example.org disabled the link; set the title to “Cat” undone "
        "Nov 23, 2026, 11:01 ana@example.org changed the target "
        "Before: https://example.com/ After: https://example.org/%3Cb%3E Restore the old target… "
        "Nov 23, 2026, 11:00 ana@example.org created the link"
    )


@pytest.mark.parametrize(
    ("period", "mark"),
    [
        ("today", ""),
        ("7d", "Target changed: Wed, Nov 25; Thu, Nov 26 Export"),
        ("from=2026-11-23&to=2026-11-25", "Target changed: Wed, Nov 25 Export"),
    ],
)
async def test_the_graph_marks_days_on_which_the_target_changed(
    browser: httpx.AsyncClient, links: Links, stats: SqliteAnalytics, clock: Clock, period: str, mark: str
) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    await stats.record([access_event("cat", 1, clock.at)])
    clock.advance(days=1)
    await links.service.update(ADMIN, "cat", Change(title="Cat"), HOSTS)
    for number in range(2):
        clock.advance(days=1)
        await links.service.update(ADMIN, "cat", Change(target=f"https://example.com/{number}"), HOSTS)
    clock.advance(days=1)
    page = await browser.get(f"/ui/links/cat?{period if '=' in period else f'period={period}'}")
    assert page.text.count('class="change" d="M') == bool(mark)
    assert mark in text_of(page)
    assert ("Target changed" in text_of(page)) == bool(mark)


async def test_the_page_shows_ten_changes_at_a_time(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    for number in range(12):
        await links.service.update(ADMIN, "cat", Change(title=str(number)), HOSTS)
    latest = await browser.get("/ui/links/cat?tab=history&changes=nonsense")
    (url,) = re.findall('href="([^"]*)">Earlier changes', latest.text)
    earlier = await browser.get(html.unescape(url))
    assert re.findall(r"to “(\d+)”", latest.text) == [str(number) for number in range(11, 1, -1)]
    assert re.findall(r"to “(\d+)”", earlier.text) == ["1", "0"]
    assert "Earlier changes" not in earlier.text


async def test_long_changes_are_spread_over_more_pages(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    for number in range(10):
        url = f"https://example.com/{number}/{'a' * 300}"
        await links.service.update(ADMIN, "cat", Change(url, expired_url=url, note=url, title=str(number)), HOSTS)
    pages = [await browser.get(HISTORY)]
    while "Earlier changes" in pages[-1].text:
        pages.append(await browser.get(follow(pages[-1], "Earlier changes")))
    assert [re.findall(r"to “(\d)”", page.text) for page in pages] == [[*"98"], [*"76"], [*"54"], [*"32"], [*"10"]]


@pytest.mark.parametrize("path", ["/ui/links/cat?tab=history", "/ui/activity?name=admin"])
async def test_html_in_a_change_is_escaped(browser: httpx.AsyncClient, links: Links, path: str) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    await links.service.update(ADMIN, "cat", Change(note="<u> http://a/<u>"), HOSTS)
    page = await browser.get(path)
    assert "<u>" not in page.text
    assert "<u> http://a/<u>" in text_of(page)


async def test_an_editor_undoes_a_change_and_keeps_later_ones(
    browser: httpx.AsyncClient, links: Links, people: People
) -> None:
    await links.service.create(ANA, NewLink("https://example.com/", "cat", title="Cat"), HOSTS)
    await links.service.update(ADMIN, "cat", Change(title="Dog", note="First"), HOSTS)
    await sign_in(browser, people, Role.EDITOR)
    page = await browser.get(HISTORY)
    assert "has been undone" not in (await browser.get(f"{HISTORY}&undone=2")).text
    result = await press(browser, page, "Undo")
    assert "The change has been undone." in text_of(result)
    assert result.text.count(">undone<") == 1

    await links.service.update(ADMIN, "cat", Change(tags=("pets",)), HOSTS)
    assert "The change has been undone." in text_of(await press(browser, page, "Undo"))
    link = await links.service.get(ADMIN, "cat")
    assert (link.title, link.note, link.tags) == ("Cat", None, ("pets",))


async def test_a_viewer_cannot_undo_a_change(browser: httpx.AsyncClient, links: Links, people: People) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    await links.service.update(ADMIN, "cat", Change(title="Cat"), HOSTS)
    page = await browser.get(HISTORY)
    await sign_in(browser, people, Role.VIEWER)
    assert "Undo" not in text_of(await browser.get(HISTORY))
    assert (await press(browser, page, "Undo")).status_code == 403


async def test_an_outdated_page_does_not_undo_a_later_change(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    await links.service.update(ADMIN, "cat", Change(title="Cat"), HOSTS)
    page = await browser.get(HISTORY)
    link = await links.service.update(ANA, "cat", Change(title="Dog"), HOSTS)
    assert "The link has changed since you loaded this page." in text_of(await press(browser, page, "Undo"))
    assert "“Cat” changed again" in text_of(await browser.get(HISTORY))
    assert (await browser.post(HISTORY, data={"undo": "99"})).status_code == 422
    assert await links.service.get(ADMIN, "cat") == link


async def test_a_change_that_was_partly_overwritten_is_only_undone_after_a_review(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await links.service.create(ADMIN, NewLink("https://first.example/", "cat"), HOSTS)
    await links.service.update(ANA, "cat", Change("https://second.example/", title="Cat"), HOSTS)
    link = await links.service.update(ADMIN, "cat", Change("https://third.example/"), HOSTS)
    assert (await browser.post(HISTORY, data={"undo": "2"})).status_code == 422
    assert await links.service.get(ADMIN, "cat") == link
    assert "&restore=2&undo=1" in follow(await browser.get(HISTORY), "Review and undo…")
    form = await settings_form(browser, "cat", restore="2", undo="1")
    assert (form["url"], form["title"]) == ("https://third.example/", "")


@pytest.mark.parametrize("names", [("offer",), ("offer", "deal"), ("offer", "sale")])
async def test_an_added_tag_can_be_undone_after_it_was_renamed(
    browser: httpx.AsyncClient, links: Links, names: tuple[str, ...]
) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat", tags=["pets"]), HOSTS)
    await links.service.update(ANA, "cat", Change(tags=("pets", "sale")), HOSTS)
    for old, new in pairwise(("sale", *names)):
        await links.service.tags.rename(ADMIN, old, new)
    await links.service.create(ADMIN, NewLink("https://example.com/", "dog", tags=["sale"]), HOSTS)
    assert 'name="undo" value="2"' in (await browser.get(HISTORY)).text
    result = await browser.post(HISTORY, data={"undo": "2"}, follow_redirects=True)
    assert "The change has been undone." in text_of(result)
    assert (await links.service.get(ADMIN, "cat")).tags == ("pets",)


@pytest.mark.parametrize(
    "renames",
    [[("sale", "pets")], [("pets", "sale")], [("sale", "all"), ("pets", "all")], [("pets", "all"), ("sale", "all")]],
)
async def test_undo_keeps_an_earlier_tag_that_was_merged_with_the_added_one(
    browser: httpx.AsyncClient, links: Links, renames: list[tuple[str, str]]
) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat", tags=["pets"]), HOSTS)
    await links.service.update(ANA, "cat", Change(tags=("pets", "sale")), HOSTS)
    for old, new in renames:
        await links.service.tags.rename(ADMIN, old, new)
    assert (await browser.post(HISTORY, data={"undo": "2"})).is_redirect
    assert (await links.service.get(ADMIN, "cat")).tags == (renames[-1][1],)


async def test_an_added_tag_can_be_undone_after_its_merge_was_undone(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat", tags=["pets"]), HOSTS)
    await links.service.update(ANA, "cat", Change(tags=("pets", "sale")), HOSTS)
    await links.service.tags.rename(ADMIN, "sale", "pets")
    for version, tags in (("3", ("pets", "sale")), ("2", ("pets",))):
        await browser.post(HISTORY, data={"undo": version})
        assert (await links.service.get(ADMIN, "cat")).tags == tags


async def test_a_tag_that_replaced_an_added_tag_on_one_link_is_kept(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    await links.service.update(ANA, "cat", Change(tags=("sale",)), HOSTS)
    await links.service.update(ADMIN, "cat", Change(tags=("pets",)), HOSTS)
    await browser.post(HISTORY, data={"undo": "2"})
    assert (await links.service.get(ADMIN, "cat")).tags == ("pets",)


async def test_restoring_a_link_cannot_be_undone_in_its_history(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat"), HOSTS)
    await links.service.delete(ADMIN, "cat")
    await links.service.restore(ADMIN, "cat", NO_CHANGE, HOSTS)
    assert not re.search("Undo|undone|changed again", text_of(await browser.get(f"{HISTORY}&undone=3")))
    assert (await browser.post(HISTORY, data={"undo": "3"})).status_code == 422


@pytest.mark.parametrize("creator", [ANA, ADMIN])
async def test_an_old_url_is_only_restored_after_a_review(
    browser: httpx.AsyncClient, links: Links, creator: Principal
) -> None:
    await links.service.create(creator, NewLink("https://first.example/", "cat"), HOSTS)
    link = await links.service.update(ANA, "cat", Change("https://second.example/", title="Cat"), HOSTS)
    await browser.post(HISTORY, data={"undo": "2"})
    assert await links.service.get(ADMIN, "cat") == link
    assert follow(await browser.get(HISTORY), "Review and undo…").endswith("&tab=settings&restore=2&undo=1#url")
    form = await settings_form(browser, "cat", restore="2", undo="1")
    assert (form["url"], form["title"]) == ("https://first.example/", "")
    settings = await browser.get("/ui/links/cat?tab=settings&restore=2&undo=1")
    assert "<ul><li>Target URL</li><li>Title</li></ul>" in settings.text


async def test_an_expiry_date_that_has_passed_is_filled_into_the_settings(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    end = clock.at + timedelta(hours=1)
    await links.service.create(ADMIN, NewLink("https://example.com/", "cat", expires_at=end), HOSTS)
    await links.service.update(ADMIN, "cat", Change(expires_at=None), HOSTS)
    clock.advance(hours=2)
    settings = text_of(await browser.get(follow(await browser.get(HISTORY), "Review and undo…")))
    assert "Save them to undo the change. Valid until Target URL" in settings
    assert "This expiry date has passed." in settings


@pytest.mark.parametrize("url", ["http://localhost:3000/", "http://[2001:db8::1]/", "http://192.0.2.1/"])
async def test_an_old_target_without_a_domain_can_be_restored(browser: httpx.AsyncClient, url: str) -> None:
    await shorten(browser, url, code="cat")
    await save(browser, "cat", url="https://example.com/")
    assert "Restore the old target" in (await browser.get("/ui/links/cat?tab=history")).text
