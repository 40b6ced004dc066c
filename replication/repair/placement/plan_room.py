"""Checks whether a cluster's data would still fit on its disks after a planned change.

Such a change is more protection against failures, a new node, or the draining (emptying) of a disk.
A change must not begin unless it can finish, so its callers first ask `lack_of_room`. This module
collects the stored sizes and the nodes' free space, and `core.change_room` does the arithmetic.

A *body* is the stored bytes of an object. Its *form* is either whole copies (`k` = 1), or the
pieces of an erasure code of which any `k` restore the body. Only *large* bodies are erasure-coded.

A *plan* says how bodies are to be stored. It is computed from `PlanInputs`, which has the nodes and
the wanted protection. `inputs.piece_plan()` tells the nodes and the form, and `inputs.plan()` also
tells which bodies belong on which nodes.

Two types describe the space of a node:

- A `Room` is the free and the total bytes of a node, or of one disk.
- A `Machine` is a node with a number of bytes for each of its disks. Depending on the function,
  these numbers are capacities or free bytes. Disks that fail together, because they are on one
  *drive* (the hardware), have one number between them.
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
        rooms: The space of nodes that are about to join.
        disk_id: A disk of this node that is to be drained, and so does not count; "" for none.
    """
    plan, bodies = after.piece_plan(), stored()
    # The fraction of all bytes that are in large bodies.
    large_share = copy_counts.large_share()
    needed_bytes = stored_bytes = move_previews.total_load().size_bytes
    if not stored_bytes:
        return ""
    # First, there must be enough disks and nodes to keep the files of a body apart. The needs of
    # the erasure code count only if there are large bodies.
    missing_disks, missing_nodes = piece_room.lack(plan, is_coded=bool(large_share))
    if too_few_message := plan_texts.lack(plan, missing_disks, missing_nodes):
        return too_few_message
    # Second, all bodies must fit once the change is complete.
    if before and bodies.to_write(plan).bodies > 0:
        # `to_write` has counted files that the plan needs and that do not exist yet, so also
        # require room for growth. Files that only move to another node are not counted.
        needed_bytes = change_room.needed_bytes(stored_bytes, _room_bytes(before, rooms))
    space = _space(after, rooms, disk_id)
    room_bytes = change_room.room_bytes(plan, space, large_share)
    if room_bytes < needed_bytes:
        new_bytes = needed_bytes - stored_bytes
        for_new = f", and {format_bytes(new_bytes)} more for new ones" if new_bytes else ""
        return (
            f"That needs room for {format_bytes(stored_bytes)} of objects{for_new}, but the disks "
            f"would hold only {format_bytes(room_bytes)}. {_what_to_add(space, needed_bytes)}"
        )
    # Third, there must be enough free space to carry the change out.
    if full_nodes := ", ".join(change_room.nodes_too_full_to_begin(plan, space, bodies)):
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
    """Return whether all stored bodies fit on the disks in the form of this plan."""
    return _room_bytes(inputs) >= move_previews.total_load().size_bytes


def spare_bytes() -> int:
    """Return how many more bytes of bodies fit under the present plan.

    The space that rebuilds leave for the writes of clients does not count.
    """
    room_bytes = _room_bytes(body_holders.current_inputs())
    stored_bytes = move_previews.total_load().size_bytes
    return max(0, room_bytes - stored_bytes)


def nodes_too_full_to_begin(inputs: PlanInputs) -> list[str]:
    """Return the nodes that are too full to hold a body in its old and its new form at once."""
    return change_room.nodes_too_full_to_begin(inputs.piece_plan(), _space(inputs), stored())


def _room_bytes(inputs: PlanInputs, rooms: NewRooms = None) -> int:
    """Return how many bytes of bodies fit in all under the plan for these inputs."""
    plan, large_share = inputs.piece_plan(), copy_counts.large_share()
    return change_room.room_bytes(plan, _space(inputs, rooms), large_share)


def _space(inputs: PlanInputs, rooms: NewRooms = None, disk_id: str = "") -> Space:
    """Collect the figures that `change_room` needs about each node.

    These are the capacity of its disks, their free space for files of the new form, and the share
    of all bytes that the plan puts on the node. The arguments are those of `lack_of_room`.
    """
    plan = inputs.piece_plan()
    k = goal_costs.large_form(plan).k
    node_rooms = _rooms(plan, rooms)

    def free_for_new_form(room: Room) -> int:
        # Both figures are the free bytes minus a margin for the writes of clients. The margin is
        # smaller for erasure coding, because coding frees space in the end.
        return room.rebuild_bytes if k == 1 else room.coding_bytes

    free_by_node = {
        name: replace(room, free_bytes=free_for_new_form(room)) for name, room in node_rooms.items()
    }
    # Disks on the same drive (the hardware) fail together, so a plan counts them as one disk.
    own_drive_rooms = member_room.own_devices().values()
    free_on_own_drives = [free_for_new_form(room) for room in own_drive_rooms]
    machines = usable(plan, down=(), disk_id=disk_id, new=rooms)
    return Space(
        usable=[_without_leftovers(machine, k) for machine in machines],
        free=_machines_with(plan, free_by_node, free_on_own_drives),
        shares=move_previews.shares_of(inputs.plan()),
    )


def _machines_with(
    plan: PiecePlan, rooms: dict[str, Room], own_disks: Collection[int]
) -> list[Machine]:
    """Return the nodes of a plan with a number of free bytes for each of their disks.

    Nodes report only their total space, so the free bytes of each disk are an estimate.

    Args:
        rooms: The total space of each node. A node that is missing here is left out of the result.
        own_disks: The measured bytes of each of this node's disks, which replace the estimate. If
            the collection is empty, this node is estimated like the others.
    """
    estimated = piece_room.with_rooms(plan, rooms)
    return piece_room.with_disks(estimated, identity.load().node_id, own_disks)


def _without_leftovers(machine: Machine, k: int) -> Machine:
    """Return a node with its capacity reduced by the files that an abandoned change has left there.

    This applies only to a *waiting* node: a new node that gets no bodies until the cluster has
    found room for the change that includes the node. Such a node may have files of another form
    than the planned form `k`, and those take space until the new change is complete. All disks of
    the node are reduced by the same fraction.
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
        if other_k != k
    )
    remaining_share = max(0.0, 1 - leftover_bytes / max(1, sum(machine.disks)))
    return replace(machine, disks=tuple(int(remaining_share * size) for size in machine.disks))


def _rooms(plan: PiecePlan, new: NewRooms) -> dict[str, Room]:
    """Return the space of each node of a plan: from `new` if listed there, or else as reported.

    A node that has announced its disks, but has not reported its free space yet, counts as full.
    A node that has done neither counts as having unlimited space.
    """
    rooms = {}
    for machine in plan.machines:
        joining_room = (new or {}).get(machine.node_id)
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

    The capacity is the bytes of bodies that a disk stores now, plus the free bytes that a rebuild
    may use. This node's disks are measured one by one. For another node only the total is known.

    Args:
        down: The nodes to leave out of the result.
        disk_id: A disk of this node that does not count; "" for none.
        new: The space of nodes that are about to join.
    """
    groups = copy_counts.groups()
    reported = _rooms(plan, new)
    rooms = {}
    # `working_disks` has the number of working disks by the node's name.
    for name in plan.working_disks.keys() - down:
        capacity_bytes = reported[name].rebuild_bytes + copy_tally.bytes_on(groups, name)
        # `_machines_with` divides a node's free bytes among its disks. Describe the node as empty,
        # so that its whole capacity is divided.
        rooms[name] = Room(free_bytes=capacity_bytes, total_bytes=capacity_bytes)
    own_drives = _own_drive_capacities(disk_id)
    # A node that stores its bodies at an S3 endpoint has unlimited space, whatever its drives.
    is_unlimited = member_room.own_room() == UNLIMITED
    return _machines_with(plan, rooms, () if is_unlimited else own_drives)


def _own_drive_capacities(excluded_disk_id: str) -> list[int]:
    """Return the capacity for bodies of each of this node's drives, leaving one disk out.

    A disk is a folder in which the node stores bodies. Several disks may share a file system, which
    `disk.device` identifies, and whose free space must count only once. Several file systems may in
    turn share a drive (the hardware).
    """
    in_use = (d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE)
    staying = [disk for disk in in_use if disk.id != excluded_disk_id]
    # Begin with the free bytes of each file system that stays. Then add the bodies of all disks on
    # it, even of a disk that is left out, because moving those away frees their space there.
    capacity = Counter({disk.device: member_room.room_on(disk).rebuild_bytes for disk in staying})
    for disk in disk_list.all_disks():
        if disk.is_working and disk.device in capacity:
            capacity[disk.device] += body_locations.contents_of(disk.id).size_bytes
    return [
        sum_by_file_system(disks, lambda disk: capacity[disk.device]) for disks in by_drive(staying)
    ]
