"""The results of benchmarks. They are stored as JSON and shown as tables and charts."""

import statistics
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Self

import msgspec


@dataclass(frozen=True, slots=True)
class Goal:
    """The threshold is required, the target desired. If the figure has a baseline, both apply to the ratio."""

    threshold: float
    target: float | None = None
    less_is_better: bool = False

    def is_met_by(self, value: float) -> bool:
        return value <= self.threshold if self.less_is_better else value >= self.threshold

    def is_surpassed_by(self, value: float) -> bool:
        """Whether the value reaches the target, or the threshold if there is none."""
        best = self.threshold if self.target is None else self.target
        return value <= best if self.less_is_better else value >= best


IDLE_MIB = Goal(120, 60, less_is_better=True)  # memory of an idle process


@dataclass(frozen=True, slots=True)
class Figure:
    """Something that was measured, with a value for each round."""

    name: str
    unit: str
    values: list[float]
    baseline: list[float] | None = None  # the values to compare with, measured in the same run
    baseline_name: str = "nginx"
    goal: Goal | None = None
    scales: bool = True  # whether the goal depends on the speed of the machine

    @property
    def median(self) -> float:
        return statistics.median(self.values)

    @property
    def ratio(self) -> float | None:
        return self.median / statistics.median(self.baseline) if self.baseline else None


@dataclass(frozen=True, slots=True)
class Curve:
    """A chart with one or more lines."""

    title: str
    across: str  # the label of the horizontal axis
    up: str  # the label of the vertical axis
    lines: dict[str, list[tuple[float, float]]]


@dataclass(slots=True)
class Answer:
    """The result of one benchmark."""

    benchmark: str
    title: str
    command: str
    nginx_scale: float = 0.0  # the speed of nginx in the same run, relative to run.REFERENCE_NGINX
    seconds: float = 0.0
    processes: list[str] = field(default_factory=list)  # with their cores
    figures: list[Figure] = field(default_factory=list)
    curves: list[Curve] = field(default_factory=list)
    checks: list[str] = field(default_factory=list)  # the correctness checks that passed
    failure: str = ""
    date: str = field(default_factory=lambda: datetime.now(UTC).date().isoformat())
    hardware: str = ""  # set if this result is from an earlier run on another machine


@dataclass(slots=True)
class Results:
    """The results of one run on one machine."""

    machine: dict[str, str]
    effort: str
    started: str
    answers: list[Answer] = field(default_factory=list)

    def as_json(self) -> bytes:
        return msgspec.json.format(msgspec.json.encode(self), indent=1) + b"\n"

    @classmethod
    def from_json(cls, text: bytes) -> Self:
        return msgspec.json.decode(text, type=cls)
