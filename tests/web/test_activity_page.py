"""The page "Activity" lists the changes that a person or an API key has made."""

import html
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, Links
from tests.web.pages import (
    ANA,
    SettingsFields,
    follow,
    found,
    hidden_fields,
    press,
    save,
    settings_form,
    shorten,
    sign_in,
    text_of,
)
from tests.web.undo import INTRUDER, NO_HOSTS
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.links.link import Change
from urlshortener.links.tags import MAX_TAGS
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Role
from urlshortener.web.dashboard import activity

GOOD_END = "https://good.example/end"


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
    assert follow(removed, "Activity") == url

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


async def test_a_message_says_whether_a_change_was_undone(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await links.service.update(INTRUDER, "cat", Change(title="Spam"), NO_HOSTS)
    page = await browser.get("/ui/activity?name=ci")
    for _ in range(2):  # the second time, it is already undone
        assert "Undid the change to /cat." in text_of(await press(browser, page, "Undo this change to cat"))
    await links.service.update(INTRUDER, "cat", Change(note="Spam"), NO_HOSTS)
    page = await browser.get("/ui/activity?name=ci")
    await links.service.update(ADMIN, "cat", Change(note="Mine"), NO_HOSTS)
    assert "Could not undo the change to /cat." in text_of(await press(browser, page, "Undo this change to cat"))


async def test_a_message_says_that_a_url_was_not_restored(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for number in "12":
        change = Change(title=number, expired_url=f"https://evil.example/{number}")
        await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    page = await browser.post("/ui/activity?name=ci", data={"undo": "cat", "version": "3"}, follow_redirects=True)
    assert "Undid only a part of the change to /cat." in text_of(page)


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("/ui/activity?done=disable&code=cat", "Disabled /cat."),
        ("/ui/activity?name=admin&revoked", "has been removed"),
        ("/ui/people?removed=anything", "has been removed"),
        ("/ui/keys?revoked=key+ci", "has been revoked"),
        ("/ui/activity/undo?name=key+ci&since=2026-01-01&undone=12", "Undid the changes"),
    ],
)
async def test_a_link_from_another_site_shows_no_confirmation(
    browser: httpx.AsyncClient, url: str, message: str
) -> None:
    for site, is_shown in (("same-origin", True), ("cross-site", False), ("none", False)):
        assert (message in text_of(await browser.get(url, headers={"Sec-Fetch-Site": site}))) is is_shown


async def test_the_settings_lead_back_to_the_changes_of_a_link(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for number in "12":
        await links.service.update(INTRUDER, "cat", Change(target=f"https://evil.example/{number}"), NO_HOSTS)
    page = await browser.get("/ui/activity?link=cat")
    settings = await browser.get(follow(page, "Review and restore https://evil.example/1"))
    [back] = re.findall(r'href="([^"]+)"[^>]*>Back to Activity', settings.text)
    assert (await browser.get(back, follow_redirects=True)).url == page.url


async def test_the_names_of_people_and_keys_are_suggested(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA, Role.EDITOR)
    await browser.post("/ui/keys", data={"name": "News", "role": "editor"})
    names = (await browser.get("/ui/activity")).text.partition("<datalist")[2].partition("</datalist>")[0]
    assert re.findall('value="([^"]*)"', names) == [ANA, "key News"]


async def test_deleted_and_disabled_links_can_be_brought_back(browser: httpx.AsyncClient) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)
    await browser.post("/ui/links/cat", data={"action": "disable"})
    await browser.post("/ui/links/dog", data={"delete": "yes"})
    page = await browser.get("/ui/activity?name=admin")
    await press(browser, page, "Restore dog")
    text = text_of(await press(browser, page, "Undo this change to cat"))
    assert "deleted dog undone" in text and "disabled cat undone" in text
    assert sorted(await found(browser, state="active")) == ["cat", "dog"]


async def test_undoing_a_change_restores_its_fields_unless_they_were_changed_again(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    await shorten(browser, "https://example.com/", code="cat", title="Cat", tags="pets", expires_at="2030-01-01")
    before = await links.service.get(ADMIN, "cat")
    change = Change("https://evil.example/", None, title="Won", note="Ha", tags=("a", "b"), starts_at=clock.at)
    await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    await save(browser, "cat", title="Corrected")
    page = await browser.get("/ui/activity?name=ci")
    for _ in range(2):  # the second time, nothing is left to undo
        assert "The link was changed again later." in text_of(await press(browser, page, "Undo this change to cat"))
        after = await links.service.get(ADMIN, "cat")
        assert after == replace(before, title="Corrected", version=4, updated_at=after.updated_at)


@pytest.mark.parametrize("field", ["target", "expired_url"])
async def test_undo_never_restores_a_url_that_the_same_name_has_set(
    browser: httpx.AsyncClient, links: Links, field: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for principal, url in (
        (ADMIN, "https://example.com/good"),
        *((INTRUDER, f"https://evil.example/{n}") for n in "12"),
    ):
        values: dict[str, Any] = {field: url, "title": url}
        await links.service.update(principal, "cat", Change(**values), NO_HOSTS)
    for version, url in (("4", "https://evil.example/2"), ("3", "https://example.com/good")):
        page = await browser.post(
            "/ui/activity?name=ci", data={"undo": "cat", "version": version}, follow_redirects=True
        )
        assert getattr(await links.service.get(ADMIN, "cat"), field) == url
    assert (await links.service.get(ADMIN, "cat")).title == "https://example.com/good"
    assert page.text.count(">undone<") == 1


async def test_undo_keeps_tags_that_were_added_later(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    await links.service.update(INTRUDER, "cat", Change(tags=("spam",)), NO_HOSTS)
    await save(browser, "cat", tags="spam, new")
    await press(browser, await browser.get("/ui/activity?name=ci"), "Undo this change to cat")
    assert (await links.service.get(ADMIN, "cat")).tags == ("new", "pets")


async def test_undo_removes_an_added_tag_that_was_renamed(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    await links.service.update(INTRUDER, "cat", Change(tags=("pets", "spam")), NO_HOSTS)
    await links.service.rename_tag(ADMIN, "spam", "review")
    await press(browser, await browser.get("/ui/activity?name=ci"), "Undo this change to cat")
    assert (await links.service.get(ADMIN, "cat")).tags == ("pets",)


@pytest.mark.parametrize("field", ["starts_at", "expires_at"])
async def test_a_date_that_cannot_be_restored_does_not_prevent_the_rest(
    browser: httpx.AsyncClient, links: Links, clock: Clock, field: str
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    dates: dict[str, Any] = {field: clock.at + timedelta(hours=1 if field == "expires_at" else 9)}
    await links.service.update(ADMIN, "cat", Change(**dates), NO_HOSTS)
    clock.advance(hours=2)
    await links.service.update(INTRUDER, "cat", Change("https://evil.example/", None, starts_at=None), NO_HOSTS)
    if field == "starts_at":
        await links.service.update(ADMIN, "cat", Change(expires_at=clock.at + timedelta(hours=1)), NO_HOSTS)
    page = await press(browser, await browser.get("/ui/activity?name=ci"), "Undo this change to cat")
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/"
    assert "Part of this change must be undone manually." in page.text and ">undone<" not in page.text


async def test_a_deleted_link_can_be_restored_with_its_earlier_target(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for number in range(2):
        await links.service.update(INTRUDER, "cat", Change(f"https://evil.example/{number}"), NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    page = await browser.get("/ui/activity?name=ci")
    assert "key ci also changed where this link leads." in text_of(page)
    await press(browser, page, "Restore with the earlier target https://example.com/")
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.version) == ("https://example.com/", 5), "the link is restored and changed in one step"


async def test_a_hijacked_link_that_an_admin_has_deleted_can_be_restored_with_its_earlier_target(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await links.service.update(INTRUDER, "cat", Change(target="https://evil.example/"), NO_HOSTS)
    await links.service.delete(ADMIN, "cat")
    await press(browser, await browser.get("/ui/activity?name=ci"), "Restore with the earlier target [^<]*")
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/"


async def test_a_link_that_a_key_has_created_can_be_disabled(browser: httpx.AsyncClient, links: Links) -> None:
    await links.service.create(INTRUDER, NewLink("https://evil.example/", "cat"), NO_HOSTS)
    page = await press(browser, await browser.get("/ui/activity?name=ci"), "Disable cat")
    assert "created cat evil.example/ now disabled" in text_of(page) and "Disable cat" not in page.text
    assert await found(browser, state="disabled") == ["cat"]


async def test_keys_that_a_key_has_created_are_pointed_out(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    await ApiKeys(sessions._database, clock).create(replace(INTRUDER, role=Role.ADMIN), "spare", Role.EDITOR, None)
    assert follow(await browser.get("/ui/activity?name=key+ci"), "key spare") == "/ui/activity?name=key+spare"


async def test_restoring_can_remove_an_intruders_expired_url(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await links.service.update(INTRUDER, "cat", Change(expired_url="https://evil.example/"), NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    page = await browser.get("/ui/activity?name=ci")
    assert "Target after expiry: https://evil.example/" in text_of(page)
    await press(browser, page, "Restore and undo that change")
    assert (await links.service.get(ADMIN, "cat")).expired_url is None


@pytest.mark.parametrize("titles", ["before", "after"])
async def test_there_is_a_warning_if_many_changes_hide_the_earlier_target(
    browser: httpx.AsyncClient, links: Links, monkeypatch: pytest.MonkeyPatch, titles: str
) -> None:
    monkeypatch.setattr(activity, "_SEARCHED_CHANGES", 3)
    await shorten(browser, "https://example.com/", code="cat")
    changes = [
        *(Change(title=title) for title in "abc"),
        Change("https://evil.example/", expired_url="https://a.example/"),
    ]
    for change in changes if titles == "before" else reversed(changes):
        await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    page = text_of(await browser.get("/ui/activity?name=ci"))
    assert "key ci may have changed where this link leads." in page and "Restore and undo" not in page


async def test_a_link_is_not_restored_if_it_has_changed_since_the_page_was_shown(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await links.service.delete(INTRUDER, "cat")
    page = await browser.get("/ui/activity?name=ci")
    assert "Target: https://example.com/" in text_of(page) and "This key no longer works." in page.text
    assert "Only changes are recorded." in page.text
    await links.service.restore(INTRUDER, "cat", Change(target="https://evil.example/"), NO_HOSTS)
    await links.service.delete(INTRUDER, "cat")
    assert "The link has changed since you loaded" in (await press(browser, page, "Restore cat")).text
    assert await found(browser) == []


async def test_undo_keeps_a_target_that_somebody_else_has_set_in_between(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for principal, host in ((INTRUDER, "evil"), (ADMIN, "corrected"), (INTRUDER, "evil")):
        await links.service.update(principal, "cat", Change(f"https://{host}.example/"), NO_HOSTS)
    await press(browser, await browser.get("/ui/activity?name=ci"), "Undo this change to cat")  # the only button
    assert (await links.service.get(ADMIN, "cat")).target == "https://corrected.example/"


async def test_too_many_tags_do_not_prevent_restoring_the_target(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat", tags="pets")
    await links.service.update(INTRUDER, "cat", Change("https://evil.example/", tags=()), NO_HOSTS)
    await links.service.update(ADMIN, "cat", Change(tags=tuple(map(str, range(MAX_TAGS)))), NO_HOSTS)
    page = await press(browser, await browser.get("/ui/activity?name=ci"), "Undo this change to cat")
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/"
    assert "must be undone manually" in page.text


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


async def test_an_old_target_is_put_into_the_settings_but_not_saved(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", url="https://evil.example/")
    await save(browser, "cat", title="Cat")
    url = follow(
        await browser.get("/ui/activity?name=admin"), "Review and restore https://example.com/"
    )  # admin also created the link
    form = await settings_form(browser, "cat", **httpx.URL(url).params)
    assert (await links.service.get(ADMIN, "cat")).target == "https://evil.example/"
    for version in ("0", "3", "99", "x"):
        assert (await settings_form(browser, "cat", restore=version))["url"] == "https://evil.example/"
    await browser.post("/ui/links/cat", data=form)
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/"
    repaired = text_of(await browser.get("/ui/activity?name=admin"))
    assert "After: https://evil.example/ Now leads to https://example.com/ undone" in repaired
    assert repaired.count("Review and restore") == 1


@pytest.mark.parametrize("name", ["admin", ""])
async def test_restoring_a_target_leads_back_to_the_activity(browser: httpx.AsyncClient, name: str) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", url="https://evil.example/")
    url = follow(await browser.get(f"/ui/activity?name={name}"), "Review and restore https://example.com/")
    [action] = re.findall(r'class="settings".*? action="(\S+)"', (await browser.get(url)).text)
    form = await settings_form(browser, "cat", **httpx.URL(url).params)
    saved = await browser.post(html.unescape(action), data=form, follow_redirects=True)
    assert "Saved." in text_of(saved)
    on_escape = re.findall(r'href="(\S+)"[^>]*"Escape">Back to (\w+)', saved.text)
    assert on_escape == [(f"/ui/activity?name={name}", "Activity")]


async def test_a_change_of_the_target_and_other_fields_is_undone_in_one_form(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat", title="Cat", tags="pets")
    await save(browser, "cat", url="https://wrong.example/", title="Wrong", tags="wrong", enabled="")
    await save(browser, "cat", note="added later")
    url = follow(await browser.get("/ui/activity"), "Review and undo the whole change…")
    assert "Save them to undo the change." in text_of(await browser.get(url))
    await browser.post("/ui/links/cat", data=await settings_form(browser, "cat", **httpx.URL(url).params))
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.title, link.tags, link.enabled) == ("https://example.com/", "Cat", ("pets",), True)
    assert link.note == "added later"


@pytest.mark.parametrize("title", ["Cat", "Wrong"])
@pytest.mark.parametrize("changes_it_again", [False, True])
async def test_undoing_a_whole_change_also_restores_the_target_after_expiry(
    browser: httpx.AsyncClient, links: Links, clock: Clock, title: str, changes_it_again: bool
) -> None:
    good = NewLink("https://good.example/", "cat", clock.at + timedelta(days=9), title="Cat", expired_url=GOOD_END)
    await links.service.create(INTRUDER, good, NO_HOSTS)
    change = Change("https://evil.example/", title=title, expired_url="https://evil.example/end")
    await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    if changes_it_again:
        await links.service.update(INTRUDER, "cat", Change(expired_url="https://evil.example/2"), NO_HOSTS)
    page = await browser.get("/ui/activity")
    assert "except for its target" not in page.text, "that would also keep the target after expiry"
    query = httpx.URL(follow(page, "Review and undo the whole change…")).params
    await browser.post("/ui/links/cat", data=await settings_form(browser, "cat", **query))
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.title, link.expired_url) == ("https://good.example/", "Cat", GOOD_END)


async def undo_page(browser: httpx.AsyncClient, links: Links, end: datetime | None, **changed: Any) -> str:
    """Let an intruder change the target and other fields of a link. Return the URL of the form that undoes this."""
    await links.service.create(INTRUDER, NewLink("https://good.example/", "cat", end), NO_HOSTS)
    await links.service.update(INTRUDER, "cat", Change("https://evil.example/", **changed), NO_HOSTS)
    return follow(await browser.get("/ui/activity"), "Review and undo the whole change…")


@pytest.mark.parametrize(
    "end",
    [
        datetime(2030, 1, 1, 23, 59, 59, 999_000, tzinfo=UTC),
        datetime(2027, 10, 31, 1, 30, tzinfo=UTC),  # the second 02:30 of this day in Berlin
    ],
)
async def test_undoing_a_whole_change_restores_the_exact_expiry_time(
    browser: httpx.AsyncClient, links: Links, end: datetime
) -> None:
    browser.cookies.set("timezone", "Europe/Berlin")
    page = await browser.get(await undo_page(browser, links, end, expires_at=end - timedelta(hours=1)))
    assert "has passed" not in text_of(page)
    await browser.post("/ui/links/cat", data=SettingsFields(page.text).fields)
    assert (await links.service.get(ADMIN, "cat")).expires_at == end


@pytest.mark.parametrize("typed", [{"expires_at": ""}, {"remove_dates": "on"}])
async def test_the_form_for_undoing_a_whole_change_explains_an_expiry_date_that_has_passed(
    browser: httpx.AsyncClient, links: Links, clock: Clock, typed: dict[str, str]
) -> None:
    end = clock.at + timedelta(hours=1)
    url = await undo_page(browser, links, end, expires_at=None)
    clock.advance(hours=2)
    page = await browser.get(url)
    form = SettingsFields(page.text).fields
    assert (form["expires_at"], form["expires_at_time"]) == (f"{end:%F}", f"{end:%H:%M}")
    assert "This expiry date has passed." in text_of(page)
    await browser.post("/ui/links/cat", data=form | typed)
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.expires_at) == ("https://good.example/", None)


async def test_the_form_for_undoing_a_whole_change_opens_the_sections_that_it_clears(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    url = await undo_page(browser, links, None, expires_at=clock.at + timedelta(days=1), forward_path=True)
    opened = re.findall(r"<details open>\s*<summary>(.*?)<", (await browser.get(url)).text)
    assert opened == ["Start and expiry dates", "Pass on parameters and subpages"]


async def test_the_row_of_a_creation_marks_the_target_only_if_it_has_changed(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", note="added later")
    assert "admin created cat example.com/ More" in text_of(await browser.get("/ui/activity"))


async def test_a_target_that_the_same_name_has_set_is_offered_with_a_warning(
    browser: httpx.AsyncClient, links: Links
) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", url="https://example.com/good")
    for number in range(21):  # one more than fit on a page
        change = Change(target=f"https://evil.example/{number}")
        await links.service.update(INTRUDER, "cat", change, NO_HOSTS)
    first = await browser.get("/ui/activity?name=ci")
    assert "Undo this change" not in first.text
    assert text_of(first).count("the author of this change may have set it too.") == 20
    second = await browser.get(follow(first, "Earlier changes"))
    repaired = await press(browser, second, "Undo this change to cat")
    assert (await links.service.get(ADMIN, "cat")).target == "https://example.com/good"
    assert repaired.url == second.url.copy_merge_params({"done": "undo", "code": "cat"})


async def test_editors_can_restore_earlier_targets(browser: httpx.AsyncClient, people: People) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    await save(browser, "cat", url="https://other.example/")
    await save(browser, "cat", url="https://example.com/")
    [version] = re.findall(r"restore=(\d+)", (await browser.get("/ui/links/cat?tab=history")).text)
    assert (await settings_form(browser, "cat", restore=version))["url"] == "https://other.example/"
    await sign_in(browser, people, Role.VIEWER)
    assert "restore=" not in (await browser.get("/ui/links/cat?tab=history")).text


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
    assert [text_of(page).count("changed the target") for page in (first, second)] == [9, 3]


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


async def test_the_activity_of_a_person_leads_to_the_preview_of_an_undo(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await browser.get("/ui/activity?name=admin")
    preview = await browser.get(follow(page, "Undo several actions…"), follow_redirects=True)
    assert " cat " in text_of(preview).partition("This will be undone")[2]


async def test_the_undo_includes_the_whole_latest_burst_of_changes(
    browser: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.web.dashboard.undo_page._ENTRIES_PER_READ", 10)
    await shorten(browser, "https://example.com/first", code="cat")
    clock.advance(minutes=10)
    for number in range(25):  # more than a page of "Activity" shows
        clock.advance(seconds=0.01)
        await save(browser, "cat", url=f"https://evil.example/{number}")
    page = await browser.get("/ui/activity?name=admin")
    preview = await browser.get(follow(page, "Undo several actions…"), follow_redirects=True)
    assert "example.com/first" in text_of(preview).partition("Last action that will be kept")[0]
    assert "more actions just before" not in preview.text

    only_last = await browser.get("/ui/activity/undo", params={"name": "admin", "since": clock.at.isoformat()})
    assert (await browser.get(follow(only_last, "Include them"), follow_redirects=True)).url == preview.url
