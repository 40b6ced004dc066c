"""Counts how many more disks, and how many more nodes, may fail before an object is lost.

These two numbers are the *margin*. The reports on a region's (a cluster's) protection compare the
margin that the operator has `wanted` with the margin that is `counted` now, or is `expected` later.

A *body* is the stored bytes of an object. Its *files* are whole copies (`k` = 1), or pieces of an
erasure code of which any `k` restore the body. A body can have several such *forms* at once, and is
lost only when no form can restore it. The pure functions here take three inputs:

- A `PiecePlan` has the wanted protection. Its `copies` and `node_copies` are one more than the
  disks and the nodes that may fail. Its `machines` are the nodes with their disks, and its `scheme`
  is the erasure code, if there is one.
- A `Tally` says where the files are now, for groups of bodies that are on the same nodes. Its
  `live` nodes are those that are up and whose files were counted.
- `Sharing` names the nodes that share drives. A *disk* is a place where one node stores files, and
  a *drive* is the hardware under it. Disks on one drive fail together, and count as one disk.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import zip_longest

from replication.repair.core.drive_sharing import Sharing
from rs3gw.bodies.core import holdings, piece_room
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import BY_FACTOR

# The files of one body: for each `k`, how many files each node has, each on a separate disk. For
# example, {1: {"a": 2, "b": 1}} is two whole copies on node a and one on node b.
Files = Mapping[int, Mapping[str, int]]


@dataclass(frozen=True, slots=True)
class Margin:
    """How many more disks, or else how many more nodes, may fail in the worst case without loss."""

    disks: int
    nodes: int


def wanted(plan: PiecePlan) -> Margin:
    """Return the margin that a plan asks for."""
    return Margin(plan.copies - 1, plan.node_copies - 1)


def counted(tally: Tally, plan: PiecePlan, sharing: Sharing) -> Margin | None:
    """Return the margin of the least protected body, among the stored bodies and the next write.

    Return None while the files are still being counted, or while uncounted losses could lower the
    result.
    """
    # Find how many copies the weakest body has. `copies_of` converts pieces into the number of
    # whole copies that is equally safe. With `node_copies=0` it considers only failures of disks.
    tally_by_disks = replace(tally, node_copies=0)
    fewest_copies = min([tally.wanted_copies, *map(tally_by_disks.copies_of, tally.groups)])
    if not tally.is_counted:
        return None
    # A node may have lost files that the tally still lists. Count the bodies that such losses could
    # have left with fewer than `fewest_copies`.
    perhaps_weaker_bodies = tally_by_disks.perhaps_below(fewest_copies).bodies
    if perhaps_weaker_bodies:
        return None
    # The bodies of a group all have the same `Files`, so one entry stands for the whole group.
    stored_bodies = [holdings.counts_in(group) for group in tally.groups]
    new_bodies = _next_bodies(plan, sharing, tally.live)
    return _weakest([*stored_bodies, *new_bodies], plan, sharing, tally.live)


def expected(plan: PiecePlan, sharing: Sharing) -> Margin:
    """Return the margin that a plan will give on the working disks, once all bodies follow it."""
    nodes = {machine.node_id for machine in plan.machines}
    return _weakest(_next_bodies(plan, sharing, nodes), plan, sharing, nodes)


def _weakest(
    bodies: Iterable[Files], plan: PiecePlan, sharing: Sharing, live: Collection[str]
) -> Margin:
    """Return the smallest margin of these bodies, counting only the files on `live` nodes.

    The result is at most the margin that the plan asks for, because files beyond the plan are about
    to be deleted.
    """
    fewest_fatal_disks, fewest_fatal_nodes = plan.copies, plan.node_copies
    for files in bodies:
        # How many disks, and how many nodes, must fail to destroy the body's most robust form.
        fatal_disks = fatal_nodes = 0
        for k, counts in files.items():
            on_live = {node: count for node, count in counts.items() if node in live}
            fatal_disks = max(fatal_disks, _failures_to_lose(k, _per_drive(on_live, sharing)))
            fatal_nodes = max(fatal_nodes, _failures_to_lose(k, on_live.values()))
        fewest_fatal_disks = min(fewest_fatal_disks, fatal_disks)
        fewest_fatal_nodes = min(fewest_fatal_nodes, fatal_nodes)
    return Margin(disks=max(0, fewest_fatal_disks - 1), nodes=max(0, fewest_fatal_nodes - 1))


def _failures_to_lose(k: int, files_per_unit: Iterable[int]) -> int:
    """Return the smallest number of disks or nodes whose loss leaves fewer than `k` files."""
    # A unit is a disk or a node. At worst, the units with the most files fail first.
    files_per_survivor = sorted(files_per_unit)
    failures = 0
    while files_per_survivor and sum(files_per_survivor) >= k:
        files_per_survivor.pop()
        failures += 1
    return failures


def _per_drive(files_per_node: Mapping[str, int], sharing: Sharing) -> Iterator[int]:
    """Yield how many files of a body are on each drive, in the worst case.

    The worst case is that nodes that share drives have all put their files on the same drives.
    """
    unshared = set(files_per_node).difference(*sharing.drive_groups)
    node_groups = [*sharing.drive_groups, *({node} for node in unshared)]
    for group in node_groups:
        counts = [files_per_node.get(node, 0) for node in group]
        # The first drive has a file of each node, the second of each node with two, and so on.
        yield from (sum(count > drive for count in counts) for drive in range(max(counts)))


def _next_bodies(plan: PiecePlan, sharing: Sharing, live: Collection[str]) -> Iterator[Files]:
    """Yield the files that a new small body and a new large body would get, in the worst case.

    The worst case is that the nodes that share drives are chosen first. Below, `seats` says for
    each node how many files of one body the node can take.
    """
    disk_counts = {
        machine.node_id: len(machine.disks)
        for machine in piece_room.working(plan)  # The machines without their failed disks.
        if machine.node_id in live
    }
    largest_first = sorted(sharing.drive_groups, key=len, reverse=True)
    sharers = [node for group in largest_first for node in sorted(group) if node in disk_counts]
    nodes_in_order = [*sharers, *sorted(disk_counts.keys() - sharers)]

    # A small body is kept as whole copies. Until the operator sets a goal (how many disks and nodes
    # may fail), a node keeps one copy, however many disks it has. With a goal, a node can take a
    # copy on each disk. A node that lists no disks still takes one copy.
    is_goal_unset = plan.goal is BY_FACTOR
    copies_per_node = 1 if is_goal_unset else plan.copies
    seats = {node: min(copies_per_node, max(1, disk_counts[node])) for node in nodes_in_order}
    yield {1: _in_turns(seats, plan.copies)}

    # A large body is kept as pieces, if the plan has an erasure code and the nodes can take all its
    # pieces. A node takes one piece on each disk, but at most `per_node` pieces.
    if scheme := plan.scheme:
        seats = {node: min(scheme.per_node, disk_counts[node]) for node in nodes_in_order}
        if sum(seats.values()) >= scheme.pieces:
            yield {scheme.k: _in_turns(seats, scheme.pieces)}


def _in_turns(seats: Mapping[str, int], file_count: int) -> Counter[str]:
    """Deal `file_count` files to the nodes in turn, and return how many files each node gets.

    Args:
        seats: How many files each node can take at most.
    """
    # For example, {"a": 2, "b": 1} gives the turns ("a", "b") and ("a", None).
    turns = zip_longest(*([node] * count for node, count in seats.items()))
    receivers = [node for turn in turns for node in turn if node]
    return Counter(receivers[:file_count])
