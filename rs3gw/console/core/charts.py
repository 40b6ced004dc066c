"""Computes the chart of lag by link, and small charts without axes, for SVG.

Positions are in percent, so that the chart fits any width while its text keeps its size. They are
strings with a decimal point, because templates would write a comma in some languages.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from rs3gw.common.units import format_duration

LEAST_SECONDS = 0.1
TICKS_SECONDS = (0.1, 1, 10, 60, 600, 3600, 36_000, 86_400, 864_000)
TIMES_MAX = 6
SPARK_WIDTH = 120
SPARK_HEIGHT = 32
SPARK_TOP = 2


@dataclass(frozen=True, slots=True)
class Mark:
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
class Moment:
    """One step of time: a column of the chart that shows its values on hover."""

    left: str
    width: str
    text: str


@dataclass(frozen=True, slots=True)
class Chart:
    lines: tuple[Line, ...]
    heights: tuple[Mark, ...]
    times: tuple[Mark, ...]
    target: Mark
    moments: tuple[Moment, ...]


def lag_chart(
    at: Sequence[datetime], lags: Mapping[str, Sequence[float | None]], target_seconds: float
) -> Chart:
    """Return the chart on a logarithmic scale.

    `lags` has the lag of each link at each step, None where nothing was measured.
    """
    known = [lag for steps in lags.values() for lag in steps if lag is not None]
    most = max(4 * target_seconds, 1.5 * max(known, default=0.0))

    def height(seconds: float) -> float:
        share = math.log(max(seconds, LEAST_SECONDS) / LEAST_SECONDS)
        return 100 - 100 * share / math.log(most / LEAST_SECONDS)

    step = 100 / max(1, len(at) - 1)
    every = math.ceil(len(at) / TIMES_MAX)
    return Chart(
        lines=tuple(
            Line(
                name=name,
                path=_path([None if lag is None else height(lag) for lag in steps], step),
                latest=_said(next((lag for lag in reversed(steps) if lag is not None), None)),
            )
            for name, steps in lags.items()
        ),
        heights=tuple(
            Mark(_percent(height(tick)), format_duration(tick))
            for tick in TICKS_SECONDS
            if LEAST_SECONDS < tick < most
        ),
        times=tuple(
            Mark(_percent(number * step), f"{moment:%H:%M}")
            for number, moment in enumerate(at)
            if number % every == every // 2
        ),
        target=Mark(_percent(height(target_seconds)), format_duration(target_seconds)),
        moments=tuple(
            Moment(
                left=_percent((number - 0.5) * step),
                width=_percent(step),
                text=f"{moment:%H:%M} UTC"
                + "".join(f"\n{name}: {_said(steps[number])}" for name, steps in lags.items()),
            )
            for number, moment in enumerate(at)
        ),
    )


def _path(heights: Sequence[float | None], step: float) -> str:
    """Return a path through the known heights, with gaps where one is missing."""
    drawn = []
    former = None
    for number, height in enumerate(heights):
        if height is not None:
            place = f"{number * step:.2f} {height:.2f}"
            # A line of length 0 draws a dot, so an isolated value is visible.
            drawn.append(f"M{place}h0" if former is None else f"L{place}")
        former = height
    return "".join(drawn)


def _percent(share: float) -> str:
    return f"{share:.2f}%"


def _said(seconds: float | None) -> str:
    return "–" if seconds is None else format_duration(seconds)


@dataclass(frozen=True, slots=True)
class Spark:
    """A line and the area below it; both "" when there is nothing to draw."""

    line: str = ""
    area: str = ""


def spark(values: Sequence[float | None]) -> Spark:
    """Return a line over equal steps of time, with a gap where a value is missing.

    It begins at 0, so that small changes look small.
    """
    most = max((value for value in values if value is not None), default=0.0) or 1.0
    step = SPARK_WIDTH / max(1, len(values) - 1)
    runs: list[list[tuple[float, float]]] = [[]]
    for number, value in enumerate(values):
        if value is None:
            runs.append([])
        else:
            height = (SPARK_HEIGHT - SPARK_TOP - 1) * value / most
            runs[-1].append((round(number * step, 1), round(SPARK_HEIGHT - 1 - height, 1)))
    drawn = [run for run in runs if len(run) > 1]
    return Spark(
        line="".join(_through(run) for run in drawn),
        area="".join(
            f"{_through(run)}L{run[-1][0]:g} {SPARK_HEIGHT}L{run[0][0]:g} {SPARK_HEIGHT}Z"
            for run in drawn
        ),
    )


def _through(points: Sequence[tuple[float, float]]) -> str:
    return "M" + "L".join(f"{x:g} {y:g}" for x, y in points)
