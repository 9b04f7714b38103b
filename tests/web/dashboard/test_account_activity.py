"""The page "Activity" and the undo also show changes to people and API keys."""

import re

import httpx
import pytest
from markupsafe import Markup

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import ANA, PASSWORD, follow, text_of
from tests.web.dashboard.undo import EVIL, INTRUDER, NO_HOSTS, confirm, create, preview
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.history import AccountChange, Action
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.links.link import Change
from urlshortener.principal import ADMIN, Principal, Role
from urlshortener.web.dashboard.change_descriptions import describe_account_change

STOLEN_ADMIN_KEY = Principal(INTRUDER.name, Role.ADMIN)


@pytest.fixture
def keys(sessions: Sessions, clock: Clock) -> ApiKeys:
    return ApiKeys(sessions._database, clock)


async def test_changes_to_accounts_and_links_are_in_one_list(
    browser: httpx.AsyncClient, links: Links, people: People, keys: ApiKeys, clock: Clock
) -> None:
    key, _ = await keys.create(ADMIN, "ci", Role.ADMIN)
    clock.advance(minutes=1)
    await create(links, clock, "cat", by=INTRUDER)
    await people.invite(STOLEN_ADMIN_KEY, "eve@example.org", Role.ADMIN)
    clock.advance(minutes=1)
    await keys.revoke(ADMIN, key.id)
    expected = (
        "admin revoked key ci .* key ci invited eve@example.org with the role Admin "
        ".* key ci created cat .* admin created key ci with the role Admin"
    )
    for query in ("", "?name=ci"):
        assert re.search(expected, text_of(await browser.get(f"/ui/activity{query}")))
    about_eve = text_of(await browser.get("/ui/activity?name=eve@example.org"))
    assert "key ci invited eve" in about_eve and "revoked" not in about_eve and "Undo" not in about_eve


async def test_the_pages_show_each_entry_once_even_if_they_have_the_same_time(
    browser: httpx.AsyncClient, links: Links, keys: ApiKeys, clock: Clock
) -> None:
    names = [f"{first}{number}x" for first in "1cz" for number in range(8)]  # before, among and after the random ids
    for name in names:
        await keys.create(ADMIN, f"k{name}", Role.VIEWER)
    await create(links, clock, *names)
    texts = [text_of(page := await browser.get("/ui/activity?each=1"))]
    while "Earlier changes" in texts[-1]:
        texts.append(text_of(page := await browser.get(follow(page, "Earlier changes"))))
    shown = re.findall(r"admin created (?:key )?(\w+)", " ".join(texts))
    assert len(texts) == 3 and sorted(shown) == sorted([*names, *(f"k{name}" for name in names)])


async def test_the_undo_lists_the_access_that_an_intruder_has_granted_until_it_is_removed(
    browser: httpx.AsyncClient, links: Links, people: People, keys: ApiKeys, clock: Clock
) -> None:
    await people.invite(ADMIN, "colleague@example.org")
    await people.invite(STOLEN_ADMIN_KEY, "eve@example.org", Role.ADMIN)
    since = await create(links, clock, "cat")  # the invitation is older than the first change to a link
    await links.service.update(STOLEN_ADMIN_KEY, "cat", Change(EVIL), NO_HOSTS)
    for number in range(10):  # these changes must not hide it
        key, _ = await keys.create(STOLEN_ADMIN_KEY, f"decoy {number}", Role.VIEWER)
        await keys.revoke(STOLEN_ADMIN_KEY, key.id)
    page = await preview(browser, since)
    result = await confirm(browser, page)
    for text in (text_of(page), text_of(result)):
        assert re.findall(r"\w+@example.org|decoy", text) == ["eve@example.org"] and "still have access" in text

    eve = next(person for person in await people.list(ADMIN) if person.email == "eve@example.org")
    await people.remove(ADMIN, eve.id)
    assert "still have access" not in text_of(await browser.get(result.url))


async def test_pages_stay_small_with_many_changes_of_long_names(
    browser: httpx.AsyncClient, people: People, clock: Clock
) -> None:
    author = Principal(f"{'あ' * 64}@{'い' * 189}", Role.ADMIN)
    for number in range(25):
        await people.invite(author, f"{number}{'う' * 62}@{'え' * 189}")
    undo = await preview(browser, clock(), author.name)
    assert "and 20 more" in undo.text
    assert "and 15 more" in (await browser.get(follow(undo, "and 20 more"))).text
    assert len(undo.content) < 60_000 and len((await browser.get("/ui/activity")).content) < 60_000


@pytest.mark.parametrize("action", Action)
def test_every_action_has_a_description(action: Action, clock: Clock) -> None:
    description = describe_account_change(AccountChange(clock(), "admin", action, "ana", Role.VIEWER), Markup("ana"))
    assert " " in description and "%" not in description


def test_an_action_of_a_later_version_is_shown_by_its_name(clock: Clock) -> None:
    change = AccountChange(clock(), "admin", "key_rotated", "key ci")
    assert describe_account_change(change, Markup("key ci")) == "key_rotated key ci"


async def test_undoing_ones_own_changes_does_not_warn_about_invited_colleagues(
    browser: httpx.AsyncClient, links: Links, people: People, clock: Clock
) -> None:
    await people.invite(ADMIN, "colleague@example.org")
    page = await preview(browser, await create(links, clock, "cat", by=ADMIN), ADMIN.name)
    [collapsed] = re.findall("(?s)<details><summary>Did somebody else use your account.*?</details>", page.text)
    assert "colleague@example.org" in collapsed
    assert "Undo your changes since" in text_of(page)


async def test_an_accepted_invitation_and_a_password_reset_have_different_sentences(
    browser: httpx.AsyncClient, people: People, clock: Clock
) -> None:
    for _ in range(2):
        await people.accept(await people.invite(ADMIN, ANA), PASSWORD)
        clock.advance(minutes=1)
    text = text_of(await browser.get("/ui/activity"))
    assert re.search(f"{ANA} used a reset link to set a new password .* {ANA} accepted an invitation", text)
