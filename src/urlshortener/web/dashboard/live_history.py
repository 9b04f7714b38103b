"""The counts of the last minute, for the page "Live"."""

from collections import deque
from collections.abc import Mapping, Sequence
from itertools import pairwise, starmap
from typing import NamedTuple

SHOWN_SECONDS = 60
MAX_LINKS = 5
# A sample does not say in which order its links were clicked, so the page looks up the times of more than it shows.
# If even more links were clicked between two samples, it shows some of them, but perhaps not the last ones.
_MAX_RECENT_LINKS = 25


class _Sample(NamedTuple):
    at: float  # in seconds
    counted: int  # today
    waiting: int


def _has_waited(old: _Sample, new: _Sample) -> bool:
    return old.counted <= new.counted < old.counted + old.waiting


class LiveHistory:
    """Converts samples to one value for each second. The last second ends at the latest sample.

    Samples are taken when the page is requested, so they are irregular. Some requests also go to other replicas.
    """

    def __init__(self) -> None:
        self._samples = deque[_Sample]()

    def add(self, at: float, counted: int, waiting: int) -> None:
        """Add a sample. `counted` is the count of today, which restarts at midnight."""
        self._samples.append(_Sample(at, counted, waiting))
        while self._samples[0].at < at - SHOWN_SECONDS:
            self._samples.popleft()

    def repeat_last(self, at: float) -> None:
        """Note that the counts cannot be read. Clicks from the outage then appear when it ends."""
        if self._samples and self._samples[-1].at >= at - SHOWN_SECONDS:
            self.add(at, self._samples[-1].counted, self._samples[-1].waiting)

    @property
    def has_delays(self) -> bool:
        """Whether a click waited from one sample to the next. A shorter wait is normal."""
        return any(starmap(_has_waited, pairwise(self._samples)))

    @property
    def is_keeping_up(self) -> bool:
        """Whether there is a previous sample, and the clicks that were waiting then have been counted."""
        return len(self._samples) > 1 and not _has_waited(self._samples[-2], self._samples[-1])

    def counted_by_second(self) -> list[int]:
        """Return the clicks that were counted in each second. Between two samples, they are spread evenly."""
        totals = [round(self._counted_until(at)) for at in self._ends_of_seconds()]
        return [total - before for before, total in pairwise([0, *totals])]

    def waiting_by_second(self) -> list[int]:
        """Return the waiting clicks at the end of each second, according to the latest sample before it."""
        return [
            next((sample.waiting for sample in reversed(self._samples) if sample.at <= at), 0)
            for at in self._ends_of_seconds()
        ]

    def _ends_of_seconds(self) -> list[float]:
        end = self._samples[-1].at if self._samples else 0.0
        return [end - age for age in reversed(range(SHOWN_SECONDS))]

    def _counted_until(self, at: float) -> float:
        return sum(
            max(0, new.counted - old.counted) * (1 if new.at <= at else (at - old.at) / (new.at - old.at))
            for old, new in pairwise(self._samples)
            if old.at <= at
        )


class RecentLinks:
    """Finds the links that were clicked in the last minute, by comparing samples of today's clicks."""

    def __init__(self) -> None:
        self._clicks: Mapping[str, int] = {}
        self._sampled_at = float("-inf")
        self._clicked_at: dict[str, float] = {}

    def needs_restart(self, at: float) -> bool:
        """Whether there is no sample from the last minute to compare a new one with."""
        return self._sampled_at < at - SHOWN_SECONDS

    def restart(self, at: float, clicks: Mapping[str, int], ages: Mapping[str, float]) -> None:
        """Start again with this sample. `ages` has the seconds since the last click, by code."""
        self._clicked_at = {code: at - age for code, age in ages.items() if age <= SHOWN_SECONDS}
        self._clicks, self._sampled_at = clicks, at

    def add(self, at: float, clicks: Mapping[str, int]) -> None:
        """Add a sample of today's clicks by code. `at` is in seconds."""
        since = at - SHOWN_SECONDS
        self._clicked_at |= {code: at for code, count in clicks.items() if count != self._clicks.get(code)}
        self._clicked_at = {code: time for code, time in self._clicked_at.items() if time >= since and code in clicks}
        self._clicks, self._sampled_at = clicks, at

    def latest(self) -> Sequence[str]:
        """Return the codes of the links that were clicked last, oldest click first."""
        codes = sorted(self._clicked_at, key=lambda code: (self._clicked_at[code], self._clicks[code]))
        return codes[-_MAX_RECENT_LINKS:]
