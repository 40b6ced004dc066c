"""Looks at the room before a node leaves, is removed or is rebuilt."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from cluster import selectors as cluster
from cluster.services.errors import ClusterConflict
from replication.repair.core import piece_loads, plan_texts
from replication.repair.core.room_for_copies import RoomCheck, check_room
from replication.repair.placement import goal_checks, move_previews
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import current_plan
from rs3gw.bodies.core import holdings, piece_room
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.member_room import room_of
from rs3gw.storage.core.pieces import Piece


def room_after(node_id: str, *, is_leave: bool = False) -> RoomCheck:
    """Like `room_without`, for a node that goes for good: then the scheme may change."""
    if plan := current_plan().protection:
        return goal_checks.without_node(plan, node_id, is_leave=is_leave)
    return room_without([node_id], is_leave=is_leave)


def room_without(node_ids: Collection[str], *, is_leave: bool = False) -> RoomCheck:
    """Return whether the others can restore all copies; the sentence is "" if none is needed.

    Args:
        is_leave: Whether the nodes hand their bodies over. Otherwise what only they have is lost.
    """
    if plan := current_plan().protection:
        has_rebuild = node_ids and piece_room.working(plan, node_ids)
        return goal_checks.check(plan, node_ids) if has_rebuild else RoomCheck()
    groups = estimated_groups() if copy_counts.coverage().incomplete else copy_counts.groups()
    theirs = {nodes: load for nodes, load in groups.items() if not nodes.isdisjoint(node_ids)}
    if is_leave and not _check(theirs, node_ids, is_leave=True).needed_bytes:
        return RoomCheck()
    down = [node.node_id for node in cluster.absent_peers()]
    # A leaving node waits for nobody, so those that are up take all copies of its bodies.
    if is_leave and down and not (check := _check(theirs, [*node_ids, *down], is_leave=True)).fits:
        return replace(check, sentence=f"{check.sentence} Down: {', '.join(down)}.")
    # Copies that are missing already compete for the same room.
    return _check(groups, node_ids, is_leave=is_leave)


def room_for_rebuild() -> RoomCheck:
    """Return whether the copies that are missing now will fit."""
    if plan := current_plan().protection:
        tally, lacks_disks = copy_counts.tally(), any(piece_room.lack(plan, is_coded=True))
        has_rebuild = tally.is_counted and tally.short.bodies and not lacks_disks
        return goal_checks.check(plan) if has_rebuild else RoomCheck()
    members = {member.node_id for member in current_plan().members}
    if len(members) < 2:
        return RoomCheck()
    check = _check(copy_counts.groups(), (), is_leave=False)
    if not check.fits:
        # New bodies only seem to lack a copy until its report has been read.
        check = _check(copy_counts.tally().groups, (), is_leave=False)
    is_known = check.fits or members.isdisjoint(copy_counts.coverage().incomplete)
    return check if is_known else RoomCheck()


def require_room_to_leave(node_id: str) -> None:
    check = room_after(node_id, is_leave=True)
    if not check.fits and current_plan().protection:
        raise ClusterConflict(f"{node_id} cannot leave. {check.sentence} {plan_texts.CURE}")
    if not check.fits:
        raise ClusterConflict(
            f"{node_id} cannot leave. {check.sentence} Add a disk or a node, or delete objects, "
            "and try again."
        )


def _check(
    groups: Mapping[frozenset[str], Load], gone: Collection[str], *, is_leave: bool
) -> RoomCheck:
    members = current_plan().members
    sources = {m.node_id for m in members if is_leave or m.node_id not in gone}
    rooms = {m.node_id: room_of(m.node_id) for m in members if m.weight and m.node_id not in gone}
    readable = {nodes: load for nodes, load in groups.items() if nodes & sources}
    return check_room(readable, rooms, body_holders.replication_factor())


def estimated_groups() -> dict[frozenset[str], Load]:
    """While some member's table is unknown, assume that each body is on its holders."""
    plan, groups = current_plan(), dict[frozenset[str], Load]()
    for shard, load in move_previews.shard_loads().items():
        nodes = frozenset(plan.holders(f"{shard:03x}", body_holders.replication_factor()))
        if plan.protection:
            files = piece_loads.files_of(plan, shard, is_large=True)
            # Each piece is taken to be on a disk of its own.
            held = {
                node: tuple((Piece(file.k, file.number),) for file in files if file.node_id == node)
                for node, _k, _number in files
            }
            nodes = holdings.group_of(held)
        groups[nodes] = groups.get(nodes, Load()).plus(load)
    return groups
