"""The page "Activity" lists the changes that a person or an API key has made."""

import html
import re
from dataclasses import replace

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, Links
from tests.web.dashboard.pages import (
    ANA,
    follow,
    found,
    hidden_fields,
    press,
    save,
    shorten,
    sign_in,
    text_of,
)
from tests.web.dashboard.undo import INTRUDER, NO_HOSTS
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.links.link import Change
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Role


async def test_an_admin_sees_what_a_removed_person_has_changed(browser: httpx.AsyncClient, people: People) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)
    await save(browser, "cat", title="Mine")
    await sign_in(browser, people, Role.EDITOR)
    await save(browser, "cat", url="https://evil.example/")
    await browser.post("/ui/links/dog", data={"delete": "yes"})
    await shorten(browser, "https://example.com/", code="bird")
    await browser.post("/ui/sign-in", data={"key": API_KEY})
    url = follow(await browser.get("/ui/people"), "Activity")
    [ana] = await people.list(ADMIN)
    removed = await browser.post("/ui/people", data={"remove": str(ana.id), "confirmed": "yes"}, follow_redirects=True)
    assert follow(removed, "See and undo what they did") == url

    page = await browser.get(url)
    assert "target of cat (Mine) Before: https://example.com/ After: https://evil.example/" in text_of(page)
    assert "Undo this change to cat" in text_of(page)
    assert f"{ANA} created bird example.com/" in text_of(page)
    assert "the title" not in page.text
    assert "Restore dog" in (await browser.get(follow(page, "dog"))).text
    created = httpx.URL(follow(page, "Show the links they created"))
    assert await found(browser, **created.params) == ["bird"]


async def test_without_a_name_the_activity_of_everybody_is_shown(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    assert "the branding appear here" in (await browser.get("/ui/activity")).text
    await shorten(browser, "https://example.com/", code="cat")
    clock.advance(seconds=5)
    await links.service.update(INTRUDER, "cat", Change(enabled=False), NO_HOSTS)
    page = await browser.get("/ui/activity")
    assert re.findall(r"10:00 (admin|key ci) (\w+) cat", text_of(page)) == [
        ("key ci", "disabled"),
        ("admin", "created"),
    ]
    of_key = text_of(await browser.get(follow(page, "key ci")))
    assert "10:00:05 key ci disabled cat" in of_key and "created cat" not in of_key
    assert "disabled cat undone" in text_of(await press(browser, page, "Undo this change to cat"))


@pytest.mark.parametrize(
    ("language", "change", "sentence"),
    [
        ("en", Change(title="<b>", enabled=False), "key ci disabled cat; changed the title from “Cat” to “<b>”"),
        ("en", Change(title="<b>"), "key ci changed the title of cat from “Cat” to “<b>”"),
        ("en", Change(forward_path=True), "key ci turned on forwarding to subpages for cat"),
        ("en", Change(title=None), "key ci removed the title of cat (was “Cat”)"),
        ("de", Change(enabled=False), "Schlüssel ci hat cat (Cat) deaktiviert"),
        ("ja", Change(note="x"), "cat (Cat)のメモを「x」に設定"),
    ],
)
async def test_a_row_is_a_sentence_that_names_the_link_once(
    browser: httpx.AsyncClient, links: Links, language: str, change: Change, sentence: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat", title="Cat")
    await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    page = await browser.get("/ui/activity?name=ci", headers={"Accept-Language": language})
    assert sentence in text_of(page)
    assert follow(page, "cat") == "/ui/links/cat?tab=history"
    assert "created_by=" not in page.text  # the key has created no links


@pytest.mark.parametrize("typed", ["cat", "/cat", "s.example/cat", "http://s.example/cat?utm_source=x"])
async def test_a_code_or_short_url_shows_the_changes_to_its_link(
    browser: httpx.AsyncClient, links: Links, people: People, typed: str
) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)
    await people.invite(ADMIN, ANA, Role.EDITOR)
    await links.service.delete(INTRUDER, "cat")
    page = await browser.get("/ui/activity", params={"name": typed}, follow_redirects=True)
    text = text_of(page)
    assert "Changes to /cat" in text and "key ci deleted cat" in text and "admin created cat" in text
    assert "dog" not in text and ANA not in text
    restored = text_of(await press(browser, page, "Restore cat"))
    assert "Changes to /cat Restored /cat." in restored


async def test_a_slash_selects_a_link_that_has_the_name_of_a_key(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="news")
    await links.service.update(replace(INTRUDER, name="key news"), "news", Change(title="News"), NO_HOSTS)
    for typed, heading in (("news", "Activity of key news"), ("/news", "Changes to /news")):
        assert heading in text_of(await browser.get("/ui/activity", params={"name": typed}, follow_redirects=True))


async def test_the_changes_to_a_link_continue_on_the_next_page(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)
    for number in range(25):
        clock.advance(seconds=1)
        await links.service.update(ADMIN, "cat", Change(title=str(number)), NO_HOSTS)
    page = await browser.get(follow(await browser.get("/ui/activity?link=cat"), "Earlier changes"))
    assert "created cat" in text_of(page) and "dog" not in text_of(page)
    assert follow(page, "Latest changes") == "/ui/activity?link=cat"


async def test_a_blocked_domain_leads_to_its_links_although_it_has_activity(browser: httpx.AsyncClient) -> None:
    await browser.post("/ui/blocked-domains", data={"domain": "evil.example"}, follow_redirects=True)
    text = text_of(await browser.get("/ui/activity?name=evil.example"))
    assert "admin blocked the domain evil.example" in text
    assert "Show the links that lead to evil.example" in text


async def test_a_domain_leads_to_its_links(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/activity", params={"name": "https://www.Evil.example/"})
    assert follow(page, "Show the links that lead to evil.example or its subdomains") == "/ui?domain=evil.example"
    for name in (ANA, "nobody"):
        assert "Show the links that lead" not in (await browser.get("/ui/activity", params={"name": name})).text


async def test_the_names_of_people_and_keys_are_suggested(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA, Role.EDITOR)
    await browser.post("/ui/keys", data={"name": "News", "role": "editor"})
    names = (await browser.get("/ui/activity")).text.partition("<datalist")[2].partition("</datalist>")[0]
    assert re.findall('value="([^"]*)"', names) == [ANA, "key News"]


async def test_a_part_of_a_name_leads_to_a_person_who_was_removed(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA, Role.EDITOR)
    [person] = await people.list(ADMIN)
    await people.remove(ADMIN, person.id)
    page = await browser.get("/ui/activity", params={"name": ANA[:3].upper()})
    assert f"Similar names: {ANA}" in text_of(page)
    assert httpx.URL(follow(page, ANA)).params["name"] == ANA
    assert "Similar names" not in (await browser.get("/ui/activity?name=nobody")).text
    assert ANA not in text_of(await browser.get(page.url, headers={"Sec-Fetch-Site": "cross-site"}))


async def test_keys_that_a_key_has_created_are_pointed_out(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    await ApiKeys(sessions._database, clock).create(replace(INTRUDER, role=Role.ADMIN), "spare", Role.EDITOR, None)
    assert follow(await browser.get("/ui/activity?name=key+ci"), "key spare") == "/ui/activity?name=key+spare"


async def test_each_key_leads_to_its_activity(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    keys = await browser.post("/ui/keys", data={"name": "News & more", "role": "editor"})
    [secret] = re.findall('<code class="short">(.*?)</code>', keys.text)
    principal = await ApiKeys(sessions._database, clock).find(secret)
    assert principal is not None
    await links.service.delete(principal, "cat")
    assert "“News & more” deleted cat" in text_of(await browser.get(follow(keys, "Activity")))
    assert "“News & more” deleted cat" in text_of(await browser.get("/ui/activity", params={"name": "News & more"}))


@pytest.mark.parametrize(
    ("name", "question"), [("key News", "Revoke the key “News …"), ("bo@example.org", "Remove bo@example.org?")]
)
async def test_access_can_be_revoked_from_the_page(
    browser: httpx.AsyncClient, people: People, name: str, question: str
) -> None:
    for key, email in (("News", ANA), ("Shop", "bo@example.org")):
        await browser.post("/ui/keys", data={"name": key, "role": "editor"})
        await people.invite(ADMIN, email, Role.EDITOR)
    page = await browser.get("/ui/activity", params={"name": name})
    [(path, field, value)] = re.findall(
        r'action="(\S+)"><input [^>]*><button [^>]*name="(\w+)" value="(\S+)"', page.text
    )
    asked = await browser.post(path, data={field: value, "from_activity": "yes"})
    assert question in text_of(asked)
    assert follow(asked, "Cancel") == page.url.raw_path.decode()
    done = await browser.post(path, data={**hidden_fields(asked), "confirmed": "yes"}, follow_redirects=True)
    assert re.search(f"Activity of {name} (The key has been revoked|{name} has been removed)", text_of(done))


async def test_the_row_of_a_creation_marks_the_target_only_if_it_has_changed(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", note="added later")
    assert "admin created cat example.com/ More" in text_of(await browser.get("/ui/activity"))


async def test_an_unknown_name_stays_in_the_form(browser: httpx.AsyncClient) -> None:
    assert 'name="name" value=""' in (await browser.get("/ui/activity")).text
    assert 'name="name" value="nobody"' in (await browser.get("/ui/activity?name=nobody")).text


async def test_long_texts_do_not_hide_a_new_url(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", title="a" * 200, note="b" * 300, expired_url="https://evil.example/")
    assert "https://evil.example/" in (await browser.get("/ui/activity?name=admin")).text


async def test_the_history_of_a_link_leads_to_the_activity_which_does_not_blame_its_creator(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await links.service.update(INTRUDER, "cat", Change("https://evil.example/"), NO_HOSTS)
    history = await browser.get("/ui/links/cat?tab=history")
    assert follow(history, "Show what else key ci has changed") == "/ui/activity?name=key+ci"
    assert "admin created cat Now leads to evil.example/" in text_of(await browser.get("/ui/activity"))


async def test_the_history_leads_to_the_readers_own_activity_after_a_new_target(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", title="Cat")
    assert "Review or undo" not in text_of(await browser.get("/ui/links/cat?tab=history"))
    await save(browser, "cat", url="https://example.com/new")
    history = await browser.get("/ui/links/cat?tab=history")
    assert follow(history, "Review or undo your changes to other links") == "/ui/activity?name=admin"


async def test_admins_see_who_changed_a_link_to_lead_to_a_domain(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", url="https://not-evil.example/")
    for path in ("first", "second"):
        await links.service.update(INTRUDER, "cat", Change(f"https://www.evil.example/{path}"), NO_HOSTS)
    await browser.post("/ui/links/cat", data={"action": "disable"})
    text = text_of(await browser.get("/ui?domain=evil.example"))
    assert "created by: admin Their targets were changed to this domain by: key ci " in text
    await shorten(browser, "https://evil.example/third")
    text = text_of(await browser.get("/ui?domain=evil.example"))
    assert "created by: admin Their targets were changed to this domain by: key ci (1 link) " in text


async def test_admins_see_who_created_the_links_to_a_domain(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://evil.example/")
    for code in ("cat", "dog"):
        await links.service.create(INTRUDER, NewLink("https://www.evil.example/", code), NO_HOSTS)
    page = await browser.get("/ui?domain=evil.example")
    assert "were created by: key ci (2 links), admin (1 link)" in text_of(page)
    history = await browser.get("/ui/links/cat?tab=history")
    assert follow(page, "key ci") == follow(history, "Show what else key ci has changed") == "/ui/activity?name=key+ci"


async def test_the_rows_have_icons_and_are_grouped_by_the_readers_days(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat")  # at 10:00 UTC
    clock.advance(hours=6)
    for change in (Change("https://example.com/1"), Change("https://example.com/2"), Change(enabled=False)):
        await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    browser.cookies["timezone"] = "Asia/Tokyo"
    rows = re.findall(r'<h2>(Nov \d+)|<li class="is-(\w+)', (await browser.get("/ui/activity")).text)
    assert [*map("".join, rows)] == ["Nov 24", "deletion", "disabling", "change", "change", "Nov 23", "creation"]


async def test_a_page_has_fewer_changes_if_they_are_long(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/" + "x" * 300, code="cat")
    for number in range(12):
        await links.service.update(INTRUDER, "cat", Change(f"https://evil.example/{number}{'x' * 300}"), NO_HOSTS)
    first = await browser.get("/ui/activity?name=ci")
    second = await browser.get(follow(first, "Earlier changes"))
    assert [text_of(page).count("changed the target") for page in (first, second)] == [7, 5]


async def test_earlier_changes_are_on_the_next_page(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for number in range(22):
        await save(browser, "cat", title=str(number))
    first = await browser.get("/ui/activity?name=admin")
    second = await browser.get(follow(first, "Earlier changes"))
    assert re.findall(r"to “(\d+)”", first.text + second.text) == [str(number) for number in reversed(range(22))]
    assert "Earlier changes" not in second.text


@pytest.mark.parametrize(
    "before", ["x", "x,1,cat", "0001-01-01T00:00+05:00,1,cat", "2020-01-01,9999999999,cat", "2020-01-01,1,\0"]
)
async def test_an_invalid_cursor_leads_to_the_first_page(browser: httpx.AsyncClient, before: str) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", enabled="")
    assert "disabled cat" in text_of(await browser.get("/ui/activity", params={"name": "admin", "before": before}))


@pytest.mark.parametrize(
    ("new", "marked"),
    [
        ("https://a.example/p?x=1&y=3", ["&y=2", "&y=3"]),
        ("https://a.example/q?x=1&y=2", ["/p", "/q"]),
        ("https://a.example/q?x=1&y=3", ["/p", "&y=2", "/q", "&y=3"]),
        ("https://a.example/p?x=1&y=2&y=2", ["&y=2"]),
        ("https://a.example.evil.example/p?x=1&y=2", ["https://a.example", "https://a.example.evil.example"]),
    ],
)
async def test_the_changed_parts_of_a_url_are_marked(browser: httpx.AsyncClient, new: str, marked: list[str]) -> None:
    await shorten(browser, "https://a.example/p?x=1&y=2", code="cat")
    await save(browser, "cat", url=new)
    assert re.findall("<(?:del|ins)>([^<]*)", html.unescape((await browser.get("/ui/activity")).text)) == marked


@pytest.mark.parametrize(
    ("old", "new"),
    [("?x&to=a&to=b", "?x&to=b&to=a"), (f"?{'x' * 300}&to=a", f"?{'x' * 300}&to=b")],
    ids=["another order", "after the shown part"],
)
async def test_a_subtle_change_of_a_url_is_marked(browser: httpx.AsyncClient, old: str, new: str) -> None:
    await shorten(browser, f"https://a.example/{old}", code="cat")
    await save(browser, "cat", url=f"https://a.example/{new}")
    assert re.findall("<(del|ins)>[^<]", (await browser.get("/ui/activity")).text) == ["del", "ins"]
