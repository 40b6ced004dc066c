"""Checks whether the region can do without a node or a disk.

The remaining nodes and disks must be enough for the protection goal (how many disks and nodes may
fail), and must have room for all objects. A `PiecePlan` says with which copies, or pieces of an
erasure code (its `scheme`), the region reaches that goal.
"""

from collections.abc import Collection
from dataclasses import replace

from cluster import selectors as cluster
from cluster.core import disk_labels
from replication.repair.core import plan_texts
from replication.repair.core.room_for_copies import RoomCheck
from replication.repair.placement import move_previews, plan_room
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core import piece_room
from rs3gw.bodies.core.node_room import UNLIMITED
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.common import identity
from rs3gw.common.units import format_bytes
from rs3gw.storage.core.disk_states import separate_sizes
from rs3gw.storage.disks import disk_list


def without_node(now: PiecePlan, node_id: str, *, is_leave: bool) -> RoomCheck:
    """Check the region after a node has left or was removed."""
    inputs = move_previews.inputs_without(node_id)
    after = inputs.piece_plan()
    if not after.machines:
        return RoomCheck()
    found = _check_change(now, inputs)
    return _unless_down(found, after) if is_leave else found


def without_disk(now: PiecePlan, disk_id: str) -> RoomCheck:
    """Check the region after a disk of this node was drained."""
    inputs, own = body_holders.current_inputs(), identity.load().node_id
    sizes = separate_sizes([disk for disk in disk_list.all_disks() if disk.id != disk_id])
    disks = disk_labels.parse(disk_labels.to_label(sizes))
    nodes = tuple(replace(one, disks=disks) if one.node_id == own else one for one in inputs.nodes)
    inputs = replace(inputs, nodes=nodes).with_best_scheme()
    after, found = inputs.piece_plan(), _check_change(now, inputs, disk_id)
    stays_here = after.scheme == now.scheme and len(after.seats) == len(now.seats)
    return found if stays_here else _unless_down(found, after)


def _check_change(now: PiecePlan, inputs: PlanInputs, disk_id: str = "") -> RoomCheck:
    """Check the region as `inputs` describe it, and say what would change from the plan `now`.

    If the erasure code would change, there must also be room for the conversion.
    """
    after = inputs.piece_plan()
    found = check(after, disk_id=disk_id)
    if after.scheme != now.scheme and (lack := plan_room.lack_of_room(inputs, disk_id=disk_id)):
        reason = lack if found.fits else found.sentence
        found = replace(found, fits=False, sentence=f"{reason} No change begins before it fits.")
    return replace(found, sentence=f"{plan_texts.change(now, after)} {found.sentence}".strip())


def _unless_down(found: RoomCheck, plan: PiecePlan) -> RoomCheck:
    """Nobody stands in for the pieces of a member before it is given up."""
    down = ", ".join(n.node_id for n in cluster.absent_peers() if n.node_id in plan.working_disks)
    if down and plan.scheme and found.fits and found.needed_bytes:
        return replace(found, fits=False, sentence=f"Start {down} first: pieces must go there.")
    return found


def check(plan: PiecePlan, down: Collection[str] = (), *, disk_id: str = "") -> RoomCheck:
    """Check whether all objects fit under a plan, without the nodes `down` or one local disk.

    The sizes in the result are bytes of objects, not bytes on the disks.
    """
    total_bytes, share = move_previews.total_load().size_bytes, copy_counts.large_share()
    is_coded = bool(total_bytes and share)
    if lack := plan_texts.lack(plan, *piece_room.lack(plan, down, is_coded=is_coded)):
        return RoomCheck(total_bytes, 0, False, lack)
    if not total_bytes:
        return RoomCheck()
    room_bytes = piece_room.storable_bytes(
        plan, plan_room.drive_capacities(plan, down, disk_id), share
    )
    fits, room = total_bytes <= room_bytes, format_bytes(room_bytes)
    room = "them" if room_bytes > UNLIMITED.free_bytes // 16 else room
    verdict = f"and there is room for {room}" if fits else f"but there is room for only {room}"
    sentence = f"Objects of {format_bytes(total_bytes)} need protection, {verdict}."
    return RoomCheck(total_bytes, room_bytes, fits, sentence)
