"""Draws bar charts as SVG."""

import math
from collections.abc import Mapping, Sequence

HEIGHT = 100
_GAP = 0.15  # between two bars, relative to their distance
_MIN_HEIGHT = 2  # so that one click is visible beside a thousand
_MAX_LABELS = 7
_ROUND = (2, 4, 6, 8, 10, 12, 16, 20, 30, 40, 50, 60, 80, 100)  # all are even


def round_up(count: int) -> int:
    """Round a count up for the top of a scale. The result is even, so the middle is a whole number."""
    unit: int = 10 ** max(0, len(str(count)) - 2)
    return next(number * unit for number in _ROUND if number * unit >= count)


def bars(counts: Sequence[int], highest: int) -> str:
    """Return the `d` attribute of an SVG path that draws a bar for each count.

    The chart is `len(counts)` wide and HEIGHT high. A bar for the count `highest` has the full height.

    A single path needs much less markup than an element for each bar.
    """
    parts = []
    for position, count in enumerate(counts):
        if count:
            height = max(_MIN_HEIGHT, round(HEIGHT * count / highest, 1))
            parts.append(f"M{position + _GAP / 2:g} {HEIGHT}v-{height:g}h{1 - _GAP:g}v{height:g}z")
    return "".join(parts)


def line(counts: Sequence[int], highest: int) -> str:
    """Like `bars`, but draw a line through the middle of their tops. It is empty if all counts are 0."""
    if not any(counts):
        return ""
    heights = (round(HEIGHT - HEIGHT * count / highest, 1) for count in counts)
    return "M" + "L".join(f"{position + 0.5} {height:g}" for position, height in enumerate(heights))


def label_positions(count: int) -> Mapping[int, float]:
    """Choose evenly spaced bars to label. Map their positions to their middles, in percent of the chart's width.

    If bars are narrow, those at the edges are not chosen, because their labels would not fit.
    """
    step = math.ceil(count / _MAX_LABELS)
    return {bar: round(100 * (bar + 0.5) / count, 1) for bar in range(step // 2, count - (step - 1) // 2, step)}
