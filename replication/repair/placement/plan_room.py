"""Measures whether the region's data fits under a placement plan, and explains what is lacking.

A body is the stored bytes of an object. A plan says in which *form* bodies are kept: as whole
copies, or as the pieces of an erasure code of which any `k` restore the body. `PlanInputs` has all
that a plan is computed from: the nodes, the protection goal and the stored maps.

Before the region changes its protection or admits a node, and before a disk is drained,
`lack_of_room` checks that the change can be completed. This module collects the stored sizes and
the free space of the nodes, and `core.change_room` does the arithmetic.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace

from replication.repair.core import change_room, goal_costs, plan_texts
from replication.repair.core.change_room import Space
from replication.repair.core.goal_costs import Stored
from replication.repair.placement import move_previews
from rs3gw.bodies import body_holders, copy_counts, member_room
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core import copy_tally, holdings, piece_room
from rs3gw.bodies.core.node_room import CLIENT_SHARE, UNLIMITED, Room
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Machine
from rs3gw.common import identity
from rs3gw.common.units import format_bytes
from rs3gw.storage.core.disk_states import DiskUse, by_drive, sum_by_file_system
from rs3gw.storage.disks import body_locations, disk_list
from rs3gw.storage.disks.disk_reserve import RESERVE_FRACTION

# The fraction of a new disk that rebuilt data can use at least. The rest is the disk's reserve, and
# the space that rebuilds leave for the writes of clients.
USABLE_SHARE = 1 - CLIENT_SHARE - RESERVE_FRACTION
# The space of nodes that have not joined yet, by their names; None if there are no such nodes.
NewRooms = Mapping[str, Room] | None


def stored() -> Stored:
    """Return the counts and sizes of the small and the large bodies, by their group of nodes."""
    large = copy_counts.large_groups()
    return Stored(copy_tally.minus(copy_counts.groups(), large), large)


def lack_of_room(
    after: PlanInputs, before: PlanInputs | None = None, rooms: NewRooms = None, disk_id: str = ""
) -> str:
    """Return a message that says why a change does not fit and what to add; "" if it fits.

    Args:
        after: The inputs with the change.
        before: The inputs without the change. If they are given, and bodies must be rewritten, the
            change must also leave room for new objects.
        rooms: The space of nodes that are about to join.
        disk_id: A disk of this node that is to be drained, and so does not count.
    """
    plan, bodies, share = after.piece_plan(), stored(), copy_counts.large_share()
    needed_bytes = stored_bytes = move_previews.total_load().size_bytes
    if not stored_bytes:
        return ""
    if lack := plan_texts.lack(plan, *piece_room.lack(plan, is_coded=bool(share))):
        return lack
    if before and bodies.to_write(plan).bodies:
        needed_bytes = change_room.needed_bytes(stored_bytes, _room_bytes(before, rooms))
    space = _space(after, rooms, disk_id)
    if (room_bytes := change_room.room_bytes(plan, space, share)) < needed_bytes:
        new_bytes = needed_bytes - stored_bytes
        for_new = f", and {format_bytes(new_bytes)} more for new ones" if new_bytes else ""
        return (
            f"That needs room for {format_bytes(stored_bytes)} of objects{for_new}, but the disks "
            f"would hold only {format_bytes(room_bytes)}. {_what_to_add(space, needed_bytes)}"
        )
    if full := ", ".join(change_room.too_full_to_begin(plan, space, bodies)):
        return (
            f"An object needs room for its new form beside its old one, and disks of {full} are "
            "too full for that. Add a disk there, or delete objects."
        )
    return ""


def _what_to_add(space: Space, needed_bytes: int) -> str:
    """Return the advice on how much disk space to add, and to which nodes."""
    missing = change_room.missing_by_node(space, needed_bytes)
    parts = [
        f"at least {format_bytes(int(size / USABLE_SHARE))} to {name}"
        for name, size in missing.items()
    ]
    if not parts:
        return "The smaller disks would be full first. Add a disk, or delete objects."
    return f"Add disks with {' and '.join(parts)}, or delete objects."


def holds_all(inputs: PlanInputs) -> bool:
    """Return whether all stored bodies fit on the disks in the form of this plan."""
    return _room_bytes(inputs) >= move_previews.total_load().size_bytes


def spare_bytes() -> int:
    """Return how many more bytes of bodies fit under the present plan.

    The space that rebuilds leave for the writes of clients does not count.
    """
    return max(
        0, _room_bytes(body_holders.current_inputs()) - move_previews.total_load().size_bytes
    )


def too_full_to_begin(inputs: PlanInputs) -> list[str]:
    """Return the nodes that are too full to hold a body in its old and its new form at once."""
    return change_room.too_full_to_begin(inputs.piece_plan(), _space(inputs), stored())


def _room_bytes(inputs: PlanInputs, rooms: NewRooms = None) -> int:
    """Return how many bytes of bodies fit in all under the plan for these inputs."""
    plan, share = inputs.piece_plan(), copy_counts.large_share()
    return change_room.room_bytes(plan, _space(inputs, rooms), share)


def _space(inputs: PlanInputs, rooms: NewRooms = None, disk_id: str = "") -> Space:
    """Collect the capacity, the free space and the share of each node, for `change_room`."""
    plan = inputs.piece_plan()
    k, all_rooms = goal_costs.large_form(plan).k, _rooms(plan, rooms)

    def for_files(room: Room) -> int:
        return room.rebuild_bytes if k == 1 else room.coding_bytes

    free = {name: replace(room, free_bytes=for_files(room)) for name, room in all_rooms.items()}
    own = [for_files(room) for room in member_room.own_devices().values()]
    machines = usable(plan, (), disk_id, rooms)
    return Space(
        usable=[_without_leftovers(one, k) for one in machines],
        free=piece_room.with_disks(piece_room.with_rooms(plan, free), identity.load().node_id, own),
        shares=move_previews.shares_of(inputs.plan()),
    )


def _without_leftovers(machine: Machine, k: int) -> Machine:
    """Return a node with its disks reduced by the files that an abandoned change has left there.

    This applies only to a node that waits to be admitted. Its files of another code than `k` take
    space until the new change is complete.
    """
    name = machine.node_id
    if name not in body_holders.current_inputs().waiting_nodes:
        return machine
    left_bytes = sum(
        load.size_bytes * counts.get(name, 0) // other
        for group, load in copy_counts.large_groups().items()
        for other, counts in holdings.counts_in(group).items()
        if other != k
    )
    part = max(0.0, 1 - left_bytes / max(1, sum(machine.disks)))
    return replace(machine, disks=tuple(int(part * size) for size in machine.disks))


def _rooms(plan: PiecePlan, new: NewRooms) -> dict[str, Room]:
    """Return the space of each node of a plan.

    A node that has announced its disks, but has not reported its free space yet, counts as full.
    """
    rooms = {}
    for one in plan.machines:
        room = (new or {}).get(one.node_id) or member_room.room_of(one.node_id)
        rooms[one.node_id] = Room(0, sum(one.disks)) if one.disks and room == UNLIMITED else room
    return rooms


def usable(
    plan: PiecePlan, down: Collection[str], disk_id: str, new: NewRooms = None
) -> list[Machine]:
    """Return each node with the capacity of its disks for bodies.

    The capacity is the bytes of bodies that a disk stores now, plus the free bytes that a rebuild
    may use. This node's disks are measured one by one. For another node only the total is known.

    Args:
        down: The nodes whose space does not count.
        disk_id: A disk of this node that does not count; "" for none.
    """
    groups, reported, rooms = copy_counts.groups(), _rooms(plan, new), {}
    for name in plan.working_disks.keys() - down:
        size_bytes = reported[name].rebuild_bytes + copy_tally.bytes_on(groups, name)
        rooms[name] = Room(size_bytes, size_bytes)
    in_use = (d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE)
    staying = [disk for disk in in_use if disk.id != disk_id]
    own = Counter({disk.device: member_room.room_on(disk).rebuild_bytes for disk in staying})
    for disk in (one for one in disk_list.all_disks() if one.is_working and one.device in own):
        own[disk.device] += body_locations.contents_of(disk.id).size_bytes
    drives = [sum_by_file_system(one, lambda disk: own[disk.device]) for one in by_drive(staying)]
    known = () if member_room.own_room() == UNLIMITED else drives
    return piece_room.with_disks(piece_room.with_rooms(plan, rooms), identity.load().node_id, known)
