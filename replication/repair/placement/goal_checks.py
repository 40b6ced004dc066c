"""Whether the nodes and disks that stay give the region's protection, and hold its objects."""

from collections import Counter
from collections.abc import Collection
from dataclasses import replace

from cluster import selectors as cluster
from cluster.core import disk_labels
from replication.bodies import body_holders, copy_counts, member_room
from replication.bodies.core import copy_tally, piece_room
from replication.bodies.core.node_room import UNLIMITED, Room
from replication.bodies.core.piece_plans import PiecePlan
from replication.bodies.core.schemes import Machine, shortfall
from replication.repair.core import plan_texts
from replication.repair.core.room_for_copies import RoomCheck
from replication.repair.placement import move_previews
from rs3gw.common import identity
from rs3gw.common.units import format_bytes
from rs3gw.storage.core.disk_states import DiskUse, separate_sizes
from rs3gw.storage.disks import body_locations, disk_list


def without_node(now: PiecePlan, node_id: str, *, is_leave: bool) -> RoomCheck:
    """Check the region after a node has left or was removed."""
    after = move_previews.plan_without(node_id).pieces or now
    if not after.machines:
        return RoomCheck()
    found = _with_change(check(after), now, after)
    return _unless_down(found, after) if is_leave else found


def without_disk(now: PiecePlan, disk_id: str) -> RoomCheck:
    """Check the region after a disk of this node was drained."""
    inputs, own = body_holders.current_inputs(), identity.load().node_id
    sizes = separate_sizes([disk for disk in disk_list.all_disks() if disk.id != disk_id])
    disks = disk_labels.parse(disk_labels.to_label(sizes))
    nodes = tuple(replace(one, disks=disks) if one.node_id == own else one for one in inputs.nodes)
    after = replace(inputs, nodes=nodes).plan().pieces or now
    found = _with_change(check(after, disk_id=disk_id), now, after)
    stays_here = after.scheme == now.scheme and len(after.seats) == len(now.seats)
    return found if stays_here else _unless_down(found, after)


def _with_change(found: RoomCheck, now: PiecePlan, after: PiecePlan) -> RoomCheck:
    return replace(found, sentence=f"{plan_texts.change(now, after)} {found.sentence}".strip())


def _unless_down(found: RoomCheck, plan: PiecePlan) -> RoomCheck:
    """Nobody stands in for the pieces of a member before it is given up."""
    down = ", ".join(n.node_id for n in cluster.absent_peers() if n.node_id in plan.working_disks)
    if down and plan.scheme and found.fits and found.needed_bytes:
        return replace(found, fits=False, sentence=f"Start {down} first: pieces must go there.")
    return found


def check(plan: PiecePlan, down: Collection[str] = (), *, disk_id: str = "") -> RoomCheck:
    """Check a plan without some nodes, or a disk of this one. Its bytes are those of objects."""
    total_bytes, share = move_previews.total_load().size_bytes, copy_counts.large_share()
    # Machines that are too few for any scheme keep the last one, but need not be enough for that.
    are_too_few = any(shortfall(plan.copies - 1, plan.node_copies - 1, plan.machines))
    is_coded = bool(total_bytes and share) and not are_too_few
    if lack := plan_texts.lack(plan, *piece_room.lack(plan, down, is_coded=is_coded)):
        return RoomCheck(total_bytes, 0, False, lack)
    if not total_bytes:
        return RoomCheck()
    room_bytes = piece_room.storable_bytes(plan, _usable(plan, down, disk_id), share)
    fits, room = total_bytes <= room_bytes, format_bytes(room_bytes)
    room = "them" if room_bytes > UNLIMITED.free_bytes // 16 else room
    verdict = f"and there is room for {room}" if fits else f"but there is room for only {room}"
    sentence = f"Objects of {format_bytes(total_bytes)} need protection, {verdict}."
    return RoomCheck(total_bytes, room_bytes, fits, sentence)


def _usable(plan: PiecePlan, down: Collection[str], disk_id: str) -> list[Machine]:
    """Return what each disk has of bodies, plus what a rebuild may add."""
    groups, rooms = copy_counts.groups(), {}
    for name in plan.working_disks.keys() - down:
        size_bytes = member_room.room_of(name).rebuild_bytes + copy_tally.bytes_on(groups, name)
        rooms[name] = Room(size_bytes, size_bytes)
    in_use = (d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE)
    staying = (disk for disk in in_use if disk.id != disk_id)
    own = Counter({disk.device: member_room.room_on(disk).rebuild_bytes for disk in staying})
    for disk in (one for one in disk_list.all_disks() if one.is_working and one.device in own):
        own[disk.device] += body_locations.contents_of(disk.id).size_bytes
    known = () if member_room.own_room() == UNLIMITED else own.values()
    return piece_room.with_disks(piece_room.with_rooms(plan, rooms), identity.load().node_id, known)
