"""Calculates whether a cluster's data would fit on its disks if it were stored in another way.

When the operator asks for more protection against failures, or a node joins, the region (the
cluster) may have to rewrite its data: for example, from three whole copies to an erasure code. Such
a change must not begin unless it can finish. So `placement.plan_room` measures the disks, and asks
these pure functions two questions:

1. Does all data fit at the end? See `room_bytes`, `needed_bytes` and `missing_by_node`.
2. Is there room on the way, while old and new files both exist? See `nodes_too_full_to_begin`.

If a change has got stuck, `was_never_reached` helps to decide whether the region may go back.

A *body* is the stored bytes of an object. Its *form* is either whole copies, or the pieces of an
erasure code of which any `k` restore the body. Whole copies count as the form with `k` = 1. Only
*large* bodies can be erasure-coded. A *file* is one copy or one piece on a disk.

Two arguments recur:

- `plan` says how the bodies are to be stored after the change. `plan.scheme` is the erasure code,
  or None for whole copies only. It takes `plan.copies` failed disks, or `plan.node_copies` failed
  nodes, to lose a body. So with `node_copies` = 2, one node may fail.
- `bodies` counts the bodies as they are stored now. `bodies.small` and `bodies.large` each map a
  *group* to its *load*. A group is all bodies that have the same number and form of files on the
  same nodes, such as "one whole copy on node A and two on node B". Its load is the number
  (`load.bodies`) and the total size (`load.size_bytes`) of those bodies.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from replication.repair.core import goal_costs
from replication.repair.core.goal_costs import Stored
from rs3gw.bodies.core import holdings, piece_room, schemes
from rs3gw.bodies.core.copy_tally import total_of
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Machine

# A change that costs space must leave room for the stored data to grow by this fraction.
GROWTH_SHARE = 0.25
# The room for growth is not required beyond this fraction of the capacity that the region has
# without the change. So a nearly full region may still make a change that costs little space.
KEPT_SHARE = 0.9
# Before a conversion to a new form begins, each node needs free space for its pieces of this many
# large bodies. A node may receive pieces of several bodies in a row without having old files of
# them to delete, and the conversion would stall if the node filled up. A much larger number would
# keep a nearly full region from beginning a change that frees space.
BODIES_AHEAD = 16


@dataclass(frozen=True, slots=True)
class Space:
    """The space on the working disks of a plan's nodes.

    A `Machine` stands for one node. Its `disks` are one number of bytes for each of its disks.

    Attributes:
        usable: For each node, the capacity of each disk for bodies: the bytes that it stores now,
            plus the free bytes that background work may fill.
        free: For each node, the bytes that each disk has free for files of the new form, while the
            old files still exist.
        shares: By node ID, the node's *share*: how many bytes the plan puts on that node for each
            byte of all bodies. With three whole copies on four equal nodes, each share is 0.75.
    """

    usable: Sequence[Machine]
    free: Sequence[Machine]
    shares: Mapping[str, float]


def room_bytes(plan: PiecePlan, space: Space, large_share: float) -> int:
    """Return the total size of the bodies that fit on the disks if they are stored by this plan.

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
    80 TB need only 90 TB (`KEPT_SHARE`), and 95 TB need just their own 95 TB.

    Args:
        room_before_bytes: The region's capacity without the change.
    """
    with_growth = min((1 + GROWTH_SHARE) * stored_bytes, KEPT_SHARE * room_before_bytes)
    return max(stored_bytes, int(with_growth))


def nodes_too_full_to_begin(plan: PiecePlan, space: Space, bodies: Stored) -> list[str]:
    """Return the nodes that lack the free space to hold bodies in the old and new form at once.

    A conversion writes a body's new files before it deletes the old files. It may begin if the list
    is empty, which takes two things:

    1. The region as a whole has room for one large body in the new form.
    2. With an erasure code, each node has room for its pieces of the next few large bodies.
    """
    new_form = goal_costs.large_form(plan)
    groups_to_convert = {
        group: load
        for group, load in bodies.large.items()
        if any(k != new_form.k for k in _k_values_in(group))
    }
    # Estimate the size of one body as the largest average size in any of these groups.
    average_sizes = [load.size_bytes // load.bodies for load in groups_to_convert.values()]
    body_bytes = max(average_sizes, default=0)
    new_file_bytes = body_bytes // new_form.k
    # Condition 1: room in the region.
    nodes_that_may_fail = plan.node_copies - 1
    free_bytes_in_new_form = schemes.capacity_bytes(new_form, nodes_that_may_fail, space.free)
    if free_bytes_in_new_form < body_bytes:
        # Name each node that has a disk without room for a new file. If there is none, the region
        # lacks disks or nodes instead of space, which `plan_room` checks separately.
        return [node.node_id for node in space.free if min(node.disks) <= new_file_bytes]
    # Condition 2: room on each node.
    if plan.scheme is None:
        return []

    def has_room(node: Machine) -> bool:
        """Return whether a node has room for one new piece, and for the margin `BODIES_AHEAD`."""
        # Add up the bodies of which the node has no old files. Converting those frees nothing on
        # the node, so only they need a margin.
        load_new_to_node = total_of(
            load
            for group, load in groups_to_convert.items()
            if node.node_id not in holdings.nodes_in(group)
        )
        next_bodies_bytes = min(load_new_to_node.size_bytes, BODIES_AHEAD * body_bytes)
        margin_bytes = space.shares.get(node.node_id, 0) * next_bodies_bytes
        # A piece can go to any disk of its node, so the emptiest disk decides whether one fits.
        return max(node.disks) >= new_file_bytes and sum(node.disks) >= margin_bytes

    return [node.node_id for node in space.free if not has_room(node)]


def was_never_reached(plan: PiecePlan, earlier: PiecePlan, bodies: Stored) -> bool:
    """Return whether the stored bodies show that they never got the protection of `plan`.

    The change to `plan` is stuck, and the caller considers going back to `earlier`. That plan
    survives as many failed disks, but fewer failed nodes. Going back gives up nothing if the
    change was never completed.

    The evidence is *unconverted* bodies, which still have just the protection of `earlier`. For
    example, `plan` wants three copies spread over two nodes, but a body still has its three copies
    on one node.

    One unconverted body that is erasure-coded is proof enough. Whole copies are weaker evidence,
    because the last writes to a full region may leave copies that look the same. So they count
    only if they are more than a tenth of all bytes.
    """
    unconverted_bytes = 0
    for group, load in (*bodies.small.items(), *bodies.large.items()):
        # The fewest disks, and the fewest nodes, whose failure would lose a body of this group.
        # The keys of `working_disks` are the nodes whose files count.
        disks_to_lose_body, nodes_to_lose_body = holdings.failures_to_lose(
            group, plan.working_disks
        )
        # A body that survives too few failed disks meets neither plan, and so is no evidence.
        is_unconverted = (
            disks_to_lose_body >= plan.copies and nodes_to_lose_body <= earlier.node_copies
        )
        if is_unconverted:
            is_erasure_coded = max(_k_values_in(group)) > 1
            if is_erasure_coded:
                return True
            unconverted_bytes += load.size_bytes
    all_bytes = bodies.small_bytes + bodies.large_bytes
    return 10 * unconverted_bytes > all_bytes


def _k_values_in(group: holdings.Group) -> list[int]:
    """Return the `k` of each form in which the bodies of a group have files."""
    file_counts_by_k = holdings.counts_in(group)
    return list(file_counts_by_k)
