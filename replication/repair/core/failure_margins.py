"""Counts how many more disks and nodes may fail before an object is lost."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import accumulate, zip_longest

from replication.repair.core.drive_sharing import Sharing
from rs3gw.bodies.core import holdings, piece_room
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import BY_FACTOR

# For each k, how many files of a body each node has, each on another of its disks.
Files = Mapping[int, Mapping[str, int]]


@dataclass(frozen=True, slots=True)
class Margin:
    """So many more disks, or so many more nodes, may fail, whichever they are."""

    disks: int
    nodes: int


def wanted(plan: PiecePlan) -> Margin:
    return Margin(plan.copies - 1, plan.node_copies - 1)


def counted(tally: Tally, plan: PiecePlan, sharing: Sharing) -> Margin | None:
    """Return the margin of the weakest body, stored or next; None while that is being counted."""
    by_disks = replace(tally, node_copies=0)
    weakest = min([tally.wanted_copies, *map(by_disks.copies_of, tally.groups)])
    if not tally.is_counted or by_disks.perhaps_below(weakest).bodies:
        return None
    bodies = [*map(holdings.counts_in, tally.groups), *_next_bodies(plan, sharing, tally.live)]
    return _weakest(bodies, plan, sharing, tally.live)


def expected(plan: PiecePlan, sharing: Sharing) -> Margin:
    """Return the margin that a plan gives on the working disks, once all bodies have its form."""
    nodes = {machine.node_id for machine in plan.machines}
    return _weakest(_next_bodies(plan, sharing, nodes), plan, sharing, nodes)


def _weakest(
    bodies: Iterable[Files], plan: PiecePlan, sharing: Sharing, live: Collection[str]
) -> Margin:
    """Files beyond the wanted ones do not count, because they are about to be deleted."""
    disks, nodes = plan.copies, plan.node_copies
    for files in bodies:
        present = {k: {n: c for n, c in own.items() if n in live} for k, own in files.items()}
        by_disks = (_failures_to_lose(k, _per_drive(own, sharing)) for k, own in present.items())
        by_nodes = (_failures_to_lose(k, own.values()) for k, own in present.items())
        disks, nodes = min(disks, max(by_disks, default=0)), min(nodes, max(by_nodes, default=0))
    return Margin(max(0, disks - 1), max(0, nodes - 1))


def _failures_to_lose(k: int, files_per_unit: Iterable[int]) -> int:
    """Return how few disks or nodes must fail to leave fewer than k files."""
    return sum(left >= k for left in accumulate(sorted(files_per_unit)))


def _per_drive(files: Mapping[str, int], sharing: Sharing) -> Iterator[int]:
    """Yield the files on each drive, if nodes that share drives have all chosen the same ones."""
    alone = set(files).difference(*sharing.drive_groups)
    for nodes in (*sharing.drive_groups, *({name} for name in alone)):
        counts = [files.get(name, 0) for name in nodes]
        yield from (sum(count > drive for count in counts) for drive in range(max(counts)))


def _next_bodies(plan: PiecePlan, sharing: Sharing, live: Collection[str]) -> Iterator[Files]:
    """Yield the files of a new small body, and of a new large one, on their worst nodes."""
    disks = {m.node_id: len(m.disks) for m in piece_room.working(plan) if m.node_id in live}
    largest_first = sorted(sharing.drive_groups, key=len, reverse=True)
    sharers = [name for group in largest_first for name in sorted(group) if name in disks]
    order = [*sharers, *sorted(disks.keys() - sharers)]
    # Without a goal, a node keeps one copy, however many disks it has.
    copies_max = 1 if plan.goal is BY_FACTOR else plan.copies
    seats = {name: min(copies_max, max(1, disks[name])) for name in order}
    yield {1: _in_turns(seats, plan.copies)}
    if scheme := plan.scheme:
        seats = {name: min(scheme.per_node, disks[name]) for name in order}
        if sum(seats.values()) >= scheme.pieces:
            yield {scheme.k: _in_turns(seats, scheme.pieces)}


def _in_turns(seats: Mapping[str, int], files: int) -> Counter[str]:
    """Deal the files of an object to the nodes in turn, while a node can take another file."""
    turns = zip_longest(*([name] * count for name, count in seats.items()))
    return Counter([name for turn in turns for name in turn if name][:files])
