"""Signing in as a person, what each role may do on the pages, and the pages for people and sessions."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlencode

import httpx
import pytest
from sqlalchemy import update
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.web.conftest import API_KEY, Clock
from tests.web.dashboard.pages import ANA, PASSWORD, change, follow, found, hidden_fields, shorten, sign_in, text_of
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.database.schema import memberships
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import ADMIN, PERSON_ROLES, Principal, Role, admin_of
from urlshortener.web import limits
from urlshortener.web.public_url import PublicUrl


@contextmanager
def connected_from(visitor: httpx.AsyncClient, peer: str) -> Iterator[None]:
    transport: Any = visitor._transport
    before, transport.client = transport.client, (peer, 50000)
    yield
    transport.client = before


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


async def test_the_header_names_the_person_and_their_role(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    assert f"Viewer · {ANA}" in text_of(await visitor.get("/ui"))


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


async def test_people_sign_in_with_their_password(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    await visitor.post("/ui/sign-out")
    assert (await visitor.get("/ui")).status_code == 303
    form = {"email": ANA, "password": PASSWORD, "next": "/ui/links/cat"}
    assert (await visitor.post("/ui/sign-in", data=form)).headers["Location"] == "/ui/links/cat"
    assert (await visitor.get("/ui")).status_code == 200


async def test_the_response_does_not_tell_whether_a_person_exists(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    visitor.cookies.clear()
    forms: tuple[dict[str, str], ...] = (
        {"email": ANA, "password": "wrong"},
        {"email": "eve@example.org", "password": "wrong"},
        {},
    )
    responses = [await visitor.post("/ui/sign-in", data=form) for form in forms]
    assert "The e-mail address or the password is wrong." in responses[0].text
    pages = [each.text.replace(form.get("email", ""), "") for form, each in zip(forms, responses, strict=True)]
    assert len({each.status_code for each in responses}) == len(set(pages)) == 1, "only the typed address differs"
    assert not visitor.cookies


async def test_members_of_other_spaces_learn_why_they_cannot_sign_in(
    visitor: httpx.AsyncClient, people: People
) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    visitor.cookies.clear()

    async def move_to_other_space(connection: AsyncConnection) -> None:
        await connection.execute(update(memberships).values(space="team"))

    await people._database.write(move_to_other_space)
    response = await visitor.post("/ui/sign-in", data={"email": ANA, "password": PASSWORD})
    assert response.status_code == 403
    assert "You are not a member of the space that these pages show." in response.text


async def test_after_a_wrong_password_the_form_keeps_the_address(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    page = await visitor.post("/ui/sign-in", data={"email": ANA, "password": "battery staple"})
    assert f'value="{ANA}"' in page.text
    assert "battery staple" not in page.text


async def test_after_many_wrong_passwords_a_network_cannot_sign_in(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)

    async def status(password: str) -> int:
        return (await visitor.post("/ui/sign-in", data={"email": ANA, "password": password})).status_code

    with connected_from(visitor, "8.8.8.8"):
        assert {await status(f"wrong{number}") for number in range(limits.FAILED_SIGN_INS)} == {200}
        assert await status(PASSWORD) == 429
    with connected_from(visitor, "8.8.9.8"):
        assert await status(PASSWORD) == 303


async def test_behind_an_unknown_proxy_each_account_has_its_own_limit(
    visitor: httpx.AsyncClient, people: People
) -> None:
    await sign_in(visitor, people, Role.VIEWER)

    async def status(email: str, password: str = "wrong") -> int:
        return (await visitor.post("/ui/sign-in", data={"email": email, "password": password})).status_code

    with connected_from(visitor, "127.0.0.1"):
        assert {await status("eve@example.org") for _ in range(limits.FAILED_SIGN_INS)} == {200}
        assert await status(" EVE@example.org") == 429
        assert await status(ANA, PASSWORD) == 303


# Each request, with the lowest role that may make it.
REQUESTS = [
    ("GET", "/ui", Role.VIEWER),
    ("GET", "/ui/links.csv", Role.VIEWER),
    ("GET", "/ui/clicks", Role.VIEWER),
    ("GET", "/ui/tags", Role.VIEWER),
    ("GET", "/ui/live", Role.VIEWER),
    ("GET", "/ui/account", Role.VIEWER),
    ("POST", "/ui/account", Role.VIEWER),
    ("POST", "/ui", Role.EDITOR),
    ("POST", "/ui/links/cat", Role.EDITOR),
    ("POST", "/ui/change", Role.EDITOR),
    ("GET", "/ui/import", Role.EDITOR),
    ("POST", "/ui/import", Role.EDITOR),
    ("POST", "/ui/import/0123456789abcdef", Role.EDITOR),
    ("GET", "/ui/export.zip", Role.EDITOR),
    ("GET", "/ui/blocked-domains", Role.ADMIN),
    ("POST", "/ui/blocked-domains", Role.ADMIN),
    ("GET", "/ui/keys", Role.ADMIN),
    ("POST", "/ui/keys", Role.ADMIN),
    ("GET", "/ui/people", Role.ADMIN),
    ("GET", "/ui/activity", Role.ADMIN),
    ("GET", "/ui/activity.csv", Role.ADMIN),
    *(("POST", f"/ui/activity{path}", Role.ADMIN) for path in ("/undo", "/undo-row")),
    ("GET", "/ui/branding", Role.ADMIN),
    ("POST", "/ui/branding", Role.ADMIN),
    ("POST", "/ui/branding/default", Role.ADMIN),
    ("GET", "/ui/health", Role.ADMIN),
    ("POST", "/ui/people", Role.ADMIN),
]


@pytest.mark.parametrize("role", PERSON_ROLES)
async def test_each_role_may_open_exactly_its_pages(visitor: httpx.AsyncClient, people: People, role: Role) -> None:
    await sign_in(visitor, people, role)
    refused = [
        (method, path) for method, path, _ in REQUESTS if (await visitor.request(method, path)).status_code == 403
    ]
    order = PERSON_ROLES
    assert refused == [(method, path) for method, path, lowest in REQUESTS if order.index(lowest) > order.index(role)]


async def test_only_admins_see_live_counts_of_several_spaces(
    visitor: httpx.AsyncClient, people: People, clock: Clock
) -> None:
    await ApiKeys(people._database, clock).create(admin_of("team"), "a key", Role.VIEWER)
    for role, status in {Role.EDITOR: 404, Role.ADMIN: 200}.items():
        await sign_in(visitor, people, role)
        assert (await visitor.get("/ui/live")).status_code == status
        assert (await visitor.get("/ui/clicks")).status_code == 200


async def test_the_pages_offer_only_what_the_role_allows(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.ADMIN)
    await visitor.post("/ui", data={"url": "https://example.com/", "code": "cat"})
    offers = ("Shorten a link", "Edit", "API keys", "People")
    pages = {}
    for role in PERSON_ROLES:
        await people.invite(ADMIN, ANA, role, replace_role=True)
        pages[role] = text_of(await visitor.get("/ui")), (await visitor.get("/ui/links/cat?tab=settings")).text
    assert {role: [offer for offer in offers if offer in page] for role, (page, _) in pages.items()} == {
        Role.VIEWER: [],
        Role.EDITOR: ["Shorten a link", "Edit"],
        Role.ADMIN: list(offers),
    }
    assert [role for role, (_, page) in pages.items() if 'name="delete"' in page] == [Role.EDITOR, Role.ADMIN]


async def test_admins_change_roles_and_remove_people(browser: httpx.AsyncClient, people: People) -> None:
    await people.invite(ADMIN, ANA, Role.VIEWER)
    [ana] = await people.list(ADMIN)
    await browser.post("/ui/people", data={"change": str(ana.id), "role": "editor"})
    assert [each.role for each in await people.list(ADMIN)] == ["editor"]
    assert "/ui/invitation/" in (await browser.post("/ui/people", data={"email": ANA})).text
    assert [each.role for each in await people.list(ADMIN)] == ["editor"], "a new password keeps the role"
    assert f"Remove {ANA}?" in text_of(await browser.post("/ui/people", data={"remove": str(ana.id)}))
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
    for path, form, count in (("/ui/people", removal, 2), ("/ui/keys", {"revoke": str(key.id)}, 1)):
        for fields in (form, {**form, "confirmed": "yes"}):
            page = await browser.post(path, data=fields, follow_redirects=True)
            [listed] = re.findall("check them too:(.*?)</p>", page.text, re.DOTALL)
            assert "ben@example.org" in listed and listed.count("<a ") == count


async def test_a_session_can_be_ended_from_another_browser(browser: httpx.AsyncClient) -> None:
    here = dict(browser.cookies)
    page = await browser.get("/ui/account")
    assert "Firefox, Linux this browser signed in Nov 23, 2026, 10:00" in text_of(page)
    [own] = re.findall('name="end" value="([^"]*)"', page.text)
    await browser.post("/ui/account", data={"end": own})
    browser.cookies.update(here)
    assert (await browser.get("/ui")).status_code == 303


async def test_a_long_list_of_sessions_is_shortened_but_has_the_current_one(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    clock.advance(seconds=1)
    for _ in range(12):
        await sessions.start(None)
    page = text_of(await browser.get("/ui/account"))
    assert page.count("last used") == 10 and "this browser" in page
    assert "3 more sessions are not shown." in page


async def test_people_end_only_their_own_other_sessions(
    visitor: httpx.AsyncClient, people: People, sessions: Sessions
) -> None:
    of_admin = await sessions.start(None)
    await sign_in(visitor, people, Role.VIEWER)
    assert "End all other sessions" not in (await visitor.get("/ui/account")).text
    [earlier] = visitor.cookies.values()
    await visitor.post("/ui/sign-in", data={"email": ANA, "password": PASSWORD})
    assert "End all other sessions" in (await visitor.get("/ui/account")).text
    await visitor.post("/ui/account", data={"end_others": "yes"})
    assert await sessions.find(earlier) is None
    assert await sessions.find(of_admin) == ADMIN
    assert (await visitor.get("/ui")).status_code == 200


async def test_people_change_their_password(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    wrong = await visitor.post("/ui/account", data={"current": "a wrong guess", "password": "battery staple"})
    assert "This is not your current password." in text_of(wrong)
    assert "battery staple" not in wrong.text
    form = {"current": PASSWORD, "password": "battery staple"}
    copied_cookies = dict(visitor.cookies)
    changed = await visitor.post("/ui/account", data=form, follow_redirects=True)
    assert "Your password has been changed" in text_of(changed)
    assert await people.check_password(ANA, "battery staple")
    visitor.cookies.clear()
    visitor.cookies.update(copied_cookies)
    assert (await visitor.get("/ui")).status_code == 303


@pytest.mark.parametrize("path", ["/ui/sign-in", "/ui/account"])
async def test_a_reset_just_before_a_session_starts_prevents_it(
    visitor: httpx.AsyncClient, people: People, sessions: Sessions, monkeypatch: pytest.MonkeyPatch, path: str
) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    start = sessions.start

    async def start_after_reset(*arguments: Any) -> str:
        await people.accept(await people.invite(ADMIN, ANA), "the owner's password")
        return await start(*arguments)

    monkeypatch.setattr(sessions, "start", start_after_reset)
    await visitor.post(path, data={"email": ANA, "current": PASSWORD, "password": PASSWORD})
    assert await people.check_password(ANA, "the owner's password")
    assert (await visitor.get("/ui")).status_code == 303


async def test_a_saved_password_is_confirmed_even_if_no_session_can_start(
    visitor: httpx.AsyncClient, people: People, sessions: Sessions, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: Any) -> None:
        raise StoreUnavailable("PostgreSQL does not answer.")

    await sign_in(visitor, people, Role.VIEWER)
    monkeypatch.setattr(sessions, "start", fail)
    page = await visitor.post("/ui/account", data={"current": PASSWORD, "password": "battery staple"})
    assert "Your password has been saved. Sign in with it." in text_of(page)


async def test_only_wrong_current_passwords_count_as_failed_sign_ins(
    visitor: httpx.AsyncClient, people: People
) -> None:
    await sign_in(visitor, people, Role.VIEWER)

    async def status(current: str, new: str = PASSWORD) -> int:
        return (await visitor.post("/ui/account", data={"current": current, "password": new})).status_code

    assert (await status(PASSWORD), await status(PASSWORD, "short")) == (303, 200)
    assert {await status("wrong") for _ in range(limits.FAILED_SIGN_INS)} == {200}
    assert await status(PASSWORD) == 429
    assert (await visitor.post("/ui/sign-in", data={"email": ANA, "password": PASSWORD})).status_code == 429


async def test_the_holder_of_the_api_key_has_no_password_to_change(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/account", data={"current": "", "password": PASSWORD})
    assert "Create my account" in text_of(page)
    assert 'type="password"' not in page.text


async def test_the_holder_of_the_api_key_creates_an_account_without_copying_a_link(browser: httpx.AsyncClient) -> None:
    form = {"email": ANA, "role": "admin", "own": "yes"}
    invitation = (await browser.post("/ui/people", data=form)).headers["Location"]
    page = await browser.post(invitation, data={"password": PASSWORD}, follow_redirects=True)
    assert f"Admin · {ANA}" in text_of(page)
    page = await browser.post("/ui/people", data=form)
    assert "Send this password reset link to" in page.text  # it may be somebody else's


@pytest.mark.parametrize(
    ("peer", "headers", "name"),
    [
        ("10.0.0.1", {"Remote-User": "Ana@example.org"}, ANA),
        ("10.0.0.1", {"Remote-User": ANA, "Remote-Groups": "guests"}, ANA),
        ("10.0.0.1", {"Remote-User": "ben", "Remote-Groups": "other, guests,staff"}, "user ben"),
        ("10.0.0.1", {"Remote-User": "ben", "Remote-Groups": "other"}, None),
        ("10.0.0.1", {"Remote-User": "ben"}, None),
        ("10.0.0.1", {"Remote-User": "", "Remote-Groups": "staff"}, None),
        ("10.0.0.1", {"Remote-Groups": "staff"}, None),
        ("203.0.113.7", {"Remote-User": ANA}, None),
        ("203.0.113.7", {"Remote-User": ANA, "X-Forwarded-For": "10.0.0.1"}, None),
    ],
)
async def test_only_a_trusted_proxy_can_sign_people_in(
    visitor: httpx.AsyncClient, people: People, peer: str, headers: dict[str, str], name: str | None
) -> None:
    await people.invite(ADMIN, ANA, Role.EDITOR)
    with connected_from(visitor, peer):
        response = await visitor.get("/ui/account", headers=headers)
        if name is None:
            assert response.headers["Location"].startswith("/ui/sign-in")
        else:
            assert f"where {name} is signed in" in response.text
            created = await visitor.post("/ui", data={"url": "https://example.com/"}, headers=headers)
            assert created.status_code == 303


@pytest.mark.parametrize("name", ["Remote-User", "Remote-Groups"])
async def test_headers_that_a_client_may_have_added_are_ignored(visitor: httpx.AsyncClient, name: str) -> None:
    headers = [("Remote-User", "ben"), ("Remote-Groups", "staff")]
    with connected_from(visitor, "10.0.0.1"):
        assert (await visitor.get("/ui", headers=headers)).status_code == 200
        assert (await visitor.get("/ui", headers=[*headers, (name, "staff")])).status_code == 303


async def test_a_sign_in_at_the_proxy_replaces_the_session_of_somebody_else(browser: httpx.AsyncClient) -> None:
    with connected_from(browser, "10.0.0.1"):
        page = await browser.get("/ui/account", headers={"Remote-User": "ben", "Remote-Groups": "guests"})
    assert "where user ben is signed in" in page.text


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


@pytest.mark.parametrize("role", [Role.VIEWER, Role.EDITOR, Role.ADMIN])
async def test_people_who_cannot_create_api_keys_are_told_how_to_get_one(
    browser: httpx.AsyncClient, people: People, role: Role
) -> None:
    await sign_in(browser, people, role)
    has_menu_entry = 'href="/ui/account#api"' in (await browser.get("/ui")).text
    has_advice = "ask an admin to create an API key" in (await browser.get("/ui/account")).text
    assert has_menu_entry == has_advice == (role is not Role.ADMIN)


@pytest.mark.parametrize(("role", "next_role"), [("viewer", "viewer"), ("admin", "editor")])
async def test_the_next_invitation_keeps_the_role_viewer_but_not_admin(
    browser: httpx.AsyncClient, role: str, next_role: str
) -> None:
    page = await browser.post("/ui/people", data={"email": "ana@example.org", "role": role})
    assert re.findall(r'value="(\w+)" selected', page.text)[0] == next_role
