"""Draws bar charts and line charts as SVG."""

import math
from collections.abc import Mapping, Sequence

HEIGHT = 100
_GAP = 0.15  # between two bars, relative to their distance
_MIN_HEIGHT = 2  # so that one click is visible beside a thousand
_MAX_LABELS = 7
_ROUND = (2, 4, 6, 8, 10, 12, 16, 20, 30, 40, 50, 60, 80, 100)
_INTERVALS = {1: 5, 2: 4, 3: 3, 4: 4, 5: 5, 6: 3, 8: 4, 12: 4, 16: 4}  # on the y-axis, by the maximum's leading digits


def round_up(count: int) -> int:
    """Round a count up for the top of a scale."""
    unit: int = 10 ** max(0, len(str(count)) - 2)
    return next(number * unit for number in _ROUND if number * unit >= count)


def ticks(top: int) -> Sequence[int]:
    """Return the y-axis ticks, from a result of `round_up` down to 0. They are round and evenly spaced."""
    intervals = min(top, _INTERVALS[int(str(top).rstrip("0"))])
    return range(top, -1, -top // intervals)


def bars(counts: Sequence[int], highest: int, gap: float = _GAP) -> str:
    """Return the `d` attribute of an SVG path that draws a bar for each count.

    The chart is `len(counts)` wide and HEIGHT high. A bar for the count `highest` has the full height.

    A single path needs much less markup than an element for each bar.
    """
    parts = []
    for position, count in enumerate(counts):
        if count:
            height = _height(count, highest)
            parts.append(f"M{position + gap / 2:g} {HEIGHT}v-{height:g}h{1 - gap:g}v{height:g}z")
    return "".join(parts)


def line(counts: Sequence[int], highest: int, start: int = 0) -> str:
    """Return an SVG path that connects the counts, beginning at the index `start`. The scale is that of `bars`.

    With round line caps, a single count appears as a dot. WebKit would stretch this dot if the path had no length.
    """
    points = [f"{position + 0.5} {HEIGHT - _height(count, highest):g}" for position, count in enumerate(counts)]
    return f"M{'L'.join(points[start:])}h.001" if points[start:] else ""


def area(counts: Sequence[int], highest: int) -> str:
    """Like `line`, but draw the area below the line."""
    return f"{line(counts, highest)}V{HEIGHT}H0.5z" if counts else ""


def label_positions(count: int) -> Mapping[int, float]:
    """Choose evenly spaced points to label. Map their positions to a percentage of the chart's width.

    The last point always has a label. If a centred label would not fit, it is right-aligned at 100 %.
    """
    step = math.ceil(count / _MAX_LABELS)
    margin = (step - 1) // 2
    points = reversed(range(count - 1, margin - 1, -step))
    percents = {point: round(100 * (point + 0.5) / count, 1) for point in points}
    return percents | {count - 1: 100} if margin else percents


def _height(count: int, highest: int) -> float:
    return max(_MIN_HEIGHT, round(HEIGHT * count / highest, 1)) if count else 0
