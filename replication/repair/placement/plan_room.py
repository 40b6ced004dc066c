"""Checks whether a cluster's data would still fit on its disks after a planned change.

Such a change is more protection against failures, a new node, or the draining (emptying) of a disk.
A change must not begin unless it can finish, so its callers first ask `lack_of_room`. This module
collects the stored sizes and the nodes' free space, and `core.change_room` does the arithmetic.

A *body* is the stored bytes of an object. Its *form* is either whole copies (`k` = 1), or the
pieces of an erasure code of which any `k` restore the body. Only *large* bodies are erasure-coded.

A change is described by `PlanInputs`: the nodes and the wanted protection. From these follows a
*plan* for storing the bodies. `inputs.piece_plan()` tells the nodes and the form, and
`inputs.plan()` also tells which bodies belong on which nodes.

For example, a cluster is to change from whole copies to an erasure code. `lack_of_room` checks:

1. Are there enough disks and nodes to keep the pieces of a body apart?
2. Will all bodies fit in the end? This depends on the disks' *capacity*: the bytes of bodies that
   they store now, plus the free bytes that background work may fill.
3. Is there enough *free* space to write a body's pieces before its copies are deleted?

The measurements come as a `Room`, the free and the total bytes of a node or disk. They go to
`change_room` as a `Machine` for each node, which has one number of bytes for each drive.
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

# The fraction of a new disk that background work, such as a rebuild of lost files, can surely fill.
# The rest is left for the writes of clients, or is the reserve that every disk keeps free.
USABLE_SHARE = 1 - CLIENT_SHARE - RESERVE_FRACTION
# The space of nodes that have not joined yet, by their names; None if there are no such nodes.
NewRooms = Mapping[str, Room] | None


def stored() -> Stored:
    """Return how many bodies are stored and where, separately for small and for large bodies.

    Both parts map a *group* to its *load*. A group is all bodies whose files lie on the same nodes
    in the same form, and its load is the number and the total size of those bodies.
    """
    large = copy_counts.large_groups()
    small = copy_tally.minus(copy_counts.groups(), large)
    return Stored(small=small, large=large)


def lack_of_room(
    after: PlanInputs, before: PlanInputs | None = None, rooms: NewRooms = None, disk_id: str = ""
) -> str:
    """Return a message that says why a change does not fit and what to add; "" if it fits.

    Args:
        after: The inputs with the change.
        before: The inputs without the change. If they are given, and the change needs new copies or
            pieces, the disks must also keep room for new objects. With None, it is enough that the
            stored bodies fit.
        rooms: The space of nodes that are about to join, by their names.
        disk_id: A disk of this node that is to be drained, and so does not count; "" for none.
    """
    plan, stored_bodies = after.piece_plan(), stored()
    large_fraction = copy_counts.large_share()
    needed_bytes = stored_bytes = move_previews.total_load().size_bytes
    if not stored_bytes:
        return ""
    # First, there must be enough disks and nodes to keep the files of a body apart. The needs of
    # the erasure code count only if there are large bodies.
    missing_disks, missing_nodes = piece_room.lack(plan, is_coded=bool(large_fraction))
    if too_few_message := plan_texts.lack(plan, missing_disks, missing_nodes):
        return too_few_message
    # Second, all bodies must fit once the change is complete.
    if before and stored_bodies.to_write(plan).bodies > 0:
        # The change creates copies or pieces, and does not just move them. So require room for the
        # data to grow too, but by no more than the cluster could have grown without the change.
        needed_bytes = change_room.needed_bytes(
            stored_bytes, _cluster_capacity_bytes(before, rooms)
        )
    space = _measure_space(after, rooms, disk_id)
    capacity_bytes = change_room.room_bytes(plan, space, large_fraction)
    if capacity_bytes < needed_bytes:
        growth_bytes = needed_bytes - stored_bytes
        for_new = f", and {format_bytes(growth_bytes)} more for new ones" if growth_bytes else ""
        return (
            f"That needs room for {format_bytes(stored_bytes)} of objects{for_new}, but the disks "
            f"would hold only {format_bytes(capacity_bytes)}. {_what_to_add(space, needed_bytes)}"
        )
    # Third, there must be enough free space to carry the change out.
    if full_nodes := ", ".join(change_room.nodes_too_full_to_begin(plan, space, stored_bodies)):
        return (
            f"An object needs room for its new form beside its old one, and disks of {full_nodes} "
            "are too full for that. Add a disk there, or delete objects."
        )
    return ""


def _what_to_add(space: Space, needed_bytes: int) -> str:
    """Return the advice on how much disk space to add, and to which nodes.

    If every node has enough in total for its share of `needed_bytes`, the advice names no node.
    """
    missing = change_room.missing_by_node(space, needed_bytes)
    parts = [
        f"at least {format_bytes(int(size / USABLE_SHARE))} to {name}"
        for name, size in missing.items()
    ]
    if not parts:
        return "The smaller disks would be full first. Add a disk, or delete objects."
    return f"Add disks with {' and '.join(parts)}, or delete objects."


def has_room_for_stored_bodies(inputs: PlanInputs) -> bool:
    """Return whether all stored bodies fit on the disks under the plan for `inputs`."""
    return _cluster_capacity_bytes(inputs) >= move_previews.total_load().size_bytes


def spare_bytes() -> int:
    """Return how many more bytes of bodies fit under the present plan.

    The space that rebuilds leave for the writes of clients does not count.
    """
    capacity_bytes = _cluster_capacity_bytes(body_holders.current_inputs())
    stored_bytes = move_previews.total_load().size_bytes
    return max(0, capacity_bytes - stored_bytes)


def nodes_too_full_to_begin(inputs: PlanInputs) -> list[str]:
    """Return the nodes that are too full to hold a body in its old and its new form at once."""
    return change_room.nodes_too_full_to_begin(
        inputs.piece_plan(), _measure_space(inputs), stored()
    )


def _cluster_capacity_bytes(inputs: PlanInputs, joining_rooms: NewRooms = None) -> int:
    """Return how many bytes of bodies fit in all under the plan for these inputs."""
    plan, large_fraction = inputs.piece_plan(), copy_counts.large_share()
    return change_room.room_bytes(plan, _measure_space(inputs, joining_rooms), large_fraction)


def _measure_space(
    inputs: PlanInputs, joining_rooms: NewRooms = None, drained_disk_id: str = ""
) -> Space:
    """Return each node's capacity, free space and part of the data under the plan for `inputs`."""
    plan = inputs.piece_plan()
    k = goal_costs.large_form(plan).k
    node_rooms = _rooms_by_node(plan, joining_rooms)

    def free_for_new_form(room: Room) -> int:
        # Both figures are the free bytes minus a margin for the writes of clients. The margin is
        # smaller for erasure coding, because coding frees space in the end.
        return room.rebuild_bytes if k == 1 else room.coding_bytes

    free_by_node = {
        name: replace(room, free_bytes=free_for_new_form(room)) for name, room in node_rooms.items()
    }
    # Disks (storage folders) on one drive (the hardware) fail together, and so count as one.
    own_drive_rooms = member_room.own_devices().values()
    free_on_own_drives = [free_for_new_form(room) for room in own_drive_rooms]
    capacities = usable(plan, down=(), disk_id=drained_disk_id, new=joining_rooms)
    return Space(
        # The capacity of each drive, which decides whether all bodies fit in the end.
        usable=[_without_leftovers(machine, k) for machine in capacities],
        # The free bytes of each drive, which decide whether the change can begin.
        free=_free_bytes_per_drive(plan, free_by_node, free_on_own_drives),
        # The bytes that the plan puts on each node, for each byte of all bodies.
        shares=move_previews.shares_of(inputs.plan()),
    )


def _free_bytes_per_drive(
    plan: PiecePlan, node_rooms: dict[str, Room], own_drive_bytes: Collection[int]
) -> list[Machine]:
    """Return the nodes of a plan, each with its free bytes divided among its drives.

    A node reports only the sum for all its drives, so the division is an estimate.

    Args:
        node_rooms: The space of each node. A node that is missing here is left out of the result.
        own_drive_bytes: The measured bytes of each of this node's drives, which replace the
            estimate. If the collection is empty, this node is estimated like the others.
    """
    estimated = piece_room.with_rooms(plan, node_rooms)
    return piece_room.with_disks(estimated, identity.load().node_id, own_drive_bytes)


def _without_leftovers(machine: Machine, planned_k: int) -> Machine:
    """Return a node with its capacity reduced by the files that an abandoned change has left there.

    This applies only to a *waiting* node: a new node that gets no bodies until the cluster has
    found room for the change that includes the node. Such a node may have files of another form
    than `planned_k`, and those take space until the new change is complete. All disks of the node
    are reduced by the same fraction.
    """
    name = machine.node_id
    if name not in body_holders.current_inputs().waiting_nodes:
        return machine
    # `counts_in` tells for each form how many files of one body each node has. A file of the form
    # `other_k` has 1/`other_k` of its body's size.
    leftover_bytes = sum(
        load.size_bytes * files_by_node.get(name, 0) // other_k
        for group, load in copy_counts.large_groups().items()
        for other_k, files_by_node in holdings.counts_in(group).items()
        if other_k != planned_k
    )
    remaining_fraction = max(0.0, 1 - leftover_bytes / max(1, sum(machine.disks)))
    return replace(machine, disks=tuple(int(remaining_fraction * size) for size in machine.disks))


def _rooms_by_node(plan: PiecePlan, joining_rooms: NewRooms) -> dict[str, Room]:
    """Return the space of each node of a plan, from `joining_rooms` or else as reported.

    A node that has announced its disks, but has not reported its free space yet, counts as full.
    A node that has done neither counts as having unlimited space.
    """
    rooms = {}
    for machine in plan.machines:
        joining_room = (joining_rooms or {}).get(machine.node_id)
        room = joining_room or member_room.room_of(machine.node_id)
        # `room_of` gives `UNLIMITED` for a node that has not reported.
        if machine.disks and room == UNLIMITED:
            room = Room(free_bytes=0, total_bytes=sum(machine.disks))
        rooms[machine.node_id] = room
    return rooms


def usable(
    plan: PiecePlan, down: Collection[str], disk_id: str, new: NewRooms = None
) -> list[Machine]:
    """Return each node with the capacity of its disks for bodies.

    The capacity is the bytes of bodies that a disk stores now, plus `Room.rebuild_bytes`: the free
    bytes minus a margin for the writes of clients. This node's disks are measured one by one. For
    another node only the total is known.

    Args:
        down: The nodes to leave out of the result.
        disk_id: A disk of this node that does not count; "" for none.
        new: The space of nodes that are about to join.
    """
    groups = copy_counts.groups()
    node_rooms = _rooms_by_node(plan, new)
    rooms_if_empty = {}
    # `working_disks` has the number of working disks by the node's name.
    for name in plan.working_disks.keys() - down:
        capacity_bytes = node_rooms[name].rebuild_bytes + copy_tally.bytes_on(groups, name)
        # Describe the node as empty, so that `_free_bytes_per_drive` divides its whole capacity.
        rooms_if_empty[name] = Room(free_bytes=capacity_bytes, total_bytes=capacity_bytes)
    own_drives = _own_drive_capacities(disk_id)
    # A node that stores its bodies at an S3 endpoint has unlimited space, whatever its drives.
    is_unlimited = member_room.own_room() == UNLIMITED
    return _free_bytes_per_drive(plan, rooms_if_empty, () if is_unlimited else own_drives)


def _own_drive_capacities(drained_disk_id: str) -> list[int]:
    """Return the capacity for bodies of each of this node's drives, leaving one disk out.

    A disk is a folder in which the node stores bodies. Several disks may share a file system, which
    `disk.device` identifies, and whose free space must count only once. Several file systems may in
    turn share a drive (the hardware).
    """
    in_use = (d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE)
    staying = [disk for disk in in_use if disk.id != drained_disk_id]
    # Begin with the free bytes of each file system that stays. Then add the bodies of all disks on
    # it, even of a disk that is left out, because moving those away frees their space there.
    capacity = Counter({disk.device: member_room.room_on(disk).rebuild_bytes for disk in staying})
    for disk in disk_list.all_disks():
        if disk.is_working and disk.device in capacity:
            capacity[disk.device] += body_locations.contents_of(disk.id).size_bytes
    return [
        sum_by_file_system(disks, lambda disk: capacity[disk.device]) for disks in by_drive(staying)
    ]
