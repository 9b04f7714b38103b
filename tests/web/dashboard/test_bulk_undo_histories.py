"""The bulk undo with random histories, in which one or two intruders and two legitimate users change the same links."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from random import Random
from typing import Any

import httpx
import pytest

from tests.web.conftest import Clock, Links
from tests.web.dashboard.pages import found, text_of
from tests.web.dashboard.undo import COLLEAGUE, EVIL, GOOD, INTRUDER, NO_HOSTS, confirm, create, live_links, preview
from urlshortener.errors import InvalidRequest
from urlshortener.links.bulk_undo import BulkUndo, UndoScope
from urlshortener.links.link import NO_CHANGE, Change, Link
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal

SECOND_INTRUDER = replace(INTRUDER, name="key second")
LEGITIMATE = (ADMIN, COLLEAGUE)
OLD_CODES = [f"old{number}" for number in range(85)]
NEW_CODES = [f"new{number}" for number in range(15)]
CODES = [*OLD_CODES, *NEW_CODES]


class RandomHistories:
    """Changes links at random. Only intruders use URLs that begin with EVIL."""

    def __init__(self, service: LinkService, clock: Clock, intruders: Sequence[Principal], seed: int) -> None:
        self._service = service
        self._clock = clock
        self._principals = [*intruders, *intruders, *LEGITIMATE]
        self._random = Random(seed)
        self.actions = defaultdict[str, list[str]](list)  # by code, to explain a failure
        self.legitimate_values = defaultdict[str, dict[str, Any]](dict)  # by code: the last value of each field

    async def write(self) -> None:
        for code in NEW_CODES:
            principal = self._random.choice(self._principals)
            await self._service.create(principal, NewLink(self._url(principal), code), NO_HOSTS)
            self.actions[code].append(f"{principal.name}: create")
        for code in CODES:
            for _ in range(self._random.randint(1, 7)):
                self._clock.advance(milliseconds=self._random.choice([0, 1]))
                principal = self._random.choice(self._principals)
                link = (await self._service.get_many(ADMIN, [code]))[code]
                self.actions[code].append(f"{principal.name}: {await self._act(principal, link)}")

    async def _act(self, principal: Principal, link: Link) -> str:
        if link.is_deleted:
            if self._random.random() < 0.4:
                return "nothing"
            await self._service.restore(principal, link.code, NO_CHANGE, NO_HOSTS)
            return "restore"
        if self._random.random() < 0.1:
            await self._service.delete(principal, link.code)
            return "delete"
        name, value = self._choose_change(principal, link)
        try:
            await self._service.update(principal, link.code, Change(**{name: value}), NO_HOSTS)
        except InvalidRequest:  # the link would expire before it starts
            return "nothing"
        if principal in LEGITIMATE:
            self.legitimate_values[link.code][name] = value
        return f"{name} = {value}"

    def _choose_change(self, principal: Principal, link: Link) -> tuple[str, Any]:
        changes = {
            "target": self._url(principal),
            "enabled": not link.enabled,
            "expired_url": self._url(principal),
            "title": f"title {link.version}",
            "starts_at": None if link.starts_at else self._clock() + timedelta(days=900),
            "expires_at": None if link.expires_at else self._clock() + timedelta(minutes=30),
        }
        return self._random.choices(list(changes.items()), weights=[2, 2, 1, 1, 1, 1])[0]

    def _url(self, principal: Principal) -> str:
        return f"{GOOD if principal in LEGITIMATE else EVIL}{self._random.getrandbits(32)}"


def is_hijacked(link: Link, now: datetime) -> bool:
    """Whether a visitor would be sent to the URL of an intruder."""
    if link.is_deleted or not link.enabled or (link.starts_at and link.starts_at > now):
        return False
    url = link.expired_url if link.expires_at and link.expires_at <= now else link.target
    return bool(url and url.startswith(EVIL))


async def hijacked_codes(service: LinkService, clock: Clock) -> set[str]:
    return {code for code, link in (await service.get_many(ADMIN, CODES)).items() if is_hijacked(link, clock())}


async def undo_all(service: LinkService, clock: Clock, authors: Sequence[Principal], since: datetime) -> set[str]:
    """Undo the actions of each author once. Return the codes that the admin is asked to check.

    Fail if one of these undos makes a link lead to an intruder's URL, because visitors do not wait for the next one.
    """
    undo, listed = BulkUndo(service, clock), set[str]()
    for author in authors:
        scope, hijacked = UndoScope(author.name, since, ADMIN), await hijacked_codes(service, clock)
        cursor, is_done = None, False
        while not is_done:
            step = await undo.plan_step(scope, cursor)
            listed |= {plan.link.code for plan in await undo.apply(scope, step, NO_HOSTS)}
            cursor, is_done = step.next, step.next is None
        assert await hijacked_codes(service, clock) <= hijacked
        clock.advance(seconds=1)
    return listed


def has_values(link: Link, values: Mapping[str, Any]) -> bool:
    return all(getattr(link, name) == value for name, value in values.items())


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("intruders", [[INTRUDER], [INTRUDER, SECOND_INTRUDER]], ids=["one key", "two keys"])
@pytest.mark.slow
async def test_the_undo_repairs_or_lists_every_hijacked_link_and_keeps_legitimate_changes(
    links: Links, clock: Clock, intruders: Sequence[Principal], seed: int
) -> None:
    since = await create(links, clock, *OLD_CODES)
    histories = RandomHistories(links.service, clock, intruders, seed)
    await histories.write()
    clock.advance(hours=1)
    assert len(await hijacked_codes(links.service, clock)) > 5

    rounds = 1 if len(intruders) == 1 else 3  # each undo keeps the later changes of the other key
    listed = await undo_all(links.service, clock, [*intruders] * rounds, since)
    after = await links.service.get_many(ADMIN, CODES)
    assert len(listed) < len(CODES) / 2
    for code, link in after.items():
        actions = histories.actions[code]
        if is_hijacked(link, clock()):
            assert code in listed, actions
        elif code in OLD_CODES and code not in listed and len(intruders) == 1:  # see docs/people.md for two keys
            assert has_values(link, histories.legitimate_values[code]) or link.is_deleted, actions

    await undo_all(links.service, clock, intruders, since)
    assert await links.service.get_many(ADMIN, CODES) == after, "another undo changes nothing"


async def act_at_random(links: Links, clock: Clock, author: Principal, codes: Sequence[str], dice: Random) -> None:
    for _ in range(20):
        code = dice.choice(codes)
        changes = [
            Change(target=dice.choice([GOOD, f"{EVIL}1", f"{EVIL}2"])),
            Change(tags=tuple(dice.sample("abc", 2)), title=dice.choice(["Dog", None])),
            Change(enabled=dice.random() < 0.5, expired_url=dice.choice([EVIL, None])),
            Change(expires_at=dice.choice([clock() + timedelta(days=5), None]), starts_at=clock()),
        ]
        await links.service.restore(author, code, NO_CHANGE, NO_HOSTS)
        await links.service.update(author, code, dice.choice(changes), NO_HOSTS)
        if dice.random() < 0.3:
            await links.service.delete(author, code)
        clock.advance(seconds=dice.choice([0, 1]))
    clock.advance(minutes=1)


@pytest.mark.parametrize("author", [INTRUDER, ADMIN], ids=["somebody else", "the admin who undoes them"])
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.slow
async def test_any_sequence_of_actions_can_be_undone_in_parts(
    browser: httpx.AsyncClient, links: Links, clock: Clock, author: Principal, seed: int
) -> None:
    dice, codes = Random(seed), [f"link{number}" for number in range(5)]
    await create(links, clock, *codes)
    await links.service.delete(ADMIN, codes[0])
    await links.service.update(ADMIN, codes[1], Change(expires_at=clock() + timedelta(days=9), title="Cat"), NO_HOSTS)
    clock.advance(minutes=1)
    parts = []
    for _ in range(2):
        parts.append((author.name, clock(), await live_links(links, *codes)))
        if not parts[1:]:
            await links.service.create(author, NewLink(EVIL, "new"), NO_HOSTS)
        await act_at_random(links, clock, author, [*codes, "new"], dice)

    for name, since, before in reversed(parts):
        await confirm(browser, await preview(browser, since, name))
        assert await live_links(links, *codes) == before
    await confirm(browser, await preview(browser, since, name))
    assert await live_links(links, *codes) == before
    assert "new" not in await found(browser, state="active")


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.slow
async def test_with_two_keys_and_undone_undos_a_hijacked_link_is_repaired_or_listed(
    browser: httpx.AsyncClient, links: Links, clock: Clock, seed: int
) -> None:
    dice, codes, names = Random(seed), [f"link{number}" for number in range(10)], [INTRUDER.name, "key second"]
    since = await create(links, clock, *codes)
    for _ in range(50):
        author, url = replace(INTRUDER, name=dice.choice(names)), EVIL + dice.choice("123")
        await links.service.update(author, dice.choice(codes), Change(url), NO_HOSTS)
    for name in dice.choices([*names, "undo by admin"], k=4):
        await confirm(browser, await preview(browser, since, name))
    results = [text_of(await confirm(browser, await preview(browser, since, name))) for name in names * 2]
    for code, link in (await live_links(links, *codes)).items():
        assert link.target == GOOD or code in "".join(results[-2:])
