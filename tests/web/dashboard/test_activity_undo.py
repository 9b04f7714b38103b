"""Changes are undone and deleted links are restored from the page "Activity"."""

import html
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import (
    SettingsFields,
    follow,
    found,
    press,
    save,
    settings_form,
    shorten,
    sign_in,
    text_of,
)
from tests.web.dashboard.undo import INTRUDER, NO_HOSTS
from urlshortener.accounts.people import People
from urlshortener.links.link import Change
from urlshortener.links.tags import MAX_TAGS
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Role
from urlshortener.web.dashboard.activity import page as activity_page

GOOD_END = "https://good.example/end"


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


async def test_the_settings_lead_back_to_the_changes_of_a_link(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    for number in "12":
        await links.service.update(INTRUDER, "cat", Change(target=f"https://evil.example/{number}"), NO_HOSTS)
    page = await browser.get("/ui/activity?link=cat")
    settings = await browser.get(follow(page, "Review and restore https://evil.example/1"))
    [back] = re.findall(r'href="([^"]+)"[^>]*>Back to Activity', settings.text)
    assert (await browser.get(back, follow_redirects=True)).url == page.url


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
    await links.service.tags.rename(ADMIN, "spam", "review")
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
    assert "created cat evil.example/ currently disabled" in text_of(page) and "Disable cat" not in page.text
    assert await found(browser, state="disabled") == ["cat"]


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
    monkeypatch.setattr(activity_page, "SEARCHED_CHANGES", 3)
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


async def test_only_the_target_of_a_larger_change_can_be_restored(browser: httpx.AsyncClient, links: Links) -> None:
    await shorten(browser, "https://example.com/old", code="cat")
    await links.service.update(INTRUDER, "cat", Change("https://example.com/new", tags=("sale",)), NO_HOSTS)
    form = await browser.get(follow(await browser.get("/ui/activity"), "Restore only the old target…"))
    await browser.post("/ui/links/cat", data=SettingsFields(form.text).fields)
    link = await links.service.get(ADMIN, "cat")
    assert (link.target, link.tags) == ("https://example.com/old", ("sale",))
    assert "Now leads to https://example.com/old changed again" in text_of(await browser.get("/ui/activity"))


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
    assert opened == ["Start and expiry", "Pass on parameters and subpages"]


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


async def test_the_activity_of_a_person_leads_to_the_preview_of_an_undo(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    page = await browser.get("/ui/activity?name=admin")
    preview = await browser.get(follow(page, "Undo several actions…"), follow_redirects=True)
    assert " cat " in text_of(preview).partition("This will be undone")[2]


async def test_the_undo_includes_the_whole_latest_burst_of_changes(
    browser: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urlshortener.web.dashboard.activity.undo_page._ENTRIES_PER_READ", 10)
    await shorten(browser, "https://example.com/first", code="cat")
    clock.advance(minutes=10)
    for number in range(25):  # more than a page of "Activity" shows
        clock.advance(seconds=0.01)
        await save(browser, "cat", url=f"https://evil.example/{number}")
    page = await browser.get("/ui/activity?name=admin")
    preview = await browser.get(follow(page, "Undo several actions…"), follow_redirects=True)
    assert "example.com/first" in text_of(preview).partition("This will be undone")[2]
    assert "more actions just before" not in preview.text

    only_last = await browser.get("/ui/activity/undo", params={"name": "admin", "since": clock.at.isoformat()})
    assert (await browser.get(follow(only_last, "Include them"), follow_redirects=True)).url == preview.url


@pytest.mark.parametrize("count", [1, 4])
async def test_enabling_is_not_called_undone_if_the_links_were_disabled_again(
    browser: httpx.AsyncClient, links: Links, count: int
) -> None:
    codes = [f"link{number}" for number in range(count)]
    await links.service.create_many(ADMIN, [NewLink("https://example.com/", code) for code in codes], NO_HOSTS)
    for author, enabled in ((ADMIN, False), (INTRUDER, True), (ADMIN, False)):
        for code in codes:
            await links.service.update(author, code, Change(enabled=enabled), NO_HOSTS)
    page = await browser.get("/ui/activity?name=ci")
    assert "currently disabled" in text_of(page) and ">undone<" not in page.text
