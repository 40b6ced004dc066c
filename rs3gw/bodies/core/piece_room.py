"""What the disks of a region with a protection goal can hold."""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from rs3gw.bodies.core import schemes
from rs3gw.bodies.core.node_room import Room
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Machine, Scheme
from rs3gw.storage.core.disk_choice import divide


def working(plan: PiecePlan, without: Collection[str] = ()) -> list[Machine]:
    """Return the machines with as many disks as work. The largest are taken for the failed ones."""
    counts = {name: n for name, n in plan.working_disks.items() if name not in without}
    return [
        replace(one, disks=one.disks[: counts[one.node_id]])
        for one in plan.machines
        if one.node_id in counts and (counts[one.node_id] or not one.disks)
    ]


def lack(plan: PiecePlan, without: Collection[str] = (), *, is_coded: bool) -> tuple[int, int]:
    """Return the working disks and the nodes that are missing for all files of a body."""
    machines = working(plan, without)
    disks, nodes = schemes.shortfall(plan.copies - 1, plan.node_copies - 1, machines)
    # A region whose machines are too few for any erasure code keeps its last code. The disks and
    # nodes that this code would need are then not reported as missing.
    are_too_few = any(schemes.shortfall(plan.copies - 1, plan.node_copies - 1, plan.machines))
    if is_coded and not are_too_few and (scheme := plan.scheme):
        seats = sum(min(scheme.per_node, len(one.disks)) for one in machines)
        disks, nodes = max(disks, scheme.pieces - seats), max(nodes, _span(scheme) - len(machines))
    return disks, nodes


def _span(scheme: Scheme) -> int:
    return math.ceil(scheme.pieces / scheme.per_node)


def nodes_for_write(plan: PiecePlan) -> int:
    """Return how many nodes must have room for a new body: its pieces may need fewer than all."""
    span = _span(plan.scheme) if plan.scheme else plan.factor
    return min(plan.factor, max(span, plan.node_copies, plan.factor // 2 + 1))


def storable_bytes(plan: PiecePlan, machines: Sequence[Machine], large_share: float) -> int:
    """Return the bytes of bodies that fit, if this share of them is large enough to be coded."""
    return _mixed_bytes(
        plan, schemes.copies_scheme(plan.copies - 1, machines), machines, large_share
    )


def writable_bytes(plan: PiecePlan, machines: Sequence[Machine], large_share: float) -> int:
    """Like `storable_bytes`, but with failed disks, new bodies stay whole, in fewer copies."""
    count = max(1, min(plan.copies, sum(len(one.disks) for one in machines)))
    copies = Scheme(1, count, max(1, count + 1 - min(len(machines), nodes_for_write(plan))))
    shares = (0, large_share) if any(lack(plan, is_coded=True)) else (large_share,)
    return max(_mixed_bytes(plan, copies, machines, share) for share in shares)


def _mixed_bytes(
    plan: PiecePlan, copies: Scheme, machines: Sequence[Machine], large_share: float
) -> int:
    parts = [
        (share, schemes.capacity_bytes(scheme, plan.node_copies - 1, machines))
        for share, scheme in ((large_share, plan.scheme or copies), (1 - large_share, copies))
        if share
    ]
    has_room = all(size_bytes for _, size_bytes in parts)
    return round(1 / sum(share / size_bytes for share, size_bytes in parts)) if has_room else 0


def with_rooms(plan: PiecePlan, rooms: Mapping[str, Room]) -> list[Machine]:
    """Return these members with the likely free bytes of each disk; they report only the sum."""
    files = (plan.scheme.pieces if plan.scheme else plan.copies) / max(1, len(plan.machines))

    def free_bytes(disks: Sequence[int], room: Room) -> tuple[int, ...]:
        sizes = divide(room.total_bytes, disks, math.inf)
        used_bytes = room.total_bytes - room.free_bytes
        used = divide(used_bytes, sizes, used_bytes / min(files, len(sizes)))
        left = [max(0, size - part) for size, part in zip(sizes, used, strict=True)]
        return tuple(map(round, divide(room.free_bytes, left, math.inf)))

    return [
        replace(one, disks=free_bytes(one.disks or (1,), rooms[one.node_id]))
        for one in working(plan)
        if one.node_id in rooms
    ]


def with_disks(machines: Sequence[Machine], node_id: str, disks: Collection[int]) -> list[Machine]:
    """Put in the figures of a node's disks, if they are known."""
    return [replace(m, disks=(*disks,)) if disks and m.node_id == node_id else m for m in machines]
