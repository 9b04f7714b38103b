"""LinkWriter with a fake repository."""

import asyncio
import time
from collections.abc import AsyncIterator
from datetime import timedelta

import pytest

from tests.links.fake_repository import NOON, FakeLinkRepository, ManualClock, a_draft, a_link, until
from tests.links.resolvers import OUTAGE, READS, move, started_resolver, target_of
from urlshortener import telemetry
from urlshortener.errors import CodeTaken, LinkChanged, OutcomeUnknown, StoreUnavailable
from urlshortener.links import writer as link_writer
from urlshortener.links.link import Change, Link
from urlshortener.links.resolver import LinkResolver
from urlshortener.links.writer import LinkWriter


@pytest.fixture
def store() -> FakeLinkRepository:
    return FakeLinkRepository()


@pytest.fixture
async def resolver(store: FakeLinkRepository) -> AsyncIterator[LinkResolver]:
    async with started_resolver(store, ManualClock()) as resolver:
        yield resolver


@pytest.fixture
async def writer(store: FakeLinkRepository, resolver: LinkResolver) -> AsyncIterator[LinkWriter]:
    """A writer that shares the cache of the resolver."""
    writer = LinkWriter(store, resolver.cache)
    yield writer
    store.recover()
    await writer.stop()


@pytest.fixture
def short_time_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Answer writes within 0.4 s, and retry those with an unknown outcome for another 0.6 s."""
    monkeypatch.setattr(link_writer, "ANSWER_SECONDS", 0.4)
    monkeypatch.setattr(link_writer, "SETTLE_SECONDS", 0.6)
    monkeypatch.setattr(link_writer, "FIRST_PAUSE_SECONDS", 0.01)
    monkeypatch.setattr(link_writer, "MAX_PAUSE_SECONDS", 0.05)
    monkeypatch.setattr(link_writer, "LAST_ATTEMPT_SECONDS", 0.05)


async def test_a_created_link_is_cached(resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository) -> None:
    link = await writer.create(a_draft("cat"))
    assert resolver.known("cat") == link.destination
    assert store.called("find_many_on_replica") == []


async def test_creates_of_one_event_loop_iteration_share_a_transaction_but_not_an_outcome(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.primary["taken"] = a_link("taken")
    drafts = [a_draft(code) for code in ("cat", "taken", "dog")]
    cat, taken, dog = await asyncio.gather(*map(writer.create, drafts), return_exceptions=True)
    assert isinstance(cat, Link)
    assert isinstance(taken, CodeTaken)
    assert isinstance(dog, Link)
    assert len(store.called("add_many")) == 1


async def test_the_number_and_size_of_concurrent_batches_are_limited(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    release = store.hold("add_many")
    creating = [asyncio.create_task(writer.create(a_draft(f"c{number}"))) for number in range(3000)]
    await until(lambda: store.busy == link_writer.MAX_IN_FLIGHT)
    release.set()
    assert len(await asyncio.gather(*creating)) == 3000
    assert store.most_busy == link_writer.MAX_IN_FLIGHT
    assert max(map(len, store.called("add_many"))) == link_writer.MAX_BATCH_SIZE


async def test_a_cancelled_request_does_not_cancel_its_write(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    release = store.hold("add_many")
    creating = asyncio.create_task(writer.create(a_draft("cat")))
    await until(lambda: bool(store.calls))
    creating.cancel()
    await asyncio.wait((creating,))
    release.set()
    await until(lambda: resolver.known("cat") is not None)


async def test_unknown_outcomes_and_outages_are_retried_with_the_same_draft(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.failing_after_doing["add_many"] = [
        OutcomeUnknown("cut"),
        StoreUnavailable("unavailable"),
        OutcomeUnknown("cut"),
    ]
    draft = a_draft("cat")
    assert (await writer.create(draft)).id == draft.id
    assert len(store.called("add_many")) == 4
    assert len(store.primary) == 1


@pytest.mark.usefixtures("short_time_limits")
async def test_an_unknown_outcome_is_reported_in_time_and_retried_afterwards(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    unknown = telemetry.CREATES_UNKNOWN._value.get()
    store.fail(OutcomeUnknown("cut"), "add_many")
    began = time.monotonic()
    with pytest.raises(OutcomeUnknown):
        await writer.create(a_draft("cat"))
    assert time.monotonic() - began < 0.5
    assert telemetry.CREATES_UNKNOWN._value.get() == unknown + 1
    store.recover()
    await until(lambda: resolver.known("cat") is not None)


@pytest.mark.usefixtures("short_time_limits")
async def test_an_unknown_outcome_is_not_retried_forever(writer: LinkWriter, store: FakeLinkRepository) -> None:
    store.fail(OutcomeUnknown("cut"), "add_many")
    with pytest.raises(OutcomeUnknown):
        await writer.create(a_draft("cat"))
    await until(lambda: not writer._creates._under_way)


@pytest.mark.usefixtures("short_time_limits")
async def test_a_change_is_reported_as_unknown_if_any_attempt_may_have_succeeded(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    await writer.create(a_draft("cat"))
    store.failing_after_doing["change"] = [OutcomeUnknown("cut"), *[OUTAGE] * 100]
    with pytest.raises(OutcomeUnknown):
        await writer.change("cat", Change(enabled=False), NOON)


@pytest.mark.usefixtures("short_time_limits")
async def test_a_create_during_an_outage_is_reported_as_unavailable(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.fail(OUTAGE, "add_many")
    with pytest.raises(StoreUnavailable):
        await writer.create(a_draft("cat"))
    assert store.primary == {}


@pytest.mark.usefixtures("short_time_limits")
async def test_a_draft_that_was_not_sent_in_time_is_withdrawn(writer: LinkWriter, store: FakeLinkRepository) -> None:
    release = store.hold("add_many")
    hanging = []
    for number in range(link_writer.MAX_IN_FLIGHT):
        hanging.append(asyncio.create_task(writer.create(a_draft(f"c{number}"))))
        await until(lambda: store.busy == len(hanging))
    with pytest.raises(StoreUnavailable):
        await writer.create(a_draft("late"))
    release.set()
    await asyncio.gather(*hanging, return_exceptions=True)
    await until(lambda: not writer._creates._under_way)
    assert "late" not in store.primary


async def test_a_draft_is_rejected_at_once_if_too_many_are_waiting(
    writer: LinkWriter, store: FakeLinkRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writer._creates, "_max_waiting", 10)
    drafts = [a_draft(f"c{number}") for number in range(11)]
    outcomes = await asyncio.gather(*map(writer.create, drafts), return_exceptions=True)
    assert isinstance(outcomes[10], StoreUnavailable)
    assert len(store.primary) == 10


async def test_an_unexpected_error_affects_only_its_own_draft(writer: LinkWriter, store: FakeLinkRepository) -> None:
    store.poisoned = {"c13"}
    drafts = [a_draft(f"c{number}") for number in range(50)]
    outcomes = await asyncio.gather(*map(writer.create, drafts), return_exceptions=True)
    assert isinstance(outcomes.pop(13), RuntimeError)
    assert all(isinstance(outcome, Link) for outcome in outcomes)


async def test_a_created_link_is_not_cached_if_it_was_changed_meanwhile(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    release = store.hold("add_many")
    creating = asyncio.create_task(writer.create(a_draft("cat")))
    await until(lambda: bool(store.calls))
    move(store, "cat", "https://new.example/", 2)
    (await store.wait_for_listener()).changed("cat")
    release.set()
    await creating
    assert await target_of(resolver, "cat") == "https://new.example/"


async def test_a_change_by_this_process_takes_effect_at_once(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    await writer.create(a_draft("cat"))
    changed = await writer.change("cat", Change(target="https://new.example/"), NOON)
    assert changed is not None
    assert resolver.known("cat") == changed.destination
    assert changed.target == "https://new.example/"


async def test_a_deletion_by_this_process_takes_effect_at_once_even_during_an_outage(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    await writer.create(a_draft("cat"))
    assert await writer.delete("cat", NOON)
    store.fail(OUTAGE, *READS)
    link = await resolver.resolve("cat")
    assert link is not None
    assert link.is_gone
    store.recover()
    assert await resolver.find("cat") is None
    assert not await writer.delete("cat", NOON + timedelta(seconds=1))
    assert not await writer.delete("never", NOON)


async def test_a_deletion_succeeds_although_its_reply_was_lost(writer: LinkWriter, store: FakeLinkRepository) -> None:
    store.primary["cat"] = a_link("cat")
    store.failing_after_doing["delete"] = [OutcomeUnknown("cut")]
    assert await writer.delete("cat", NOON)


async def test_a_change_is_retried_if_its_reply_was_lost(writer: LinkWriter, store: FakeLinkRepository) -> None:
    store.primary["cat"] = a_link("cat")
    store.failing_after_doing["change"] = [OutcomeUnknown("cut"), StoreUnavailable("unavailable")]
    changed = await writer.change("cat", Change(enabled=False), NOON)
    assert changed is not None
    assert not changed.enabled


async def test_a_conflict_after_a_lost_reply_is_reported_as_unknown(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat")
    store.failing_after_doing["change"] = [OutcomeUnknown("cut")]
    with pytest.raises(OutcomeUnknown):
        await writer.change("cat", Change(enabled=False), NOON, version=1)
    with pytest.raises(LinkChanged):
        await writer.change("cat", Change(enabled=True), NOON, version=1)


@pytest.mark.usefixtures("short_time_limits")
async def test_a_hanging_change_is_answered_in_time_and_continues(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat")
    release = store.hold("change")
    with pytest.raises(OutcomeUnknown):
        await writer.change("cat", Change(target="https://new.example/"), NOON)
    release.set()
    await until(lambda: resolver.known("cat") is not None)


@pytest.mark.usefixtures("short_time_limits")
async def test_a_change_is_not_retried_after_its_caller_got_an_answer(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.primary["cat"] = a_link("cat")
    store.fail(OutcomeUnknown("cut"), "change")
    with pytest.raises(OutcomeUnknown):
        await writer.change("cat", Change(target="https://first.example/"), NOON)
    store.recover()
    await writer.change("cat", Change(target="https://second.example/"), NOON)
    await until(lambda: not writer._alone)
    assert store.primary["cat"].target == "https://second.example/"


async def test_a_bulk_create_is_one_transaction_with_an_outcome_for_each_link(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    drafts = [a_draft("cat"), a_draft("dog"), a_draft("cat")]
    first, second, third = await writer.create_many(drafts)
    assert isinstance(first, Link) and isinstance(second, Link) and isinstance(third, CodeTaken)
    assert len(store.called("add_many")) == 1
    assert resolver.known("cat") is not None and resolver.known("dog") is not None


@pytest.mark.usefixtures("short_time_limits")
async def test_a_bulk_create_is_retried_after_its_caller_got_an_answer(
    resolver: LinkResolver, writer: LinkWriter, store: FakeLinkRepository
) -> None:
    store.fail(OutcomeUnknown("cut"), "add_many")
    with pytest.raises(OutcomeUnknown):
        await writer.create_many([a_draft("cat"), a_draft("dog")])
    store.recover()
    await until(lambda: resolver.known("cat") is not None and resolver.known("dog") is not None)


@pytest.mark.usefixtures("short_time_limits")
async def test_a_bulk_create_that_was_not_sent_in_time_is_withdrawn(
    writer: LinkWriter, store: FakeLinkRepository
) -> None:
    release = store.hold("add_many")
    drafts = [a_draft(f"c{number}") for number in range(link_writer.MAX_LISTS_IN_FLIGHT)]
    hanging = [asyncio.create_task(writer.create_many([draft])) for draft in drafts]
    await until(lambda: store.busy == len(hanging))
    with pytest.raises(StoreUnavailable):
        await writer.create_many([a_draft("late")])
    release.set()
    await asyncio.gather(*hanging, return_exceptions=True)
    assert "late" not in store.primary
