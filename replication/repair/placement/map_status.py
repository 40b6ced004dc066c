"""Describes the map, and what the change to a map by size would cost and gain."""

from dataclasses import dataclass
from functools import lru_cache

from cluster import selectors as cluster
from replication.repair.placement import map_versions, move_previews
from rs3gw.bodies import body_holders
from rs3gw.bodies.core import piece_room
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.bodies.core.region_room import writable_bytes
from rs3gw.common.units import format_bytes

# The overview recommends the change from this gain on.
GAIN_FRACTION_MIN = 0.05


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeShare:
    """The part of all large objects of which a node keeps a copy."""

    node_id: str
    zone: str
    size_bytes: int | None
    share_percent: float
    offered_percent: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class MapOffer:
    """The change to a map that weighs nodes by their size."""

    moved_bytes: int
    capacity_bytes: int | None
    offered_capacity_bytes: int | None
    sentence: str


@dataclass(frozen=True, slots=True, kw_only=True)
class PlacementMap:
    """The map that places large objects on nodes."""

    version: int
    is_by_size: bool
    nodes: list[NodeShare]
    offer: MapOffer | None
    obstacle: str


def status() -> PlacementMap:
    now, plan, offered = body_holders.current_inputs(), body_holders.current_plan(), _offered_plan()
    shares = move_previews.shares_of(plan)
    then = offered and move_previews.shares_of(offered)
    nodes = [
        NodeShare(
            node_id=node.node_id,
            zone=node.zone,
            size_bytes=node.size_bytes or None,
            share_percent=round(100 * shares.get(node.node_id, 0), 1),
            offered_percent=round(100 * then.get(node.node_id, 0), 1) if then else None,
        )
        for node in now.nodes
    ]
    return PlacementMap(
        version=now.stored.version,
        is_by_size=now.stored.is_by_size,
        nodes=nodes,
        offer=offer(),
        obstacle="" if now.stored.is_by_size else map_versions.why_not_changeable(),
    )


def offer() -> MapOffer | None:
    if (offered := _offered_plan()) is None:
        return None
    moved_bytes = sum(move.load.size_bytes for move in move_previews.preview(offered).moves)
    before, after = _capacity(body_holders.current_plan()), _capacity(offered)
    sentence = f"Placing objects by the size of the nodes moves {format_bytes(moved_bytes)}."
    if before is not None and after is not None:
        sentence += (
            f" The region then holds {format_bytes(after)} instead of {format_bytes(before)}."
        )
    return MapOffer(
        moved_bytes=moved_bytes,
        capacity_bytes=before,
        offered_capacity_bytes=after,
        sentence=sentence,
    )


def worthwhile_gain_bytes() -> int:
    """Return the room that the offer gains; 0 if that is little. It needs no query."""
    if (offered := _offered_plan()) is None:
        return 0
    before, after = _capacity(body_holders.current_plan()), _capacity(offered)
    return after - before if before and after and after > (1 + GAIN_FRACTION_MIN) * before else 0


def _offered_plan() -> Plan | None:
    now = body_holders.current_inputs()
    if now.stored.is_by_size or cluster.too_old_members():
        return None
    return now.by_size().plan()


def _capacity(plan: Plan) -> int | None:
    if plan.protection and plan.protection.scheme:
        # Pieces are placed by size under either map.
        return piece_room.storable_bytes(plan.protection, plan.protection.machines, large_share=1)
    sizes = tuple((node.node_id, node.size_bytes) for node in cluster.members())
    return _capacity_of(plan, sizes, body_holders.replication_factor())


@lru_cache(maxsize=4)
def _capacity_of(plan: Plan, sizes: tuple[tuple[str, int], ...], factor: int) -> int | None:
    rooms = {name: Room(size, size) if size else UNLIMITED for name, size in sizes}
    return writable_bytes(plan, rooms, factor)
