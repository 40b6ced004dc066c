"""The nodes that should have a whole copy of a body now."""

from collections.abc import Sequence

from rs3gw.bodies.core.body_facts import (
    BodyState,
    RegionState,
    Step,
)
from rs3gw.bodies.core.node_room import Room


def holders_of(body: BodyState, region: RegionState) -> Sequence[str]:
    return body.order[: region.factor or None]


def room_for(body: BodyState, room: Room) -> int:
    """Return the bytes that a new copy may take: rebuilds and moves leave some to clients."""
    is_rebuild = body.was_protected and body.requested is not Step.FETCH and body.nodes
    return room.rebuild_bytes if is_rebuild else room.free_bytes


def targets(body: BodyState, region: RegionState, *, only_up: bool = False) -> list[str]:
    """Return the nodes that should have a body now: its holders, and stand-ins for full ones.

    A holder that is down is waited for, unless `only_up`. There are fewer nodes than wanted if too
    few have room.
    """
    members, holders, having = region.members, holders_of(body, region), body.nodes

    def can_keep(node: str) -> bool:
        state = members[node]
        if only_up and not state.is_up:
            return False
        if node in having:
            return True
        # Two nodes must never each wait for the other. At worst both fetch, and one drops.
        is_exact = node == region.own or only_up
        room_bytes = room_for(body, state.room) if is_exact else state.room.certain_bytes
        has_room = body.size_bytes <= room_bytes
        if node in holders:
            return has_room or not state.is_known or state.is_under_maintenance
        return has_room and state.is_up and (state.is_known or only_up)

    chosen = list(filter(can_keep, holders))
    if len(chosen) == len(holders):
        return chosen
    stand_ins = list(filter(can_keep, body.order[len(holders) :]))
    while stand_ins and len(chosen) < len(holders):
        zones = {members[node].zone for node in chosen}
        best = min(stand_ins, key=lambda n: (members[n].zone in zones, n not in having))
        stand_ins.remove(best)
        chosen.append(best)
    return chosen
