"""Checks whether a cluster's data would still fit on its disks after a planned change.

Such a change is more protection against failures, a new node, or the draining (emptying) of a disk.
A change must not begin unless it can finish, so its callers first ask `lack_of_room`. This module
measures the stored data and the nodes' space, and `change_room` does the arithmetic.

For example, a cluster is to change from whole copies of each *body* (an object's bytes) to an
erasure code. Only large bodies get coded; small bodies stay copies. The caller passes `PlanInputs`:
the nodes and the wanted protection. From these follows a `PiecePlan`, which says which nodes store
bodies, and with how many copies or which code. `lack_of_room` then checks:

1. Are there enough drives and nodes to keep the pieces of a body apart?
2. Will all bodies fit in the end? This depends on each drive's *capacity*: the bytes of bodies that
   it stores now, plus its free bytes, minus a margin for the writes of clients. A 10 TB drive with
   6 TB of bodies, 3 TB free and a margin of 0.5 TB has a capacity of 8.5 TB.
3. Is there enough *free* space now to write a body's pieces before its copies are deleted?

A *disk* is a folder in which a node stores bodies. Disks that share hardware fail together, and so
count as one *drive*. Two imported types describe the space of a node:

- A `Room` has the node's `free_bytes` and `total_bytes`. Its `rebuild_bytes` are the free bytes
  minus the margin for the writes of clients.
- A `Machine` has, in `disks`, one number of bytes for each of the node's drives.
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
# The parameters `rooms`, `new` and `new_rooms` below all hold this same value.
NewRooms = Mapping[str, Room] | None


def stored_body_totals() -> Stored:
    """Return the number and total size of the stored bodies, separately for small and large bodies.

    `Stored.small` and `Stored.large` each map a *group* to these two totals. A group stands for all
    bodies whose files lie alike, such as all bodies with one whole copy on node A and one on B.
    """
    large = copy_counts.large_groups()
    small = copy_tally.minus(copy_counts.groups(), large)
    return Stored(small=small, large=large)


def lack_of_room(
    after: PlanInputs,
    before: PlanInputs | None = None,
    rooms: NewRooms = None,
    disk_id: str = "",
    index_bytes: int = 0,
) -> str:
    """Return a message that says why a change does not fit and what to add; "" if it fits.

    Args:
        after: The inputs with the change.
        before: The inputs without the change. Pass them to require room for new objects too, if the
            change needs new copies or pieces. They serve only to compute the present capacity,
            which limits how much room is required. With None, only the stored bodies must fit.
        rooms: The space of nodes that are about to join, by their names.
        disk_id: A disk of this node that is to be drained, and so does not count; "" for none.
        index_bytes: The size of an index that the change puts on the disks too.
    """
    plan, stored_bodies = after.piece_plan(), stored_body_totals()
    large_bytes_fraction = copy_counts.large_share()
    # Unlike `stored_bodies`, `total_load` has an estimate for bodies that are not counted yet.
    needed_bytes = stored_bytes = move_previews.total_load().size_bytes
    if not stored_bytes:
        return ""
    # Check 1: there must be enough drives and nodes to keep the files of a body apart. The needs
    # of the erasure code count only if there are large bodies.
    missing_disks, missing_nodes = piece_room.lack(plan, is_coded=bool(large_bytes_fraction))
    if too_few_message := plan_texts.lack(plan, missing_disks, missing_nodes):
        return too_few_message
    # Check 2: all bodies must fit once the change is complete.
    # `to_write` counts the copies and pieces that the change must create, and not just move.
    if before and stored_bodies.to_write(plan).bodies > 0:
        # Such a change must also leave room for the data to grow by `change_room.GROWTH_FRACTION`,
        # or by less if the cluster is nearly full even without the change.
        needed_bytes = change_room.needed_bytes(
            stored_bytes, _cluster_capacity_bytes(before, rooms)
        )
    needed_bytes += index_bytes
    space = _measure_space(after, rooms, disk_id)
    capacity_bytes = change_room.room_bytes(plan, space, large_bytes_fraction)
    if capacity_bytes < needed_bytes:
        growth_bytes = needed_bytes - stored_bytes
        for_new = f", and {format_bytes(growth_bytes)} more for new ones" if growth_bytes else ""
        return (
            f"That needs room for {format_bytes(stored_bytes)} of objects{for_new}, but the disks "
            f"would hold only {format_bytes(capacity_bytes)}. {_what_to_add(space, needed_bytes)}"
        )
    # Check 3: there must be enough free space to carry the change out.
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
    missing_bytes_by_node = change_room.missing_by_node(space, needed_bytes)
    additions = [
        f"at least {format_bytes(int(size / USABLE_SHARE))} to {name}"
        for name, size in missing_bytes_by_node.items()
    ]
    if not additions:
        return "The smaller disks would be full first. Add a disk, or delete objects."
    return f"Add disks with {' and '.join(additions)}, or delete objects."


def has_room_for_stored_bodies(inputs: PlanInputs) -> bool:
    """Return whether all stored bodies fit on the disks under the plan for `inputs`."""
    return _cluster_capacity_bytes(inputs) >= move_previews.total_load().size_bytes


def spare_bytes() -> int:
    """Return how many more bytes of bodies fit under the present plan.

    The margin for the writes of clients does not count as spare.
    """
    capacity_bytes = _cluster_capacity_bytes(body_holders.current_inputs())
    stored_bytes = move_previews.total_load().size_bytes
    return max(0, capacity_bytes - stored_bytes)


def nodes_too_full_to_begin(inputs: PlanInputs) -> list[str]:
    """Return the nodes that are too full to hold a body's old and new files at once."""
    return change_room.nodes_too_full_to_begin(
        inputs.piece_plan(), _measure_space(inputs), stored_body_totals()
    )


def _cluster_capacity_bytes(inputs: PlanInputs, new_rooms: NewRooms = None) -> int:
    """Return how many bytes of bodies fit in all under the plan for these inputs."""
    plan, large_bytes_fraction = inputs.piece_plan(), copy_counts.large_share()
    return change_room.room_bytes(plan, _measure_space(inputs, new_rooms), large_bytes_fraction)


def _measure_space(
    inputs: PlanInputs, new_rooms: NewRooms = None, drained_disk_id: str = ""
) -> Space:
    """Return each node's capacity, free space and part of the data under the plan for `inputs`.

    The drained disk is left out of the capacity only.
    """
    plan = inputs.piece_plan()
    # `k` is the number of files that restore a large body: 1 for copies, more for an erasure code.
    planned_k = goal_costs.large_form(plan).k
    node_rooms = _rooms_by_node(plan, new_rooms)

    def free_for_new_files(room: Room) -> int:
        """Return the free bytes minus the margin for the writes of clients."""
        # `coding_bytes` is like `rebuild_bytes` with a smaller margin, which is enough because
        # erasure coding frees space in the end.
        return room.rebuild_bytes if planned_k == 1 else room.coding_bytes

    rooms_minus_margin = {
        name: replace(room, free_bytes=free_for_new_files(room))
        for name, room in node_rooms.items()
    }
    own_drive_rooms = member_room.own_devices().values()
    free_on_own_drives = [free_for_new_files(room) for room in own_drive_rooms]
    capacities = drive_capacities(plan, down=(), disk_id=drained_disk_id, new=new_rooms)
    return Space(
        # The capacity of each drive, which decides whether all bodies fit in the end.
        usable=[_without_leftover_files(machine, planned_k) for machine in capacities],
        # The free bytes of each drive, which decide whether the change can begin.
        free=_divide_among_drives(plan, rooms_minus_margin, free_on_own_drives),
        # The bytes that the plan puts on each node, for each byte of all bodies: 0.75 for three
        # copies on four equal nodes. `shares_of` needs `inputs.plan()`, the full placement of
        # copies and pieces, and not just the `PiecePlan`.
        shares=move_previews.shares_of(inputs.plan()),
    )


def _divide_among_drives(
    plan: PiecePlan, node_rooms: dict[str, Room], own_drive_bytes: Collection[int]
) -> list[Machine]:
    """Return a `Machine` for each node of a plan, with its free bytes divided among its drives.

    A node reports only the sum for all its drives, so the division is an estimate.

    Args:
        node_rooms: The space of each node. A node that is missing here is left out of the result.
        own_drive_bytes: The measured bytes of each of this node's drives, which replace the
            estimate. If the collection is empty, this node is estimated like the others.
    """
    estimated = piece_room.with_rooms(plan, node_rooms)
    return piece_room.with_disks(estimated, identity.load().node_id, own_drive_bytes)


def _without_leftover_files(machine: Machine, planned_k: int) -> Machine:
    """Return a node's capacities, minus the files of an abandoned conversion if the node waits.

    A capacity includes the bytes of all files that a node has now, as the change replaces them. For
    a node that takes part in the present plan, that is the normal course of a conversion, and check
    3 of `lack_of_room` covers the time in which old and new files exist together.

    A *waiting* node gets no bodies until the cluster admits it, and is normally empty. It has files
    if it was admitted before, and the cluster went back because a conversion ran out of space. To
    be admitted again, the node must have room beside those leftovers: its files of large bodies
    whose `k` is not `planned_k`. All drives of the node shrink by the same fraction.
    """
    name = machine.node_id
    if name not in body_holders.current_inputs().waiting_nodes:
        return machine
    # `counts_in` gives {k: {node: files per body}}. Each such file has 1/k of its body's size.
    leftover_bytes = sum(
        totals.size_bytes * files_by_node.get(name, 0) // other_k
        for group, totals in copy_counts.large_groups().items()
        for other_k, files_by_node in holdings.counts_in(group).items()
        if other_k != planned_k
    )
    remaining_fraction = max(0.0, 1 - leftover_bytes / max(1, sum(machine.disks)))
    return replace(machine, disks=tuple(int(remaining_fraction * size) for size in machine.disks))


def _rooms_by_node(plan: PiecePlan, new_rooms: NewRooms) -> dict[str, Room]:
    """Return the space of each node of a plan, from `new_rooms` or else as reported.

    A node with drives that has not reported its free space yet counts as full. A node that has
    announced no drives either counts as having unlimited space.
    """
    rooms = {}
    for machine in plan.machines:
        new_room = (new_rooms or {}).get(machine.node_id)
        room = new_room or member_room.room_of(machine.node_id)
        # In a plan, `machine.disks` has the total size of each drive that the node has announced.
        # `room_of` gives `UNLIMITED` for a node that has not reported its free space.
        if machine.disks and room == UNLIMITED:
            room = Room(free_bytes=0, total_bytes=sum(machine.disks))
        rooms[machine.node_id] = room
    return rooms


def drive_capacities(
    plan: PiecePlan, down: Collection[str], disk_id: str, new: NewRooms = None
) -> list[Machine]:
    """Return a `Machine` for each node, with the capacity of each of its drives.

    This node's drives are measured one by one. For another node, the total is known, and its
    division among the drives is estimated.

    Args:
        down: The nodes to leave out of the result.
        disk_id: A disk of this node that does not count; "" for none.
        new: The space of nodes that are about to join.
    """
    totals_by_group = copy_counts.groups()
    node_rooms = _rooms_by_node(plan, new)
    rooms_if_empty = {}
    # The keys of `working_disks` are the names of the nodes.
    for name in plan.working_disks.keys() - down:
        capacity_bytes = node_rooms[name].rebuild_bytes + copy_tally.bytes_on(totals_by_group, name)
        # `_divide_among_drives` divides free bytes, so describe the node as if it were empty.
        rooms_if_empty[name] = Room(free_bytes=capacity_bytes, total_bytes=capacity_bytes)
    own_drive_capacities = _own_drive_capacities(disk_id)
    # This node may be set up to keep its bodies in an external S3 store. Its drives then set no
    # limit, so their measured capacities are not used.
    uses_external_store = member_room.own_room() == UNLIMITED
    return _divide_among_drives(
        plan, rooms_if_empty, () if uses_external_store else own_drive_capacities
    )


def _own_drive_capacities(drained_disk_id: str) -> list[int]:
    """Return the capacity for bodies of each of this node's drives, leaving one disk out.

    A drive may have several file systems, and a file system several disks. The free space of a file
    system, which `disk.device` identifies, must count only once.
    """
    in_use = (d for d in disk_list.all_disks() if d.is_working and d.use == DiskUse.IN_USE)
    staying_disks = [disk for disk in in_use if disk.id != drained_disk_id]
    # Begin with the free bytes of each file system that stays. Then add the bodies of all disks on
    # it, even of a disk that is left out, because moving those away frees their space there.
    capacity_by_file_system = Counter(
        {disk.device: member_room.room_on(disk).rebuild_bytes for disk in staying_disks}
    )
    for disk in disk_list.all_disks():
        if disk.is_working and disk.device in capacity_by_file_system:
            capacity_by_file_system[disk.device] += body_locations.contents_of(disk.id).size_bytes
    return [
        sum_by_file_system(disks, lambda disk: capacity_by_file_system[disk.device])
        for disks in by_drive(staying_disks)
    ]
