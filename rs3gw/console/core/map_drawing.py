"""Computes the replication map as SVG: places on a ring, or a matrix if there are many."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

RING_MAX = 8
MATRIX_MAX = 24
DOTS_MAX = 6
LABELS_MAX = 12
NAME_CHARS_MAX = 18
DETAIL_CHARS_MAX = 24
WORST_FIRST = ("bad", "warn", "info", "ok", "off")


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A region, or a node if there is only one region.

    Attributes:
        tone: Its worst state.
        dots: States of its nodes; empty if they are not known.
        page: Name of the admin page about it, with `query`.
    """

    name: str
    detail: str = ""
    tone: str = "ok"
    dots: tuple[str, ...] = ()
    is_here: bool = False
    page: str = ""
    query: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """Replication from one place to another.

    Attributes:
        tone: `ok`, `warn`, `bad`, `info` for a pause, `off` if it is not known.
        text: A short label, usually its lag.
        title: Full description, as a sentence.
    """

    source: str
    target: str
    tone: str
    text: str
    title: str
    rate_bytes_per_second: float = 0.0


@dataclass(frozen=True, slots=True)
class Dot:
    x: float
    y: float
    tone: str


@dataclass(frozen=True, slots=True)
class Box:
    """A place on the ring, with its centre. `count` replaces dots that do not fit."""

    place: Place
    x: float
    y: float
    width: float
    height: float
    dots: tuple[Dot, ...]
    count: str

    @property
    def left(self) -> float:
        return self.x - self.width / 2

    @property
    def top(self) -> float:
        return self.y - self.height / 2

    @property
    def short_name(self) -> str:
        return truncate(self.place.name, NAME_CHARS_MAX)

    @property
    def short_detail(self) -> str:
        return truncate(self.place.detail, DETAIL_CHARS_MAX)


@dataclass(frozen=True, slots=True)
class Line:
    """A route on the ring: a curve, its arrow head, and its label if there is room."""

    route: Route
    path: str
    head: str
    speed: int
    label_x: float
    label_y: float
    label_width: float

    @property
    def label_left(self) -> float:
        return self.label_x - self.label_width / 2


@dataclass(frozen=True, slots=True)
class Ring:
    shape: str
    width: int
    height: int
    boxes: tuple[Box, ...]
    lines: tuple[Line, ...]


@dataclass(frozen=True, slots=True)
class Matrix:
    """Routes by source and target. `left_out` counts places without problems that do not fit."""

    targets: tuple[str, ...]
    rows: tuple[tuple[str, tuple[Route | None, ...]], ...]
    left_out: int


def truncate(text: str, chars_max: int) -> str:
    return text if len(text) <= chars_max else text[: chars_max - 1] + "…"


def draw_ring(places: Sequence[Place], routes: Sequence[Route], *, is_tall: bool) -> Ring:
    """Draw 2 to `RING_MAX` places on a ring, this one first; `is_tall` is for narrow windows."""
    ordered = sorted(places, key=lambda place: (not place.is_here, place.name))
    width, height = _canvas_size(len(ordered), is_tall=is_tall)
    box_width, box_height = (138, 84) if is_tall else (164, 92)
    start_angle = -math.pi / 2 if is_tall else math.pi
    reach_x, reach_y = (width - box_width) / 2 - 3, (height - box_height) / 2 - 3
    boxes = {}
    for number, place in enumerate(ordered):
        angle = start_angle + 2 * math.pi * number / len(ordered)
        across, down = round(math.cos(angle), 6), round(math.sin(angle), 6)
        if is_tall and across:
            # Two boxes beside each other need the whole width.
            across = math.copysign(1, across)
        if len(ordered) == 1:
            across = down = 0
        x, y = width / 2 + reach_x * across, height / 2 + reach_y * down
        boxes[place.name] = _draw_box(place, round(x, 1), round(y, 1), box_width, box_height)
    drawn = [route for route in routes if {route.source, route.target} <= boxes.keys()]
    lines = _draw_lines(drawn, boxes)
    return Ring("tall" if is_tall else "wide", width, height, tuple(boxes.values()), lines)


def _canvas_size(count: int, *, is_tall: bool) -> tuple[int, int]:
    if is_tall:
        return 358, 110 if count == 1 else 270 if count == 2 else 130 + 75 * count
    return 760, 130 if count <= 2 else 400 if count <= 4 else 520


def _draw_box(place: Place, x: float, y: float, width: float, height: float) -> Box:
    dots: tuple[Dot, ...] = ()
    count = ""
    if len(place.dots) > DOTS_MAX:
        up = sum(tone != "bad" for tone in place.dots)
        count = f"{up}/{len(place.dots)} nodes up"
    elif place.dots:
        left = x - (len(place.dots) - 1) * 9
        dots = tuple(
            Dot(round(left + 18 * number, 1), y + 24, tone)
            for number, tone in enumerate(place.dots)
        )
    return Box(place, x, y, width, height, dots, count)


def _draw_lines(routes: Sequence[Route], boxes: Mapping[str, Box]) -> tuple[Line, ...]:
    pairs = {(route.source, route.target) for route in routes}
    has_room = len(routes) <= LABELS_MAX
    return tuple(
        _draw_line(
            route,
            boxes[route.source],
            boxes[route.target],
            is_double=(route.target, route.source) in pairs,
            is_labelled=has_room or route.tone in ("warn", "bad"),
        )
        for route in routes
        if route.source != route.target
    )


def _draw_line(route: Route, start: Box, end: Box, *, is_double: bool, is_labelled: bool) -> Line:
    """Return a curve between two boxes. Routes in both directions are drawn side by side."""
    length = math.hypot(end.x - start.x, end.y - start.y) or 1.0
    ux, uy = (end.x - start.x) / length, (end.y - start.y) / length
    apart = 15.0 if is_double else 0.0
    nx, ny = -uy * apart, ux * apart
    from_start, to_end = _distance_to_edge(start, ux, uy), _distance_to_edge(end, ux, uy)
    x1, y1 = start.x + ux * from_start + nx, start.y + uy * from_start + ny
    x2, y2 = end.x - ux * to_end + nx, end.y - uy * to_end + ny
    bend_x, bend_y = (x1 + x2) / 2 + nx * 0.6, (y1 + y2) / 2 + ny * 0.6
    # Near the source: in the middle of the ring many lines cross.
    share = 0.32
    rest = 1 - share
    label_x = rest**2 * x1 + 2 * rest * share * bend_x + share**2 * x2
    label_y = rest**2 * y1 + 2 * rest * share * bend_y + share**2 * y2
    return Line(
        route=route,
        path=f"M{x1:.1f} {y1:.1f}Q{bend_x:.1f} {bend_y:.1f} {x2:.1f} {y2:.1f}",
        head=_arrow_head(x2 - bend_x, y2 - bend_y, x2, y2),
        speed=0 if route.tone == "info" else _animation_speed(route.rate_bytes_per_second),
        label_x=round(label_x, 1),
        label_y=round(label_y, 1),
        label_width=16 + 6.6 * len(route.text) if is_labelled and route.text else 0,
    )


def _distance_to_edge(box: Box, ux: float, uy: float) -> float:
    """Return the distance from the centre of a box to just beyond its edge."""
    across = (box.width / 2 + 6) / abs(ux) if abs(ux) > 1e-6 else math.inf
    along = (box.height / 2 + 6) / abs(uy) if abs(uy) > 1e-6 else math.inf
    return min(across, along)


def _arrow_head(dx: float, dy: float, x: float, y: float) -> str:
    length = math.hypot(dx, dy) or 1.0
    ux, uy = dx / length * 9, dy / length * 9
    corners = [(x, y), (x - ux - uy / 2, y - uy + ux / 2), (x - ux + uy / 2, y - uy - ux / 2)]
    return " ".join(f"{cx:.1f},{cy:.1f}" for cx, cy in corners)


def _animation_speed(rate_bytes_per_second: float) -> int:
    """Return how fast the dots on a line move, 0 to 3."""
    steps = (1, 2**20, 20 * 2**20)
    return sum(rate_bytes_per_second >= step for step in steps)


def draw_matrix(places: Sequence[Place], routes: Sequence[Route]) -> Matrix:
    """Return routes by source and target. If there are too many, those with problems stay."""
    worst: dict[str, int] = {}
    for route in routes:
        harm = WORST_FIRST.index(route.tone)
        for name in (route.source, route.target):
            worst[name] = min(harm, worst.get(name, harm))
    known = {place.name for place in places}
    by_pair = {(r.source, r.target): r for r in routes if r.source in known and r.target in known}

    def worst_places(names: set[str]) -> tuple[str, ...]:
        ranked = sorted(names, key=lambda name: (worst[name], name))
        return tuple(sorted(ranked[:MATRIX_MAX]))

    sources = worst_places({source for source, _ in by_pair})
    targets = worst_places({target for _, target in by_pair})
    rows = tuple(
        (source, tuple(by_pair.get((source, target)) for target in targets)) for source in sources
    )
    return Matrix(targets, rows, len(known - {*sources, *targets}))
