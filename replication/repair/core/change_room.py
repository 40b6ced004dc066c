"""Calculates whether a cluster's data would fit on its disks if it were stored in another way.

When the operator asks for more protection against failures, or a node joins, the region (the
cluster) may have to rewrite its data: for example, from three whole copies to an erasure code. Such
a change must not begin unless it can finish. So `placement.plan_room` measures the disks, and asks
these pure functions two questions:

1. Does all data fit at the end? See `room_bytes`, `needed_bytes` and `missing_by_node`.
2. Is there room on the way, while old and new files both exist? See `nodes_too_full_to_begin`.

If a change has got stuck, `was_never_reached` helps to decide whether the region may go back.

A *body* is the stored bytes of an object. It is kept as *files*: whole copies, or the pieces of an
erasure code of which any `k` restore the body (for whole copies, `k` is 1). Only large bodies are
erasure-coded.

The argument `plan` always says how bodies are to be stored after the change. `plan.scheme` is the
erasure code, or None if all bodies are to be whole copies.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from replication.repair.core import goal_costs
from replication.repair.core.goal_costs import Stored
from rs3gw.bodies.core import holdings, piece_room, schemes
from rs3gw.bodies.core.copy_tally import total_of
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Machine

# A change that costs space must leave room for the stored data to grow by 25%. But this rule never
# demands more than 90% of the capacity before the change, so that a nearly full region may still
# make a change that costs little space. `needed_bytes` has examples.
GROWTH_FRACTION = 0.25
FILL_FRACTION_MAX = 0.9
# Before a conversion to an erasure code begins, each node needs free space for its pieces of this
# many large bodies. A node may receive pieces of several bodies in a row without having old files
# of them to delete, and the conversion would stall if the node filled up. A much larger number
# would keep a nearly full region from beginning a change that frees space.
BODIES_AHEAD = 16


@dataclass(frozen=True, slots=True)
class Space:
    """The space on the working disks of a plan's nodes.

    A `Machine` stands for one node. Its `disks` are one number of bytes for each of its disks.

    Attributes:
        usable: For each node, the capacity of each disk for bodies: the bytes that it stores now,
            plus the free bytes that background work may fill.
        free: For each node, the bytes that each disk has free for new files, while the old files
            still exist.
        shares: By node ID, the node's *share*: how many bytes the plan puts on that node for each
            byte of all bodies. With three whole copies on four equal nodes, each share is 0.75.
    """

    usable: Sequence[Machine]
    free: Sequence[Machine]
    shares: Mapping[str, float]


def room_bytes(plan: PiecePlan, space: Space, large_share: float) -> int:
    """Return the total size of the bodies that fit on the disks if they are stored by a plan.

    The result counts each body once, however many copies or pieces it has. Usually the first node
    to fill up sets the limit: a node with 3 TB and a share of 0.75 is full at 4 TB of bodies.

    Args:
        large_share: The fraction of all bytes that is in bodies large enough for erasure coding.
    """
    # What fits on all disks together, regardless of the share that each node is meant to get.
    region_limit = piece_room.storable_bytes(plan, space.usable, large_share)
    # `plan.factor` is the number of nodes that get a whole copy of a body. Other nodes are spare.
    has_spare_nodes = len(space.usable) > plan.factor
    has_pieces = plan.scheme is not None and large_share != 0
    # For each node, the total size of all bodies at which its share fills its disks.
    node_limits = []
    for node in space.usable:
        node_share = space.shares.get(node.node_id)
        if node_share:
            node_limits.append(int(sum(node.disks) / node_share))
    if has_spare_nodes and not has_pieces:
        # A spare node can take the whole copies of a full node (unlike its pieces), so no single
        # node sets a limit.
        return region_limit
    return min([region_limit, *node_limits])


def missing_by_node(space: Space, needed_bytes: int) -> dict[str, int]:
    """Return how many bytes each node lacks for its share of `needed_bytes` of bodies.

    Nodes that have enough space are left out.
    """
    missing = {
        node.node_id: int(needed_bytes * space.shares.get(node.node_id, 0)) - sum(node.disks)
        for node in space.usable
    }
    return {node_id: size_bytes for node_id, size_bytes in missing.items() if size_bytes > 0}


def needed_bytes(stored_bytes: int, room_before_bytes: int) -> int:
    """Return the capacity that a change must leave: the stored bytes, plus room to grow.

    For example, with a capacity of 100 TB before the change, 40 TB of bodies need 50 TB afterwards,
    80 TB need only 90 TB (`FILL_FRACTION_MAX`), and 95 TB need just their own 95 TB.

    Args:
        room_before_bytes: The region's capacity without the change.
    """
    with_growth = min((1 + GROWTH_FRACTION) * stored_bytes, FILL_FRACTION_MAX * room_before_bytes)
    return max(stored_bytes, int(with_growth))


def nodes_too_full_to_begin(plan: PiecePlan, space: Space, bodies: Stored) -> list[str]:
    """Return the nodes that lack the free space to hold a body's old and new files at once.

    A conversion writes a body's new files before it deletes the old files. Two checks follow from
    that:

    1. The region must have room for the new files of one large body. If it has not, the result is
       the nodes that have a disk too full for one new file.
    2. With an erasure code, each node must have room for its pieces of the next few large bodies.
       The result is the nodes that have not.

    An empty list says only that no node is too full. Whether the region has enough disks and nodes
    is a separate check, in `plan_room`.

    Args:
        bodies: Statistics of the bodies as they are stored now. `bodies.large` maps each *group* of
            large bodies to their number and total size. A group is all bodies with the same layout
            of files, such as "one whole copy on node A and two on node B".
    """
    # The erasure code that large bodies are to get. Whole copies are given as a code with `k` = 1.
    new_code = goal_costs.large_form(plan)
    groups_to_convert = {
        group: totals
        for group, totals in bodies.large.items()
        if any(k != new_code.k for k in _k_values_in(group))
    }
    # Estimate the size of one body as the largest average size in any of these groups.
    average_sizes = [totals.size_bytes // totals.bodies for totals in groups_to_convert.values()]
    body_bytes = max(average_sizes, default=0)
    new_file_bytes = body_bytes // new_code.k
    # Check 1: room in the region. `plan.node_copies` is the fewest failed nodes that may lose a
    # body, so the new files must be spread to survive one failure less.
    nodes_that_may_fail = plan.node_copies - 1
    body_bytes_that_fit = schemes.capacity_bytes(new_code, nodes_that_may_fail, space.free)
    if body_bytes_that_fit < body_bytes:
        # This list is empty if the region lacks disks or nodes instead of space.
        return [node.node_id for node in space.free if min(node.disks) <= new_file_bytes]
    # Check 2: room on each node.
    if plan.scheme is None:
        return []

    def has_room(node: Machine) -> bool:
        """Return whether one new piece fits on a disk, and the next bodies' pieces on the node."""
        # Add up the bodies of which the node has no old files. Only these need free space in
        # advance, because converting them deletes nothing on the node.
        totals_new_to_node = total_of(
            totals
            for group, totals in groups_to_convert.items()
            if node.node_id not in holdings.nodes_in(group)
        )
        next_bodies_bytes = min(totals_new_to_node.size_bytes, BODIES_AHEAD * body_bytes)
        next_pieces_bytes = space.shares.get(node.node_id, 0) * next_bodies_bytes
        # A piece can go to any disk of its node, so the emptiest disk decides whether one fits.
        return max(node.disks) >= new_file_bytes and sum(node.disks) >= next_pieces_bytes

    return [node.node_id for node in space.free if not has_room(node)]


def was_never_reached(plan: PiecePlan, earlier: PiecePlan, bodies: Stored) -> bool:
    """Return whether the stored bodies never got the protection of `plan`.

    For example, `earlier` kept three copies on one node, and `plan` wants them spread over two
    nodes. Both plans survive as many failed disks, but only `plan` survives a failed node. The
    change is stuck, and the caller considers going back to `earlier`. That gives up nothing if the
    change was never completed.

    The evidence is *unconverted* bodies, which still have just the protection of `earlier`: in the
    example, three copies on one node. The result is True in two cases:

    - Any erasure-coded body is unconverted.
    - Unconverted whole copies are more than a tenth of all bytes. Fewer prove nothing, because the
      last writes to a full region may leave copies that look the same.

    Args:
        bodies: The total size of the stored bodies in each group, that is, for each layout of
            files on nodes.
    """
    unconverted_bytes = 0
    for group, totals in (*bodies.small.items(), *bodies.large.items()):
        # The fewest disks, and the fewest nodes, whose failure would lose a body of this group.
        # The keys of `working_disks` are the nodes whose files count.
        disks_to_lose_body, nodes_to_lose_body = holdings.failures_to_lose(
            group, plan.working_disks
        )
        # A plan's targets for these two numbers are `copies` and `node_copies`. An unconverted body
        # meets the target for disks, but for nodes no more than the target of `earlier`.
        is_unconverted = (
            disks_to_lose_body >= plan.copies and nodes_to_lose_body <= earlier.node_copies
        )
        if is_unconverted:
            is_erasure_coded = max(_k_values_in(group)) > 1
            if is_erasure_coded:
                return True
            unconverted_bytes += totals.size_bytes
    all_bytes = bodies.small_bytes + bodies.large_bytes
    return 10 * unconverted_bytes > all_bytes


def _k_values_in(group: holdings.Group) -> list[int]:
    """Return each `k` among a group's files; for example, 1 and 4 for copies beside pieces."""
    file_counts_by_k = holdings.counts_in(group)
    return list(file_counts_by_k)
