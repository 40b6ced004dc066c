"""Counts how many more disks, and how many more nodes, may fail before an object is lost.

These two numbers are the *margin*. The reports on a cluster's protection compare the margin that
the operator has `wanted` with the margin that is `counted` now, or is `expected` later.

A *body* is the stored bytes of an object. Its *files* are whole copies (`k` = 1), or pieces of an
erasure code of which any `k` restore the body. For example, take a body with `k` = 4 and six pieces
on six disks, two in each of three nodes. It is lost when three disks fail, or two nodes, so its
margin is `Margin(disks=2, nodes=1)`. The cluster's margin is that of its weakest body.

Nodes on one machine may have their disks on the same physical *drive*. Such disks fail together, so
the margin counts them as one disk. `Sharing.drive_groups` has the sets of nodes that share drives.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import zip_longest

from cluster.core.placement import spread_over_zones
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
    """Return the margin that a plan, the cluster's configured protection, asks for."""
    # The plan states its protection as numbers of copies: three copies survive two failures.
    return Margin(plan.copies - 1, plan.node_copies - 1)


def counted(tally: Tally, plan: PiecePlan, sharing: Sharing) -> Margin | None:
    """Return the margin of the least protected body, among the stored bodies and the next write.

    Return None if the margin is not known yet, because files are still being counted or may have
    been lost.

    Args:
        tally: Where the files are now. Each of its `groups` stands for all bodies whose files are
            spread over the nodes in the same way. Its `live` nodes are up and have been counted.
    """
    # First decide whether the tally can be trusted. `fewest_copies` serves only that check: it is
    # how many disk failures would destroy the weakest body. `node_copies=0` makes `copies_of`
    # ignore failures of whole nodes.
    tally_by_disks = replace(tally, node_copies=0)
    fewest_copies = min([tally.wanted_copies, *map(tally_by_disks.copies_of, tally.groups)])
    if not tally.is_counted:
        return None
    # A node may have lost files that the tally still lists. If that could have made any body weaker
    # than the weakest known body, the margin is unknown.
    possibly_weaker_count = tally_by_disks.perhaps_below(fewest_copies).bodies
    if possibly_weaker_count:
        return None
    # Then compute the margin. `counts_in` returns the `Files` that each body of a group has.
    stored_bodies = [holdings.counts_in(group) for group in tally.groups]
    new_bodies = _files_of_new_bodies(plan, sharing, tally.live)
    return _smallest_margin([*stored_bodies, *new_bodies], plan, sharing, tally.live)


def expected(plan: PiecePlan, sharing: Sharing) -> Margin:
    """Return the margin that a plan will give on the working disks, once all bodies follow it."""
    nodes = {machine.node_id for machine in plan.machines}
    return _smallest_margin(_files_of_new_bodies(plan, sharing, nodes), plan, sharing, nodes)


def _smallest_margin(
    bodies: Iterable[Files], plan: PiecePlan, sharing: Sharing, live: Collection[str]
) -> Margin:
    """Return the smallest margin of these bodies, counting only the files on `live` nodes.

    The result is at most the margin that the plan asks for, because files beyond the plan are about
    to be deleted.
    """
    fewest_fatal_disks, fewest_fatal_nodes = plan.copies, plan.node_copies
    for files in bodies:
        # Count the disks, and the nodes, that must fail to destroy the body. A body may have files
        # of several `k` at once, such as copies and pieces. The most robust of these sets decides.
        fatal_disks = fatal_nodes = 0
        for k, counts in files.items():
            files_per_live_node = {node: count for node, count in counts.items() if node in live}
            fatal_disks = max(
                fatal_disks, _failures_to_lose(k, _files_per_drive(files_per_live_node, sharing))
            )
            fatal_nodes = max(fatal_nodes, _failures_to_lose(k, files_per_live_node.values()))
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


def _files_per_drive(files_per_node: Mapping[str, int], sharing: Sharing) -> Iterator[int]:
    """Yield how many files of a body are on each drive, in the worst case.

    The worst case is that nodes that share drives have all put their files on the same drives.
    """
    unshared = set(files_per_node).difference(*sharing.drive_groups)
    node_groups = [*sharing.drive_groups, *({node} for node in unshared)]
    for nodes in node_groups:
        file_counts = [files_per_node.get(node, 0) for node in nodes]
        # Each node puts its first file on drive 0, its second on drive 1, and so on. For example,
        # nodes with 3 and 1 files give three drives with 2, 1 and 1 files.
        yield from (
            sum(count > drive for count in file_counts) for drive in range(max(file_counts))
        )


def _files_of_new_bodies(
    plan: PiecePlan, sharing: Sharing, live: Collection[str]
) -> Iterator[Files]:
    """Yield the files that a new small body and a new large body would get, in the worst case.

    The worst case is that the nodes that share drives are chosen first, as far as zones allow.
    """
    disk_counts = {
        machine.node_id: len(machine.disks)
        for machine in piece_room.working(plan)  # The machines without their failed disks.
        if machine.node_id in live
    }
    zones = {machine.node_id: machine.zone for machine in plan.machines}
    largest_first = sorted(
        sharing.drive_groups,
        key=lambda group: len({zones.get(node) or node for node in group}),
        reverse=True,
    )
    sharing_nodes = [
        node for group in largest_first for node in sorted(group) if node in disk_counts
    ]
    worst_first = [*sharing_nodes, *sorted(disk_counts.keys() - sharing_nodes)]
    nodes_in_order = spread_over_zones((node, zones[node]) for node in worst_first)

    # A small body is kept as whole copies. `BY_FACTOR` is the default until the operator sets a
    # goal (how many disks and nodes may fail). With the default, a node takes one copy. With a
    # goal, it can take a copy on each disk. A node that lists no disks still takes one copy.
    is_goal_unset = plan.goal is BY_FACTOR
    copies_per_node = 1 if is_goal_unset else plan.copies
    file_limits = {node: min(copies_per_node, max(1, disk_counts[node])) for node in nodes_in_order}
    yield {1: _deal_round_robin(file_limits, plan.copies)}

    # A large body is kept as pieces, if the plan has an erasure code (`scheme`) and the nodes can
    # take all its pieces. A node takes one piece on each disk, but at most `per_node` pieces.
    if scheme := plan.scheme:
        file_limits = {node: min(scheme.per_node, disk_counts[node]) for node in nodes_in_order}
        if sum(file_limits.values()) >= scheme.pieces:
            yield {scheme.k: _deal_round_robin(file_limits, scheme.pieces)}


def _deal_round_robin(file_limits: Mapping[str, int], file_count: int) -> Counter[str]:
    """Deal `file_count` files to the nodes in turn, and return how many files each node gets."""
    # For example, the limits {"a": 2, "b": 1} give the turns ("a", "b") and ("a", None).
    turns = zip_longest(*([node] * count for node, count in file_limits.items()))
    receivers = [node for turn in turns for node in turn if node]
    return Counter(receivers[:file_count])
