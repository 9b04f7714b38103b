"""The page on which people change their password and end their sessions."""

import re
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock
from tests.web.dashboard.pages import ANA, PASSWORD, sign_in, text_of
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import ADMIN, Role
from urlshortener.web import limits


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
