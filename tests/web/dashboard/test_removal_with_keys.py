"""Revoking the API keys that a person has created, in the confirmation of their removal."""

import re
from collections.abc import Mapping
from datetime import timedelta
from unittest.mock import AsyncMock

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import ANA, hidden_fields, press, text_of
from tests.web.dashboard.undo import create, preview
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.errors import StoreUnavailable
from urlshortener.principal import ADMIN, Principal, Role
from urlshortener.web.dashboard.accounts import people_page

CREATOR = Principal(ANA, Role.ADMIN)


@pytest.fixture
async def keys(people: People, clock: Clock) -> ApiKeys:
    """Ana has created the keys `shop` and `script`, and somebody else has created `other`."""
    keys = ApiKeys(people._database, clock)
    await people.invite(ADMIN, ANA, Role.ADMIN)
    for creator, name in ((CREATOR, "shop"), (CREATOR, "script"), (ADMIN, "other")):
        await keys.create(creator, name, Role.EDITOR)
        clock.advance(seconds=1)
    return keys


async def ask(browser: httpx.AsyncClient, people: People) -> httpx.Response:
    [ana] = await people.list(ADMIN)
    return await browser.post("/ui/people", data={"remove": str(ana.id)})


def offered(question: httpx.Response) -> Mapping[str, str]:
    """Return the id of each key that has a checkbox, by name."""
    return {name: id_ for id_, name in re.findall('name="revoke" value="([^"]+)".*“(.+)”', question.text)}


async def confirm(browser: httpx.AsyncClient, question: httpx.Response, *key_ids: str) -> httpx.Response:
    form = {**hidden_fields(question), "confirmed": "yes", "revoke": key_ids}
    return await browser.post("/ui/people", data=form, follow_redirects=True)


async def remaining(keys: ApiKeys) -> set[str]:
    return {key.name for key in await keys.list(ADMIN)}


async def test_the_valid_keys_of_the_person_are_offered_but_not_selected(
    browser: httpx.AsyncClient, people: People, keys: ApiKeys, clock: Clock
) -> None:
    await keys.create(CREATOR, "expired", Role.EDITOR, clock.at + timedelta(minutes=1))
    clock.advance(minutes=2)
    question = await ask(browser, people)
    assert list(offered(question)) == ["script", "shop"]
    assert not re.search('name="revoke"[^>]* checked', question.text)
    assert "revoked" not in text_of(await confirm(browser, question))
    assert await remaining(keys) == {"shop", "script", "other", "expired"}


async def test_only_the_selected_keys_are_revoked(browser: httpx.AsyncClient, people: People, keys: ApiKeys) -> None:
    question = await ask(browser, people)
    result = await confirm(browser, question, offered(question)["script"])
    assert f"{ANA} has been removed. 1 API key has been revoked." in text_of(result)
    assert await remaining(keys) == {"shop", "other"}


async def test_keys_that_were_not_shown_are_not_revoked(
    browser: httpx.AsyncClient, people: People, keys: ApiKeys
) -> None:
    question = await ask(browser, people)
    [other] = await keys.list_created_by(ADMIN, ADMIN.name)
    await keys.create(CREATOR, "later", Role.EDITOR)
    result = await confirm(browser, question, *offered(question).values(), str(other.id))
    assert await remaining(keys) == {"later", "other"}
    assert "check them too: key later" in text_of(result)


@pytest.mark.usefixtures("keys")
async def test_further_keys_are_named_in_the_warning(
    browser: httpx.AsyncClient, people: People, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(people_page, "_MAX_OFFERED_KEYS", 1)
    question = await ask(browser, people)
    assert list(offered(question)) == ["script"] and "check them too: key shop" in text_of(question)


async def test_the_form_can_be_sent_again_if_a_key_could_not_be_revoked(
    browser: httpx.AsyncClient, people: People, keys: ApiKeys, monkeypatch: pytest.MonkeyPatch
) -> None:
    question = await ask(browser, people)
    with monkeypatch.context() as outage:
        outage.setattr(ApiKeys, "revoke", AsyncMock(side_effect=StoreUnavailable("It took too long.")))
        assert (await confirm(browser, question, *offered(question).values())).status_code == 503
    await confirm(browser, question, *offered(question).values())
    assert await remaining(keys) == {"other"} and await people.list(ADMIN) == []


@pytest.mark.usefixtures("keys")
async def test_selected_keys_are_not_ignored_silently_if_the_person_is_already_removed(
    browser: httpx.AsyncClient, people: People
) -> None:
    question = await ask(browser, people)
    await confirm(browser, question)
    assert "Check their keys" in text_of(await confirm(browser, question, *offered(question).values()))


@pytest.mark.usefixtures("keys")
async def test_the_undo_preview_confirms_a_removal_unless_its_url_is_forged(
    browser: httpx.AsyncClient, links: Links, clock: Clock
) -> None:
    since = clock()
    await create(links, clock, "cat", by=CREATOR)
    page = await preview(browser, since, ANA)
    assert "has been removed" not in text_of(await browser.get(f"{page.url}&removed=1"))
    question = await press(browser, page, "Remove this person")
    result = await confirm(browser, question, offered(question)["script"])
    message = f"{ANA} has been removed. 1 API key has been revoked. Their changes have not been undone yet."
    assert message in text_of(result)
    forged = await browser.get(result.url, headers={"Sec-Fetch-Site": "cross-site"}, follow_redirects=True)
    assert "has been removed" not in text_of(forged)
