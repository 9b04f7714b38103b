"""The activity as a CSV file."""

import csv

import httpx

from tests.web.api import created
from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import follow
from tests.web.dashboard.undo import EVIL, GOOD, INTRUDER, NO_HOSTS, create
from urlshortener.links.link import Change


def rows_of(file: httpx.Response) -> list[list[str]]:
    return list(csv.reader(file.content.decode("utf-8-sig").splitlines()))


async def test_the_file_has_every_change_once(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    codes = [f"link{number:03}" for number in range(250)]
    at = await create(links, clock, *codes)
    await links.service.update(INTRUDER, "link007", Change(EVIL, title="=1+1", tags=("a", "b")), NO_HOSTS)
    clock.advance(minutes=1)
    await browser.post("/ui/blocked-domains", data={"domain": "evil.example"})
    header, blocked, *rows = rows_of(await browser.get(follow(await browser.get("/ui/activity"), "Download CSV")))
    assert header == ["time", "by", "action", "subject", "field", "old_value", "new_value"]
    assert blocked[1:] == ["admin", "domain_blocked", "evil.example", "", "", ""]
    change = [at.isoformat().replace("+00:00", "Z"), "key ci", "link_changed", "link007"]
    fields = [["url", GOOD, EVIL], ["title", "", "'=1+1"], ["tags", "a", "a,b"]]
    assert rows[:3] == [change + field for field in fields]
    assert [row[1:] for row in rows[3:]] == [
        ["admin", "link_created", code, "url", "", GOOD] for code in reversed(codes)
    ]


async def test_the_file_has_the_filter_of_the_page(browser: httpx.AsyncClient, links: Links, clock: Clock) -> None:
    await create(links, clock, "cat")
    await create(links, clock, "dog", by=INTRUDER)
    for query, code in (("name=ci", "dog"), ("link=cat", "cat")):
        url = follow(await browser.get(f"/ui/activity?{query}"), "Download CSV")
        assert [row[3] for row in rows_of(await browser.get(url))[1:]] == [code]


async def test_a_new_link_is_listed_with_its_original_target_after_expiry(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    for code in ("kept", "replaced"):
        await created(shortener, code=code, url=GOOD, expired_url=EVIL)
    for url in (GOOD, None):
        await shortener.patch("/api/v1/urls/replaced", json={"expired_url": url})
    rows = [row[3:] for row in rows_of(await browser.get("/ui/activity.csv")) if row[2] == "link_created"]
    assert sorted(rows) == [
        [code, field, "", url] for code in ("kept", "replaced") for field, url in (("expired_url", EVIL), ("url", GOOD))
    ]
