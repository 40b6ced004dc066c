"""Checks whether the stored data would fit on the disks after a change of the protection.

The *protection* is the number of disks and nodes that may fail in a region (a cluster of nodes)
without a loss of data. A *body* is the stored bytes of an object. Small bodies are kept as whole
copies. *Large* bodies are kept either as whole copies, or as the pieces of an erasure code, of
which any `k` restore the body. Such a way of storing is called a *form*; whole copies are the form
with `k` = 1. A change of the protection rewrites bodies, and each body exists in both forms for a
while. So the data must fit at the end, and also on the way there. A *file* is one copy or one piece
on a disk. In names, a *share* is a fraction; it never means a piece.

The functions take these types from other modules:

- `PiecePlan` says how bodies are to be stored. Its `scheme` is the erasure code, or None for whole
  copies only. `copies` is the number of disks that may fail plus one, and `node_copies` is the same
  for nodes. `factor` is the number of nodes that get a whole copy.
- `Stored` counts the present bodies, the `small` and the `large` ones apart. It maps each *group*
  to a `Load`, which is a number of bodies and their total size. Bodies are in the same group if
  the same nodes have the same number and kind of files of them.
- `Machine` is a node's name with a number of bytes for each of its `disks`.

These functions are pure. `placement.plan_room` gives them the measured space.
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
# The margin of free space that a node needs before a conversion begins: room for its share of this
# many large bodies. Converting a body frees space only on the nodes that had its old files. So a
# node may receive pieces of several bodies in a row without being able to delete anything. If it
# filled up meanwhile, the conversion would stall. The number is meant to cover a long run of such
# bodies, and still be small beside a disk, so that a nearly full region can begin a change that
# frees space.
BODIES_AHEAD = 16


@dataclass(frozen=True, slots=True)
class Space:
    """The space on the working disks of a plan's nodes.

    Attributes:
        usable: For each node, the capacity of each disk for bodies: the bytes that it stores now,
            plus the free bytes that a rebuild may use.
        free: For each node, the bytes that each disk has free for files of the new form, while the
            old files still exist.
        shares: By the node's name, how many bytes the placement map puts on that node for each
            byte of all bodies.
    """

    usable: Sequence[Machine]
    free: Sequence[Machine]
    shares: Mapping[str, float]


def room_bytes(plan: PiecePlan, space: Space, large_share: float) -> int:
    """Return how many bytes of bodies fit on the disks in the form of this plan.

    Args:
        large_share: The fraction of all bytes that is in bodies large enough for erasure coding.
    """
    region_limit = piece_room.storable_bytes(plan, space.usable, large_share)
    # If a node is full, a spare node can take its whole copies, but not its pieces.
    has_spare_nodes = len(space.usable) > plan.factor
    has_pieces = plan.scheme is not None and large_share != 0
    # For each node, the total size of all bodies at which its share fills its disks.
    node_limits = []
    for node in space.usable:
        node_share = space.shares.get(node.node_id)
        if node_share:
            node_limits.append(int(sum(node.disks) / node_share))
    if has_spare_nodes and not has_pieces:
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

    Args:
        room_before_bytes: The region's capacity without the change.
    """
    with_growth = min((1 + GROWTH_SHARE) * stored_bytes, KEPT_SHARE * room_before_bytes)
    return max(stored_bytes, int(with_growth))


def nodes_too_full_to_begin(plan: PiecePlan, space: Space, bodies: Stored) -> list[str]:
    """Return the nodes that lack the free space to hold bodies in the old and new form at once.

    Only large bodies are considered. If the region cannot take even one of them in the new form,
    the result is the nodes that have a disk too full for a new file. Otherwise each node is checked
    by itself, which is necessary only for an erasure code.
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
    file_bytes = body_bytes // new_form.k
    nodes_that_may_fail = plan.node_copies - 1
    free_bytes_in_new_form = schemes.capacity_bytes(new_form, nodes_that_may_fail, space.free)
    if free_bytes_in_new_form < body_bytes:
        return [node.node_id for node in space.free if min(node.disks) <= file_bytes]
    if plan.scheme is None:
        return []

    def has_room(node: Machine) -> bool:
        """Return whether a node has room for one new piece, and for the margin `BODIES_AHEAD`."""
        # The node has no old files of these bodies, so converting them frees nothing on it.
        new_to_node = total_of(
            load
            for group, load in groups_to_convert.items()
            if node.node_id not in holdings.nodes_in(group)
        )
        ahead_bytes = min(new_to_node.size_bytes, BODIES_AHEAD * body_bytes)
        margin_bytes = space.shares.get(node.node_id, 0) * ahead_bytes
        return max(node.disks) >= file_bytes and sum(node.disks) >= margin_bytes

    return [node.node_id for node in space.free if not has_room(node)]


def was_never_reached(plan: PiecePlan, earlier: PiecePlan, bodies: Stored) -> bool:
    """Return whether the stored bodies show that the change from `earlier` to `plan` never ended.

    `earlier` lets fewer nodes fail than `plan`. The caller wants to fall back to it, which gives up
    nothing if the bodies have never had the protection of `plan`.

    A body is *behind* if it survives as many failed disks as `plan` asks for, but no more failed
    nodes than `earlier` asked for. One erasure-coded body that is behind is proof enough. Whole
    copies are weaker evidence, because the last writes to a full region may leave copies that look
    the same. So they count only if they make up more than a tenth of all bytes.
    """
    behind_bytes = 0
    for group, load in (*bodies.small.items(), *bodies.large.items()):
        # The fewest disks, and the fewest nodes, whose failure would lose a body of this group.
        # Only the files on the nodes that `working_disks` names are counted.
        fatal_disks, fatal_nodes = holdings.failures_to_lose(group, plan.working_disks)
        is_behind = fatal_disks >= plan.copies and fatal_nodes <= earlier.node_copies
        if is_behind:
            is_erasure_coded = max(_k_values_in(group)) > 1
            if is_erasure_coded:
                return True
            behind_bytes += load.size_bytes
    all_bytes = bodies.small_bytes + bodies.large_bytes
    return 10 * behind_bytes > all_bytes


def _k_values_in(group: holdings.Group) -> list[int]:
    """Return the `k` of each form in which the bodies of a group have files."""
    file_counts_by_k = holdings.counts_in(group)
    return list(file_counts_by_k)
