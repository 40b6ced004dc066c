"""The map as the region stores it, and the plan that follows from it and the members."""

import base64
import math
import struct
import zlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache

from cluster.core.placement import SHARDS, Member
from rs3gw.bodies.core.admissions import Admitted
from rs3gw.bodies.core.body_placement import NodeView, Plan, Weighing
from rs3gw.bodies.core.piece_plans import node_of
from rs3gw.bodies.core.schemes import Scheme
from rs3gw.bodies.core.shard_map import ShardMap, adapt, compact, ranked_map

# The size of a pool that others use too changes all the time.
SIZE_TOLERANCE = 0.03
TERABYTE = 10**12


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredMap:
    """One version of the map.

    Attributes:
        is_by_size: False for a region from before 0.4.0, until an operator changes it. Its holders
            are those of `cluster.core.placement`, so it needs no `slots`.
        sizes: The bytes by which each member is weighed, also one that is absent.
        slots: For each slot of each shard, the place of its holder in `takers`, from 1.
        former: See `ShardMap`.
        scheme: In the map of pieces, whose `takers` are seats.
        disks: In that map, the disks of each member, for one that comes back and names none yet.
        admitted: The nodes and the replication factor for which the region has found room. It is
            set in the map of pieces once the region has so many bodies that a change may not fit.
            From then on, `scheme` also changes only with a new version of the map.
    """

    version: int = 0
    is_by_size: bool = True
    takers: tuple[Member, ...] = ()
    sizes: dict[str, int] = field(default_factory=dict, hash=False)
    slots: str = ""
    former: dict[str, str] = field(default_factory=dict, hash=False)
    scheme: Scheme | None = None
    disks: dict[str, tuple[int, ...]] = field(default_factory=dict, hash=False)
    admitted: Admitted | None = None


def outranks(one: StoredMap | None, other: StoredMap | None) -> bool:
    """Return whether a map stays although another was written later, by a node that lacked it."""
    if one is None or other is None:
        return False
    return (one.is_by_size, one.version) > (other.is_by_size, other.version)


def backdate_given_up(
    nodes: Sequence[NodeView], stored: StoredMap, latest: float
) -> list[NodeView]:
    """Date the failures that the map has dealt with `latest` at most: a new node must not wait."""
    absent = stored.sizes.keys() - {m.node_id for m in stored.takers} if stored.takers else set()
    return [
        replace(node, failed_since=min(node.failed_since, latest))
        if node.failed_since and node.node_id in absent and node.weight and not node.is_leaving
        else node
        for node in nodes
    ]


def apply_map(ranked: Plan, nodes: Sequence[NodeView], stored: StoredMap, factor: int) -> Plan:
    """Return the plan of `make_plan` with the weights and slots that follow from a stored map."""
    if not stored.is_by_size or not factor:
        return ranked
    weights = node_weights(nodes, stored.sizes)
    members = tuple(replace(m, weight=m.weight and weights[m.node_id]) for m in ranked.members)
    if stored.slots:
        before = unpack_map(stored)
    elif sum(node.weight > 0 for node in nodes) > factor:
        before = ranked_map(ranked.members, factor)
    else:
        # Every member holds everything.
        return ranked
    return replace(ranked, members=members, shard_map=adapt(before, members, factor))


def node_weights(nodes: Sequence[NodeView], stored_sizes: Mapping[str, int]) -> dict[str, float]:
    """A weight of 1 is an average node without the setting, or a TB if any node has `auto`."""
    weighed = [node for node in nodes if node.weighing is not Weighing.FIXED]
    sizes = {node.node_id: stored_sizes.get(node.node_id) or node.size_bytes for node in weighed}
    known = [size for size in sizes.values() if size]
    mean = sum(known) / len(known) if known else TERABYTE
    unit = TERABYTE if any(node.weighing is Weighing.TERABYTES for node in nodes) else mean
    fixed = {node.node_id: node.weight for node in nodes}
    return fixed | {name: (size or mean) / unit for name, size in sizes.items()}


def resized(nodes: Sequence[NodeView], stored: StoredMap) -> dict[str, int]:
    """Return the members whose size is no longer the stored one, with their new size."""
    return {
        node.node_id: node.size_bytes
        for node in nodes
        if node.size_bytes
        and not math.isclose(
            node.size_bytes, stored.sizes.get(node.node_id, 0), rel_tol=SIZE_TOLERANCE
        )
    }


def with_plan(stored: StoredMap, plan: Plan, nodes: Sequence[NodeView]) -> StoredMap:
    """Return the map with the plan that `apply_map` made of it; the version stays."""
    sizes = {node.node_id: stored.sizes.get(node.node_id) or node.size_bytes for node in nodes}
    takers = tuple(member for member in plan.members if member.weight > 0)
    return replace(with_slots(stored, plan.shard_map, sizes), takers=takers, sizes=sizes)


def with_slots(stored: StoredMap, slots: ShardMap | None, nodes: Collection[str]) -> StoredMap:
    """Return the map with these slots, and with the former slots of these nodes only."""
    if slots is None:
        return replace(stored, takers=(), slots="", former={})
    if stored.slots and slots == unpack_map(stored):
        packed, former = stored.slots, stored.former
    else:
        places = {"": 0} | {member.node_id: n for n, member in enumerate(slots.takers, 1)}
        numbers = [places[name] for row in slots.rows for name in row]
        packed = _pack(struct.pack(f">{len(numbers)}H", *numbers))
        former = {name: _pack(own) for name, own in slots.former.items()}
    former = {name: own for name, own in former.items() if node_of(name) in nodes}
    return replace(stored, takers=slots.takers, slots=packed, former=former)


@lru_cache(maxsize=4)
def unpack_map(stored: StoredMap) -> ShardMap:
    names = ["", *(member.node_id for member in stored.takers)]
    data = _unpack(stored.slots)
    rows = struct.iter_unpack(f">{len(data) // (2 * SHARDS)}H", data)
    return ShardMap(
        takers=stored.takers,
        rows=compact([[names[number] for number in row] for row in rows]),
        former={name: _unpack(own) for name, own in stored.former.items()},
    )


def _pack(data: bytes) -> str:
    return base64.b64encode(zlib.compress(data)).decode()


def _unpack(text: str) -> bytes:
    return zlib.decompress(base64.b64decode(text))
