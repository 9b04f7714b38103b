"""Signing in as a person, with a password or through a proxy."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import httpx
import pytest
from sqlalchemy import update
from sqlalchemy.ext.asyncio import AsyncConnection

from tests.web.dashboard.pages import ANA, PASSWORD, sign_in
from urlshortener.accounts.people import People
from urlshortener.database.schema import memberships
from urlshortener.principal import ADMIN, Role
from urlshortener.web import limits


@contextmanager
def connected_from(visitor: httpx.AsyncClient, peer: str) -> Iterator[None]:
    transport: Any = visitor._transport
    before, transport.client = transport.client, (peer, 50000)
    yield
    transport.client = before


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
