"""The background jobs that delete expired data and report missing events."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import cast

import pytest

from tests.analytics.jobs import running, until
from urlshortener.analytics import maintenance
from urlshortener.analytics.repository import AnalyticsRepository, Gap
from urlshortener.errors import StoreUnavailable
from urlshortener.telemetry import COUNTS_MISSING

NOW = datetime(2026, 11, 23, 10, tzinfo=UTC)


class FakeRepository:
    def __init__(self) -> None:
        self.is_unavailable = False
        self.gaps: list[Gap] = []
        self.clean_ups: list[datetime] = []
        self.calls = 0

    async def clean_up(self, now: datetime) -> None:
        self.clean_ups.append(now)
        self._call()

    async def find_gaps(self) -> Sequence[Gap]:
        self._call()
        return self.gaps

    def _call(self) -> None:
        self.calls += 1
        if self.is_unavailable:
            raise StoreUnavailable("unavailable")


@pytest.fixture
def repository() -> FakeRepository:
    return FakeRepository()


async def test_clean_up_continues_after_an_outage(repository: FakeRepository, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maintenance, "_CLEAN_UP_SECONDS", 0.001)
    repository.is_unavailable = True
    async with running(maintenance.clean_up_regularly(cast(AnalyticsRepository, repository), lambda: NOW)):
        await until(lambda: repository.calls == 1)
        repository.is_unavailable = False
        await until(lambda: repository.calls == 3)
    assert repository.clean_ups == [NOW] * 3


async def test_a_metric_shows_missing_events_by_shortener_and_hour(
    repository: FakeRepository, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "_REPORT_SECONDS", 0)
    monkeypatch.setattr(maintenance, "_MAX_LABELLED_GAPS", 2)
    hours = [NOW - timedelta(hours=hour) for hour in range(4)]
    repository.gaps = [Gap("pod-1", f"epoch-{number}", hour, 3) for number, hour in enumerate(hours)]

    def metric() -> dict[tuple[str, str], float]:
        (family,) = COUNTS_MISSING.collect()
        return {(sample.labels["shortener"], sample.labels["hour"]): sample.value for sample in family.samples}

    async with running(maintenance.report_gaps_regularly(cast(AnalyticsRepository, repository))):
        expected = {("pod-1", "2026-11-23T10"): 3, ("pod-1", "2026-11-23T09"): 3, ("others", "others"): 6}
        await until(lambda: metric() == expected)
        repository.is_unavailable = True
        calls = repository.calls
        await until(lambda: repository.calls > calls + 5)
        assert metric() == expected, "an outage does not reset the metric"
        repository.is_unavailable, repository.gaps = False, []
        await until(lambda: metric() == {})
