"""Tests the spool with random sequences of operations, restarts and kills."""

import asyncio
from pathlib import Path

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from tests.events.spools import (
    append_event,
    identities,
    open_spool,
    simulate_kill,
)
from urlshortener.events.spool.spool import SpoolBatch


class SpoolModel(RuleBasedStateMachine):
    """Appends and takes events and marks them as done, in any order, with rewinds, restarts and kills."""

    folder: Path

    def __init__(self) -> None:
        super().__init__()
        self.loop = asyncio.new_event_loop()
        self.root = type(self).folder / str(len(list(type(self).folder.iterdir())))
        self.root.mkdir()
        self.spool = open_spool(self.root)
        self.appended: set[tuple[str, int]] = set()
        self.done: set[tuple[str, int]] = set()
        self.out: list[SpoolBatch] = []
        self.next_seq = 0

    def teardown(self) -> None:
        self.rewind()
        while (batch := self._take(256)) is not None:
            self._finish(batch)
        self.spool.close()
        self.loop.close()
        assert self.done == self.appended

    def _take(self, max_events: int) -> SpoolBatch | None:
        return self.spool._take(max_events)

    def _finish(self, batch: SpoolBatch) -> None:
        async def done() -> None:
            self.spool.done(batch)

        self.loop.run_until_complete(done())
        self.done |= set(identities(batch))

    @rule(count=st.integers(1, 5))
    def append(self, count: int) -> None:
        async def append() -> None:
            await asyncio.gather(*(append_event(self.spool) for _ in range(count)))

        self.loop.run_until_complete(append())
        self.appended |= {(self.spool.epoch, self.next_seq + n) for n in range(count)}
        self.next_seq += count

    @rule(max_events=st.integers(1, 8))
    def take(self, max_events: int) -> None:
        batch = self._take(max_events)
        if batch is not None:
            assert set(identities(batch)) <= self.appended
            assert not set(identities(batch)) & {i for out in self.out for i in identities(out)}
            self.out.append(batch)

    @rule(position=st.integers(0, 24))
    def finish(self, position: int) -> None:
        # No precondition: the same steps do not always take the same batches, and Hypothesis would report that.
        if self.out:
            self._finish(self.out.pop(position % len(self.out)))

    @rule()
    def rewind(self) -> None:
        self.spool.rewind()
        self.out.clear()

    @rule()
    def retire(self) -> None:
        self.spool._own.retire_segment()

    @rule(cleanly=st.booleans())
    def restart(self, cleanly: bool) -> None:
        if cleanly:
            self.spool.close()
        else:
            simulate_kill(self.spool)
        self.spool = open_spool(self.root)
        self.out.clear()
        self.next_seq = 0

    @invariant()
    def unsent_includes_all_events_that_are_not_done(self) -> None:
        left = len(self.appended - self.done)
        # `unsent` counts all epochs that still wait for adoption as one event.
        assert self.spool.unsent >= (min(left, 1) if self.spool._adopted.has_more else left)


def test_no_sequence_of_operations_loses_or_invents_events(tmp_path: Path) -> None:
    from hypothesis.stateful import run_state_machine_as_test

    class Model(SpoolModel):
        folder = tmp_path

    run_state_machine_as_test(
        Model,
        settings=settings(
            max_examples=60, stateful_step_count=25, deadline=None, suppress_health_check=list(HealthCheck)
        ),
    )
