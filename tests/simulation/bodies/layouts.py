"""The regions of the simulation, and their maps. A map takes long to make, so seeds share them."""

from functools import cache
from typing import NamedTuple

from rs3gw.bodies.core.body_placement import NodeView, make_plan
from rs3gw.bodies.core.stored_map import StoredMap, apply_map, with_plan

UNIT_BYTES = 2**30
# Only these leave, or are away for long.
MOVING = ("a", "b")


class Layout(NamedTuple):
    factor: int
    units: tuple[int, ...]
    zones: str = ""

    def views(self, *, leaving=(), given_up=()):
        return [
            NodeView(
                node_id=name,
                size_bytes=units * UNIT_BYTES,
                zone=self.zones[number : number + 1],
                is_leaving=name in leaving,
                failed_since=0.0 if name in given_up else None,
            )
            for number, (name, units) in enumerate(zip("abcdef", self.units, strict=False))
        ]


LAYOUTS = (
    Layout(2, (48, 48, 48, 144)),
    Layout(2, (48, 48, 96, 96, 192), "xyxyz"),
    Layout(1, (48, 96, 48)),
    Layout(3, (48, 48, 48, 96, 96), "xxyyz"),
)


def _plan(views, stored, factor):
    return apply_map(make_plan(views, now=1.0, rebuild_after_seconds=1.0), views, stored, factor)


@cache
def _stored_map(layout):
    views = layout.views()
    return with_plan(StoredMap(), _plan(views, StoredMap(), layout.factor), views)


@cache
def plan_of(layout, *, is_by_size=True, leaving=(), given_up=()):
    stored = _stored_map(layout) if is_by_size else StoredMap(is_by_size=False)
    return _plan(layout.views(leaving=leaving, given_up=given_up), stored, layout.factor)
