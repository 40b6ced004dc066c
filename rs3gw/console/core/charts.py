"""Computes the chart of lag by link, and small charts without axes, for SVG.

Positions are in percent, so that the chart fits any width while its text keeps its size. They are
strings with a decimal point, because templates would write a comma in some languages.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from rs3gw.common.units import format_duration

LAG_SECONDS_MIN = 0.1
TICKS_SECONDS = (0.1, 1, 10, 60, 600, 3600, 36_000, 86_400, 864_000)
TIME_LABELS_MAX = 6
SPARK_WIDTH = 120
SPARK_HEIGHT = 32
SPARK_TOP = 2


@dataclass(frozen=True, slots=True)
class Tick:
    """A label and its position, in percent from the left or the top."""

    at: str
    text: str


@dataclass(frozen=True, slots=True)
class Line:
    """The lag of one link: its path in a drawing of 100 by 100, and its newest value."""

    name: str
    path: str
    latest: str


@dataclass(frozen=True, slots=True)
class Column:
    """One step of time: a column of the chart that shows its values on hover."""

    left: str
    width: str
    text: str


@dataclass(frozen=True, slots=True)
class Chart:
    lines: tuple[Line, ...]
    heights: tuple[Tick, ...]
    times: tuple[Tick, ...]
    target: Tick
    moments: tuple[Column, ...]


def lag_chart(
    at: Sequence[datetime], lags: Mapping[str, Sequence[float | None]], target_seconds: float
) -> Chart:
    """Return the chart on a logarithmic scale.

    `lags` has the lag of each link at each step, None where nothing was measured.
    """
    measured = [lag for steps in lags.values() for lag in steps if lag is not None]
    top_seconds = max(4 * target_seconds, 1.5 * max(measured, default=0.0))

    def height(seconds: float) -> float:
        share = math.log(max(seconds, LAG_SECONDS_MIN) / LAG_SECONDS_MIN)
        return 100 - 100 * share / math.log(top_seconds / LAG_SECONDS_MIN)

    step = 100 / max(1, len(at) - 1)
    every = math.ceil(len(at) / TIME_LABELS_MAX)
    return Chart(
        lines=tuple(
            Line(
                name=name,
                path=_svg_path([None if lag is None else height(lag) for lag in steps], step),
                latest=_lag_text(next((lag for lag in reversed(steps) if lag is not None), None)),
            )
            for name, steps in lags.items()
        ),
        heights=tuple(
            Tick(_format_percent(height(tick)), format_duration(tick))
            for tick in TICKS_SECONDS
            if LAG_SECONDS_MIN < tick < top_seconds
        ),
        times=tuple(
            Tick(_format_percent(number * step), f"{moment:%H:%M}")
            for number, moment in enumerate(at)
            if number % every == every // 2
        ),
        target=Tick(_format_percent(height(target_seconds)), format_duration(target_seconds)),
        moments=tuple(
            Column(
                left=_format_percent((number - 0.5) * step),
                width=_format_percent(step),
                text=f"{moment:%H:%M} UTC"
                + "".join(f"\n{name}: {_lag_text(steps[number])}" for name, steps in lags.items()),
            )
            for number, moment in enumerate(at)
        ),
    )


def _svg_path(heights: Sequence[float | None], step: float) -> str:
    """Return a path through the known heights, with gaps where one is missing."""
    commands = []
    previous = None
    for number, height in enumerate(heights):
        if height is not None:
            place = f"{number * step:.2f} {height:.2f}"
            # A line of length 0 draws a dot, so an isolated value is visible.
            commands.append(f"M{place}h0" if previous is None else f"L{place}")
        previous = height
    return "".join(commands)


def _format_percent(share: float) -> str:
    return f"{share:.2f}%"


def _lag_text(seconds: float | None) -> str:
    return "–" if seconds is None else format_duration(seconds)


@dataclass(frozen=True, slots=True)
class Sparkline:
    """A line and the area below it; both "" when there is nothing to draw."""

    line: str = ""
    area: str = ""


def sparkline(values: Sequence[float | None]) -> Sparkline:
    """Return a line over equal steps of time, with a gap where a value is missing.

    It begins at 0, so that small changes look small.
    """
    highest = max((value for value in values if value is not None), default=0.0) or 1.0
    step = SPARK_WIDTH / max(1, len(values) - 1)
    runs: list[list[tuple[float, float]]] = [[]]
    for number, value in enumerate(values):
        if value is None:
            runs.append([])
        else:
            height = (SPARK_HEIGHT - SPARK_TOP - 1) * value / highest
            runs[-1].append((round(number * step, 1), round(SPARK_HEIGHT - 1 - height, 1)))
    drawn = [run for run in runs if len(run) > 1]
    return Sparkline(
        line="".join(_polyline(run) for run in drawn),
        area="".join(
            f"{_polyline(run)}L{run[-1][0]:g} {SPARK_HEIGHT}L{run[0][0]:g} {SPARK_HEIGHT}Z"
            for run in drawn
        ),
    )


def _polyline(points: Sequence[tuple[float, float]]) -> str:
    return "M" + "L".join(f"{x:g} {y:g}" for x, y in points)
