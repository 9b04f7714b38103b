"""Inviting people, changing their roles, and removing them."""

import re
from urllib.parse import urlencode

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock
from tests.web.dashboard.pages import ANA, PASSWORD, change, follow, found, hidden_fields, shorten, sign_in, text_of
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.principal import ADMIN, Principal, Role
from urlshortener.web.public_url import PublicUrl


async def test_an_admin_invites_a_colleague_who_chooses_a_password(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/people", data={"email": ANA, "role": "viewer"})
    [link] = re.findall(r'<code class="short">http://s.example(/ui/invitation/[^<]+)</code>', page.text)
    assert "/ui/invitation/" not in (await browser.get("/ui/people")).text
    browser.cookies.clear()
    for _ in range(2):  # a mail scanner opens it first
        assert ANA in (await browser.get(link)).text
    assert "at least 10 characters" in text_of(await browser.post(link, data={"password": "short"}))
    assert (await browser.post(link, data={"password": PASSWORD})).headers["Location"] == "/ui"
    assert (await browser.get("/ui")).status_code == 200
    assert (await browser.get(link)).status_code == 410
    assert (await browser.post(link, data={"password": PASSWORD})).status_code == 410


async def test_an_admin_is_warned_before_creating_a_link_that_only_works_locally(browser: httpx.AsyncClient) -> None:
    warning = "only work on this computer"
    local = "http://localhost:8080"
    await browser.post(f"{local}/ui/sign-in", data={"key": API_KEY}, headers={"Origin": local})
    assert warning in text_of(await browser.get(f"{local}/ui/people"))
    assert warning not in text_of(await browser.get("/ui/people"))


async def test_the_warning_about_local_invitations_links_to_the_public_url(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    local = "http://localhost:8080"
    await browser.post(f"{local}/ui/sign-in", data={"key": API_KEY}, headers={"Origin": local})
    assert "Open this page at" not in (await browser.get(f"{local}/ui/people")).text
    monkeypatch.setattr(PublicUrl, "of", lambda *_: "https://go.example")
    page = await browser.get(f"{local}/ui/people")
    assert follow(page, "Open this page at https://go.example") == "https://go.example/ui/people"
    assert "How to fix this" not in page.text


async def test_a_replaced_invitation_says_what_to_do(browser: httpx.AsyncClient, people: People) -> None:
    replaced = await people.invite(ADMIN, ANA)
    await people.invite(ADMIN, ANA)
    page = await browser.get(f"/ui/invitation/{replaced}")
    assert "If you have received a newer link, open that one." in text_of(page)
    assert page.status_code == 410 and 'type="password"' not in page.text


async def test_going_back_to_an_accepted_invitation_says_who_is_signed_in(
    visitor: httpx.AsyncClient, people: People
) -> None:
    link = f"/ui/invitation/{await people.invite(ADMIN, ANA)}"
    await visitor.post(link, data={"password": PASSWORD})
    page = await visitor.get(link)
    assert "<h1>You are already signed in</h1>" in page.text
    assert follow(page, f"Continue as {ANA}") == "/ui"
    not_saved = await visitor.post(link, data={"password": "another password"})
    visitor.cookies.clear()
    for page in (not_saved, await visitor.get(link)):
        assert "<h1>This invitation or reset link no longer works</h1>" in page.text


async def test_the_page_shows_when_somebody_was_last_active(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, "bo@example.org")
    await sign_in(browser, people, Role.ADMIN)
    ana, _, bo = text_of(await browser.get("/ui/people")).partition("bo@example.org")
    assert "signed in, last active Nov 23, 2026, 10:00" in ana and "last active" not in bo


async def test_the_page_says_that_groups_also_give_access(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA)
    assert "Also remove them from the groups" in text_of(await browser.get("/ui/people"))


async def test_the_page_confirms_a_changed_role(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/people", data={"email": ANA, "role": "viewer"})
    assert "Saved." not in text_of(page)
    [person] = re.findall('name="change" value="([^"]*)"', page.text)
    page = await browser.post("/ui/people", data={"change": person, "role": "editor"}, follow_redirects=True)
    assert "Saved." in text_of(page)


async def test_a_new_password_does_not_bring_back_a_removed_person(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA, Role.VIEWER)
    invited_again = text_of(await browser.post("/ui/people", data={"reset": ANA}))
    assert "keeps the role Viewer" in invited_again
    assert "Earlier invitations and reset links for this person no longer work." in invited_again
    [person] = await people.list(ADMIN)
    await people.remove(ADMIN, person.id)
    assert f"{ANA} has been removed." in text_of(await browser.post("/ui/people", data={"reset": ANA}))
    assert await people.list(ADMIN) == []


async def test_an_admin_who_gives_up_the_role_returns_to_the_list(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.ADMIN)
    [person] = await people.list(ADMIN)
    removal = await visitor.post("/ui/people", data={"remove": str(person.id)})
    assert "You will lose your own access." in text_of(removal)
    change = {"change": str(person.id), "role": "viewer"}
    assert "Change your own role?" in text_of(await visitor.post("/ui/people", data=change))
    changed = await visitor.post("/ui/people", data={**change, "confirmed": "yes"})
    assert changed.headers["Location"] == "/ui"


async def test_an_admin_is_told_that_an_old_password_still_works(browser: httpx.AsyncClient, people: People) -> None:
    assert "old password" not in text_of(await browser.post("/ui/people", data={"email": ANA, "role": "viewer"}))
    await people.accept(await people.invite(ADMIN, ANA), PASSWORD)
    assert "The old password works until" in text_of(await browser.post("/ui/people", data={"reset": ANA}))


async def test_only_a_reset_link_says_that_it_replaces_a_password(visitor: httpx.AsyncClient, people: People) -> None:
    invitation = await people.invite(ADMIN, ANA)
    assert "old password" not in text_of(await visitor.get(f"/ui/invitation/{invitation}"))
    await people.accept(invitation, PASSWORD)
    reset = await people.invite(ADMIN, ANA)
    assert "Your old password will stop working" in text_of(await visitor.get(f"/ui/invitation/{reset}"))


async def test_another_site_cannot_accept_an_invitation(visitor: httpx.AsyncClient, people: People) -> None:
    link = f"/ui/invitation/{await people.invite(ADMIN, ANA)}"
    response = await visitor.post(link, data={"password": PASSWORD}, headers={"Origin": "http://evil.example"})
    assert response.status_code == 401
    assert (await visitor.get(link)).status_code == 200


async def test_admins_change_roles_and_remove_people(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA, Role.VIEWER)
    [ana] = await people.list(ADMIN)
    await browser.post("/ui/people", data={"change": str(ana.id), "role": "editor"})
    assert [each.role for each in await people.list(ADMIN)] == ["editor"]
    assert "/ui/invitation/" in (await browser.post("/ui/people", data={"email": ANA})).text
    assert [each.role for each in await people.list(ADMIN)] == ["editor"], "a new password keeps the role"
    question = text_of(await browser.post("/ui/people", data={"remove": str(ana.id)}))
    assert f"Remove {ANA}?" in question and "scheduled will still take effect. Review their changes" in question
    assert len(await people.list(ADMIN)) == 1
    await browser.post("/ui/people", data={"remove": str(ana.id), "confirmed": "yes"})
    assert await people.list(ADMIN) == []
    assert "Enter an e-mail address" in (await browser.post("/ui/people", data={"email": "ana"})).text


async def test_the_accounts_that_remain_are_listed_before_and_after_a_removal(
    browser: httpx.AsyncClient, people: People, clock: Clock
) -> None:
    api_keys = ApiKeys(people._database, clock)
    await people.invite(ADMIN, ANA, Role.ADMIN)
    [ana] = await people.list(ADMIN)
    removal = {"remove": str(ana.id)}
    assert "check them too" not in text_of(await browser.post("/ui/people", data=removal))
    key, _ = await api_keys.create(Principal(ANA, Role.ADMIN), "spare", Role.ADMIN)
    await people.invite(Principal(key.principal_name, Role.ADMIN), "ben@example.org")
    # The confirmation of the removal has a checkbox for the key instead.
    for path, form, counts in (("/ui/people", removal, (1, 2)), ("/ui/keys", {"revoke": str(key.id)}, (1, 1))):
        for fields, count in zip((form, {**form, "confirmed": "yes"}), counts, strict=True):
            page = await browser.post(path, data=fields, follow_redirects=True)
            [listed] = re.findall("check them too:(.*?)</p>", page.text, re.DOTALL)
            assert "ben@example.org" in listed and listed.count("<a ") == count


async def test_a_new_password_does_not_change_the_role(browser: httpx.AsyncClient, people: People) -> None:
    """In the form, a role is always selected."""
    await people.invite(ADMIN, ANA, Role.VIEWER)
    await browser.post("/ui/people", data={"email": ANA, "role": "editor"})
    assert [person.role for person in await people.list(ADMIN)] == ["viewer"]


async def test_the_links_of_one_person_are_found_and_disabled(
    browser: httpx.AsyncClient, visitor: httpx.AsyncClient, people: People
) -> None:
    await shorten(browser, "https://example.com/", code="mine")
    await sign_in(visitor, people, Role.EDITOR)
    for code in ("one", "two"):
        await shorten(visitor, "https://example.com/", code=code)
    query = urlencode({"created_by": ANA})
    assert f'href="/ui?{query}">Other links by {ANA}</a>' in (await browser.get("/ui/links/one")).text
    assert {*await found(browser, created_by=ANA)} == {"one", "two"}
    confirmation = await change(browser, f"/ui/change?{query}", action="disable", all="yes")
    assert f"Created by: {ANA}" in text_of(confirmation)
    await change(browser, f"/ui/change?{query}", **hidden_fields(confirmation))
    assert await found(browser, state="active") == ["mine"]


async def test_the_list_shows_whether_an_invitation_still_works(
    browser: httpx.AsyncClient, people: People, clock: Clock
) -> None:
    await people.accept(await people.invite(ADMIN, "ben@example.org"), PASSWORD)
    await people.invite(ADMIN, ANA)
    page = text_of(await browser.get("/ui/people"))
    assert f"{ANA} invited valid until Nov 24, 2026, 10:00" in page
    assert page.count("valid until") == 1
    clock.advance(hours=24)
    await people.invite(ADMIN, "ben@example.org")
    page = text_of(await browser.get("/ui/people"))
    assert f"{ANA} has no password yet" in page
    assert "ben@example.org has a reset link valid until Nov 25, 2026, 10:00" in page


@pytest.mark.parametrize(("role", "next_role"), [("viewer", "viewer"), ("admin", "editor")])
async def test_the_next_invitation_keeps_the_role_viewer_but_not_admin(
    browser: httpx.AsyncClient, role: str, next_role: str
) -> None:
    page = await browser.post("/ui/people", data={"email": "ana@example.org", "role": role})
    assert re.findall(r'value="(\w+)" selected', page.text)[0] == next_role
