"""The one answer to "How much room is left?", in figures and in words. Every interface shows it."""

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
    """A file system of a node. Those that count as one disk have the same number in `disk`."""

    name: str
    disk: int
    free_bytes: int
    total_bytes: int
    room_bytes: int


@dataclass(frozen=True, slots=True)
class NodeSpace:
    """The space that a node sees, whether or not it shares that space.

    Attributes:
        room: What bodies may still take; `UNLIMITED` for a node that has reported no disk.
        free_bytes: What is free, with the reserves.
        file_systems: Empty if only the sums are known.
    """

    room: Room
    free_bytes: int = 0
    file_systems: Sequence[FileSystemSpace] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class RoomLeft:
    """How much clients can still write. Space that nodes share counts once."""

    headline: str
    detail: str
    unknown: str
    free_bytes: int | None
    disk_free_bytes: int | None
    disk_total_bytes: int | None
    disk_count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class RoomFacts:
    """All that decides how much room is left.

    Attributes:
        large_share: The part of all bytes that is in bodies large enough to be coded.
        full_bytes: With less room than this, the region is full.
        silent_nodes: Members whose space is that of their last report.
        unreported_nodes: Members that have disks, and have never reported their space.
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
    """Return the room for new objects with all their copies or pieces, and that of the disks."""
    free_bytes = writable_bytes(facts)
    with_disks = [name for name, space in facts.spaces.items() if space.room != UNLIMITED]
    parts = [_own_part(facts, name, with_disks) for name in with_disks]
    disk_free_bytes = sum(part.free_bytes for part in parts) if parts else None
    return RoomLeft(
        headline=_headline(facts, free_bytes),
        detail=_detail(facts, free_bytes, disk_free_bytes),
        unknown=" ".join(_unknowns(facts)),
        free_bytes=free_bytes,
        disk_free_bytes=disk_free_bytes,
        disk_total_bytes=sum(part.room.total_bytes for part in parts) if parts else None,
        disk_count=_count_disks(facts, with_disks),
    )


def writable_bytes(facts: RoomFacts) -> int | None:
    """Return the size of the new objects that fit; None without a known limit."""
    takers = [member.node_id for member in facts.plan.members if member.weight > 0]
    takers = takers or list(facts.spaces)
    parts = {name: _own_part(facts, name, takers) for name in takers if name in facts.spaces}
    rooms = {name: part.room for name, part in parts.items()}
    pieces = facts.plan.pieces
    found: int | None
    if pieces and pieces.machines and UNLIMITED not in rooms.values():
        found = _with_goal(pieces, parts, facts.large_share)
    elif len(facts.spaces) == 1 or not any(member.weight for member in facts.plan.members):
        is_unlimited = UNLIMITED in rooms.values()
        found = None if is_unlimited else sum(room.free_bytes for room in rooms.values())
    else:
        found = region_room.writable_bytes(facts.plan, rooms, facts.replication_factor)
    return 0 if found is not None and found < facts.full_bytes else found


def capacity_bytes(facts: RoomFacts) -> int | None:
    """Return what would fit if all disks were empty."""
    empty = {
        name: NodeSpace(replace(space.room, free_bytes=space.room.total_bytes))
        for name, space in facts.spaces.items()
    }
    return writable_bytes(replace(facts, spaces=empty, full_bytes=0))


def with_fair_shares(plan: PiecePlan, sharing: Sharing) -> PiecePlan:
    """Return a plan with the size of each disk divided among the nodes that use it."""
    names = [one.node_id for one in plan.machines]
    shares = {name: sharing.share_of(name, names) for name in names}
    machines = (
        replace(one, disks=tuple(int(size * shares[one.node_id]) for size in one.disks))
        for one in plan.machines
    )
    return replace(plan, machines=tuple(machines))


def _own_part(facts: RoomFacts, node_id: str, among: Collection[str]) -> NodeSpace:
    """Return a node's space after each file system is divided among the nodes that use it."""
    space = facts.spaces[node_id]
    if space.room == UNLIMITED:
        return space
    if not space.file_systems:
        share = facts.sharing.share_of(node_id, among)
        room = Room(round(share * space.room.free_bytes), round(share * space.room.total_bytes))
        return NodeSpace(room, round(share * space.free_bytes))
    parts = [
        _scaled(one, facts.sharing.share_of(node_id, among, one["name"]))
        for one in space.file_systems
    ]
    room = Room(sum(one["room_bytes"] for one in parts), sum(one["total_bytes"] for one in parts))
    return NodeSpace(room, sum(one["free_bytes"] for one in parts), parts)


def _scaled(space: FileSystemSpace, share: float) -> FileSystemSpace:
    return {
        **space,
        "free_bytes": round(share * space["free_bytes"]),
        "total_bytes": round(share * space["total_bytes"]),
        "room_bytes": round(share * space["room_bytes"]),
    }


def _with_goal(plan: PiecePlan, parts: Mapping[str, NodeSpace], large_share: float) -> int:
    machines = piece_room.with_rooms(plan, {name: part.room for name, part in parts.items()})
    for name, part in parts.items():
        by_disk: dict[int, int] = defaultdict(int)
        for one in part.file_systems:
            by_disk[one["disk"]] += one["room_bytes"]
        machines = piece_room.with_disks(machines, name, by_disk.values())
    return piece_room.writable_bytes(plan, machines, large_share)


def _count_disks(facts: RoomFacts, nodes: Collection[str]) -> int:
    """Count the working disks of these nodes. A drive that several nodes use counts once."""
    shared = facts.sharing.drive_groups
    alone = set(nodes).difference(*shared)
    return sum(facts.working_disks.get(name, 1) for name in alone) + facts.sharing.shared_disk_count


def _headline(facts: RoomFacts, free_bytes: int | None) -> str:
    if free_bytes is not None:
        return f"Room left: {format_bytes(free_bytes)}"
    return "Room left: not known yet" if facts.unreported_nodes else "Room left: no known limit"


def _detail(facts: RoomFacts, free_bytes: int | None, disk_free_bytes: int | None) -> str:
    if free_bytes is None or disk_free_bytes is None:
        return "" if facts.unreported_nodes else "Objects are stored at an S3 endpoint."
    copies = wanted_copies(facts.plan, facts.replication_factor)
    form = f", with {copies} copies of each object" if copies > 1 else ""
    if facts.plan.pieces and facts.plan.pieces.scheme:
        form = ", with all copies or pieces"
    is_shared = any(map(facts.sharing.neighbours_of, facts.spaces))
    once = ", which counts the space that nodes share once" if is_shared else ""
    return (
        f"Clients can still write that much{form}. The disks' unused space is "
        f"{format_bytes(disk_free_bytes)}{once}."
    )


def _unknowns(facts: RoomFacts) -> Iterator[str]:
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
    yield from filter(None, [drive_sharing.unknown(facts.sharing)])
