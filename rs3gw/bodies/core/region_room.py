"""How much clients can still write to a region."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from functools import lru_cache

from cluster.core.placement import SHARDS
from rs3gw.bodies.core.body_facts import (
    BodyState,
    MemberState,
    RegionState,
    Use,
)
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.copy_targets import targets
from rs3gw.bodies.core.node_room import UNLIMITED, Room

_SAMPLE = [f"{shard:03x}" for shard in range(0, SHARDS, 4)]


def writable_bytes(plan: Plan, rooms: Mapping[str, Room], replication_factor: int) -> int | None:
    """Return the bytes of new objects that can get all their copies; None if there is no limit.

    Nodes fill at the rates that the plan gives them. Whenever one is full, the next ones in order
    stand in for it, until too few are left.

    Args:
        rooms: A member that is not named takes nothing.
    """
    takers = [member.node_id for member in plan.members if member.weight > 0]
    copies = min(replication_factor or len(takers), len(takers))
    free = {name: float(rooms[name].free_bytes) for name in takers if name in rooms}
    written = 0.0
    while len(with_room := {n for n in takers if free.get(n, 0) >= 1}) >= max(1, copies):
        rates = _shares(plan, copies, frozenset(with_room))
        step, filled = min((free[name] / rate, name) for name, rate in rates.items())
        if free[filled] > UNLIMITED.free_bytes / 2:
            return None
        written += step
        for name, rate in rates.items():
            free[name] -= step * rate
        free[filled] = 0
    return round(written)


@lru_cache(maxsize=64)
def _shares(plan: Plan, copies: int, with_room: frozenset[str]) -> Mapping[str, float]:
    """Return the part of all new bodies that each member gets while only some have room."""
    states = {
        member.node_id: MemberState(
            zone=member.failure_domain,
            room=UNLIMITED if member.node_id in with_room else Room(0, 0),
        )
        for member in plan.members
    }
    region = RegionState(own="", members=states, factor=copies)
    sample = _SAMPLE if copies < len(with_room) else _SAMPLE[:1]
    shares: dict[str, float] = defaultdict(float)
    for order, shards in Counter(tuple(plan.holders(shard, 0)) for shard in sample).items():
        body = BodyState(size_bytes=1, use=Use.NEEDED, held={}, files={}, order=order)
        for name in targets(body, region):
            shares[name] += shards / len(sample)
    return shares
