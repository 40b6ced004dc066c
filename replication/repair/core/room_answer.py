"""Calculates how much clients can still write to a region (a cluster), as figures and as text.

This *room* is less than the disks' free space, for three reasons:

- Each file system keeps a *reserve* of free space that objects may not take.
- Several nodes may report the same file system. It is divided evenly among them, to count once.
- Each object is stored as several copies or erasure-coded pieces, on different disks and nodes.

For example, three nodes each have a disk of their own with 110 GiB free, of which 10 GiB are the
reserve. The disks have 330 GiB free, but with three copies of each object the room is 100 GiB.

This module does no I/O. `rs3gw.usage.room_left` collects the `RoomFacts`, and calls one of these:

- `writable_bytes` calculates the room.
- `answer` adds the disks' figures and the text, for the admin, the REST API and the command line.
- `capacity_bytes` calculates the room that empty disks would have.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TypedDict

from replication.repair.core import drive_sharing
from replication.repair.core.drive_sharing import Sharing
from replication.repair.core.repair_outlook import format_nodes
from rs3gw.bodies.core import piece_room, region_room
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.copy_tally import wanted_copies
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.common.units import format_bytes


class FileSystemSpace(TypedDict):
    """The space of one file system of a node.

    Attributes:
        disk: The number of the disk. File systems on the same physical drive fail together, so they
            have the same number and count as one disk.
        free_bytes: The free space, including the reserve.
        room_bytes: The free space that objects may take, that is, without the reserve.
    """

    name: str
    disk: int
    free_bytes: int
    total_bytes: int
    room_bytes: int


@dataclass(frozen=True, slots=True)
class NodeSpace:
    """The space that a node sees, whether or not it shares that space with other nodes.

    Attributes:
        room: The node's space for objects: `room.free_bytes` excludes the reserves, and
            `room.total_bytes` is the size of the disks. It is `UNLIMITED` if the node stores its
            objects at an S3 endpoint and not on disks, or has not reported its space yet.
        free_bytes: The disks' free space, including the reserves.
        file_systems: The space of each file system; empty if only the sums are known.
    """

    room: Room
    free_bytes: int = 0
    file_systems: Sequence[FileSystemSpace] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class RoomLeft:
    """How much clients can still write. Space that nodes share counts once.

    Attributes:
        headline: The answer in one line.
        detail: Sentences that relate the answer to the disks' free space.
        unknown: Sentences on what could not be taken into account; "" if all is known.
        free_bytes: The size of the new objects that still fit; None without a known limit.
        disk_free_bytes: The unused space of all disks; None if no node has reported a disk.
        disk_total_bytes: The size of all disks; None if no node has reported a disk.
        disk_count: The number of working disks.
    """

    headline: str
    detail: str
    unknown: str
    free_bytes: int | None
    disk_free_bytes: int | None
    disk_total_bytes: int | None
    disk_count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class RoomFacts:
    """The inputs from which `answer` works out how much room is left.

    Attributes:
        plan: The placement map, which says on which nodes objects belong. Each of its `members` is
            a node, whose `weight` sets its share of the objects. `plan.protection` is None unless
            the region has a *protection goal*: how many disks and nodes may fail without a loss.
            With a goal, it is the `PiecePlan` that spreads copies and pieces over single disks.
        replication_factor: How many nodes get a whole copy of an object; 0 for all nodes.
        spaces: The space of each node, by the node's name (its `node_id`).
        sharing: Which nodes share drives and file systems.
        working_disks: How many working disks each node has.
        large_share: The fraction of all bytes that is in objects large enough for erasure coding.
        full_bytes: With less room than this, the room is reported as 0.
        silent_nodes: The nodes that do not answer, whose space is that of their last report.
        unreported_nodes: The nodes that have disks, but have never reported their space.
    """

    plan: Plan
    replication_factor: int
    spaces: Mapping[str, NodeSpace]
    sharing: Sharing
    working_disks: Mapping[str, int]
    large_share: float = 1.0
    full_bytes: int = 0
    silent_nodes: frozenset[str] = frozenset()
    unreported_nodes: frozenset[str] = frozenset()


def answer(facts: RoomFacts) -> RoomLeft:
    """Return the room for new objects with all their copies or pieces, and the disks' raw space."""
    room_bytes = writable_bytes(facts)
    # The raw space covers all nodes with known disks, even those that get no new objects.
    nodes_with_disks = [name for name, space in facts.spaces.items() if space.room != UNLIMITED]
    spaces = [_fair_share_of_space(facts, name, nodes_with_disks) for name in nodes_with_disks]
    disk_free_bytes = sum(space.free_bytes for space in spaces) if spaces else None
    return RoomLeft(
        headline=_headline(facts, room_bytes),
        detail=_detail(facts, room_bytes, disk_free_bytes),
        unknown=" ".join(_unknowns(facts)),
        free_bytes=room_bytes,
        disk_free_bytes=disk_free_bytes,
        disk_total_bytes=sum(space.room.total_bytes for space in spaces) if spaces else None,
        disk_count=_count_disks(facts, nodes_with_disks),
    )


def writable_bytes(facts: RoomFacts) -> int | None:
    """Return the total size of the new objects that still fit; None without a known limit.

    The result is 0 if less than `facts.full_bytes` would fit.
    """
    # New objects go to the nodes with a weight above 0. A node that is leaving has the weight 0.
    target_nodes = [member.node_id for member in facts.plan.members if member.weight > 0]
    # If no node has a weight, all nodes are counted.
    target_nodes = target_nodes or list(facts.spaces)
    fair_spaces = {
        name: _fair_share_of_space(facts, name, target_nodes)
        for name in target_nodes
        if name in facts.spaces
    }
    rooms = {name: space.room for name, space in fair_spaces.items()}
    has_unlimited_node = UNLIMITED in rooms.values()
    piece_plan = facts.plan.protection
    room_bytes: int | None
    if piece_plan and piece_plan.machines and not has_unlimited_node:
        # The region has a protection goal, and the space of all target nodes is known. The plan's
        # `machines` are the nodes with a weight, each with the sizes of its disks.
        room_bytes = _writable_bytes_with_goal(piece_plan, fair_spaces, facts.large_share)
    elif len(facts.spaces) == 1 or not any(member.weight for member in facts.plan.members):
        # With a single node, or without any weights, there is no spread of copies over nodes to
        # calculate. The room of the nodes is simply added up.
        room_bytes = None if has_unlimited_node else sum(room.free_bytes for room in rooms.values())
    else:
        # Whole copies are spread over several nodes, so only each node's sum matters. This also
        # serves as the estimate for a region with a goal, if a target node's room is `UNLIMITED`.
        room_bytes = region_room.writable_bytes(facts.plan, rooms, facts.replication_factor)
    if room_bytes is not None and room_bytes < facts.full_bytes:
        return 0
    return room_bytes


def capacity_bytes(facts: RoomFacts) -> int | None:
    """Return how many bytes of objects would fit on empty disks; None without a known limit.

    Each node's total space counts as room here, so the reserves are not subtracted.
    """
    # `UNLIMITED` stays as it is, because its free and total bytes are equal. The file systems are
    # left out, so that only these sums are used.
    empty_spaces = {
        name: NodeSpace(replace(space.room, free_bytes=space.room.total_bytes))
        for name, space in facts.spaces.items()
    }
    return writable_bytes(replace(facts, spaces=empty_spaces, full_bytes=0))


def with_fair_shares(plan: PiecePlan, sharing: Sharing) -> PiecePlan:
    """Return the plan with the size of each shared disk divided among the nodes that use it.

    `goal_status` uses the result to calculate the region's capacity under its protection goal.
    """
    names = [node.node_id for node in plan.machines]
    shares = {name: sharing.share_of(name, names) for name in names}
    machines = (
        replace(node, disks=tuple(int(size * shares[node.node_id]) for size in node.disks))
        for node in plan.machines
    )
    return replace(plan, machines=tuple(machines))


def _fair_share_of_space(facts: RoomFacts, node_id: str, among: Collection[str]) -> NodeSpace:
    """Return a node's space after each file system is divided among the nodes that use it.

    For example, a node gets half of a file system that it shares with one other node. Only the
    nodes in `among` count as users.
    """
    space = facts.spaces[node_id]
    if space.room == UNLIMITED:
        return space
    if not space.file_systems:
        # Only the sums are known, so they are scaled by the node's average share.
        share = facts.sharing.share_of(node_id, among)
        room = Room(round(share * space.room.free_bytes), round(share * space.room.total_bytes))
        return NodeSpace(room, round(share * space.free_bytes))
    scaled = [
        _scaled(file_system, facts.sharing.share_of(node_id, among, file_system["name"]))
        for file_system in space.file_systems
    ]
    room = Room(
        free_bytes=sum(file_system["room_bytes"] for file_system in scaled),
        total_bytes=sum(file_system["total_bytes"] for file_system in scaled),
    )
    return NodeSpace(room, sum(file_system["free_bytes"] for file_system in scaled), scaled)


def _scaled(space: FileSystemSpace, share: float) -> FileSystemSpace:
    """Return a file system's figures, multiplied by one node's share of the file system."""
    return {
        **space,
        "free_bytes": round(share * space["free_bytes"]),
        "total_bytes": round(share * space["total_bytes"]),
        "room_bytes": round(share * space["room_bytes"]),
    }


def _writable_bytes_with_goal(
    piece_plan: PiecePlan, fair_spaces: Mapping[str, NodeSpace], large_share: float
) -> int:
    """Return the bytes of objects that still fit in a region that has a protection goal.

    Each copy or piece of an object needs a disk of its own, so the room on each disk matters.
    """
    # Each entry of the list is a node with the room on each of its disks. At first, that room is
    # estimated from the node's sum.
    disk_rooms = piece_room.with_rooms(
        piece_plan, {name: space.room for name, space in fair_spaces.items()}
    )
    # Replace the estimates with the exact figures. `with_disks` changes nothing for a node that has
    # reported no file systems.
    for name, space in fair_spaces.items():
        room_by_disk: dict[int, int] = defaultdict(int)
        for file_system in space.file_systems:
            room_by_disk[file_system["disk"]] += file_system["room_bytes"]
        disk_rooms = piece_room.with_disks(disk_rooms, name, room_by_disk.values())
    return piece_room.writable_bytes(piece_plan, disk_rooms, large_share)


def _count_disks(facts: RoomFacts, nodes: Collection[str]) -> int:
    """Count the working disks of `nodes`. A drive that several nodes use counts once."""
    # A drive group is a set of nodes that share drives. `shared_disk_count` covers the disks of all
    # those nodes. Any other node adds its own disks, or 1 if their number is not known.
    nodes_sharing_nothing = set(nodes).difference(*facts.sharing.drive_groups)
    unshared_disk_count = sum(facts.working_disks.get(name, 1) for name in nodes_sharing_nothing)
    return unshared_disk_count + facts.sharing.shared_disk_count


def _headline(facts: RoomFacts, room_bytes: int | None) -> str:
    """Return the first line of the answer, such as "Room left: 2 TiB"."""
    if room_bytes is not None:
        return f"Room left: {format_bytes(room_bytes)}"
    return "Room left: not known yet" if facts.unreported_nodes else "Room left: no known limit"


def _detail(facts: RoomFacts, room_bytes: int | None, disk_free_bytes: int | None) -> str:
    """Return the sentences that explain how the room left relates to the disks' free space."""
    if room_bytes is None or disk_free_bytes is None:
        # No limit is known, because a node has not reported yet or uses an S3 endpoint. The first
        # case is explained by `_unknowns`.
        return "" if facts.unreported_nodes else "Objects are stored at an S3 endpoint."
    copies = wanted_copies(facts.plan, facts.replication_factor)
    protection_clause = f", with {copies} copies of each object" if copies > 1 else ""
    if facts.plan.protection and facts.plan.protection.scheme:
        # With an erasure code (`scheme`), large objects are stored as pieces, so no single number
        # of copies applies.
        protection_clause = ", with all copies or pieces"
    is_shared = any(facts.sharing.neighbours_of(name) for name in facts.spaces)
    sharing_clause = ", which counts the space that nodes share once" if is_shared else ""
    return (
        f"Clients can still write that much{protection_clause}. The disks' unused space is "
        f"{format_bytes(disk_free_bytes)}{sharing_clause}."
    )


def _unknowns(facts: RoomFacts) -> Iterator[str]:
    """Yield a sentence for each thing that the answer could not take into account."""
    if silent := facts.silent_nodes - facts.unreported_nodes:
        yield (
            f"No answer from {format_nodes(silent)}: the space there is unknown, and counts as "
            "last reported."
        )
    if facts.unreported_nodes:
        yield (
            f"The space of {format_nodes(facts.unreported_nodes)} is unknown, so there may be "
            "less room."
        )
    if sentence_on_unknown_drives := drive_sharing.unknown(facts.sharing):
        yield sentence_on_unknown_drives
