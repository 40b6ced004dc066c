"""Checks whether the stored data would fit on the disks after a change of the protection.

A body is the stored bytes of an object. A `PiecePlan` says in which *form* the region keeps bodies:
small bodies as whole copies, and *large* bodies either as copies or as the pieces of an erasure
code (its `scheme`), of which any `k` restore the body. A new plan rewrites bodies, and each body
exists in both forms for a while. So the data must fit at the end, and also on the way there.

`Stored` has the number and the size of the present bodies, by the *group* of nodes that have their
files. These functions are pure. `placement.plan_room` gives them the measured space.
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
# The margin of free space that each node needs before a conversion begins, as a number of large
# bodies of which the node must be able to take its share. Converting a body frees space only on the
# nodes that had its old files. A node may get its pieces of several bodies that it did not have,
# before a body comes whose old files it can delete. Without this margin, the node could fill up
# during such a run, and the conversion would stall. The number is meant to cover a long run, and
# still be small beside a disk, so that a nearly full region can begin a change that frees space.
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
    on_disks = piece_room.storable_bytes(plan, space.usable, large_share)
    # Other nodes take the copies of a full node, but not its pieces.
    has_stand_ins = len(space.usable) > plan.factor and not (plan.scheme and large_share)
    shares = ((sum(one.disks), space.shares.get(one.node_id)) for one in space.usable)
    on_nodes = [int(size_bytes / share) for size_bytes, share in shares if share]
    return on_disks if has_stand_ins else min([on_disks, *on_nodes])


def missing_by_node(space: Space, needed_bytes: int) -> dict[str, int]:
    """Return how many bytes each node lacks for its share of `needed_bytes` of bodies.

    Nodes that have enough space are left out.
    """
    missing = {
        one.node_id: int(needed_bytes * space.shares.get(one.node_id, 0)) - sum(one.disks)
        for one in space.usable
    }
    return {name: size_bytes for name, size_bytes in missing.items() if size_bytes > 0}


def needed_bytes(stored_bytes: int, room_before_bytes: int) -> int:
    """Return the capacity that a change must leave: the stored bytes, plus room to grow.

    Args:
        room_before_bytes: The region's capacity without the change.
    """
    with_growth = min((1 + GROWTH_SHARE) * stored_bytes, KEPT_SHARE * room_before_bytes)
    return max(stored_bytes, int(with_growth))


def too_full_to_begin(plan: PiecePlan, space: Space, bodies: Stored) -> list[str]:
    """Return the nodes that lack the free space to hold bodies in the old and new form at once.

    The size of a body is estimated as the largest average size in any group that must change.
    """
    form = goal_costs.large_form(plan)
    to_change = {g: n for g, n in bodies.large.items() if holdings.counts_in(g).keys() - {form.k}}
    body_bytes = max((load.size_bytes // load.bodies for load in to_change.values()), default=0)
    file_bytes = body_bytes // form.k
    if schemes.capacity_bytes(form, plan.node_copies - 1, space.free) < body_bytes:
        return [one.node_id for one in space.free if min(one.disks) <= file_bytes]

    def has_room(one: Machine) -> bool:
        """Return whether a node has room for one new piece, and for the margin `BODIES_AHEAD`."""
        unheld = (n for g, n in to_change.items() if one.node_id not in holdings.nodes_in(g))
        ahead_bytes = min(total_of(unheld).size_bytes, BODIES_AHEAD * body_bytes)
        share = space.shares.get(one.node_id, 0)
        return max(one.disks) >= file_bytes and sum(one.disks) >= share * ahead_bytes

    return [one.node_id for one in space.free if plan.scheme and not has_room(one)]


def was_never_reached(plan: PiecePlan, earlier: PiecePlan, bodies: Stored) -> bool:
    """Return whether the stored bodies show that the change from `earlier` to `plan` never ended.

    The sign is bodies that survive as many failed disks as `plan` asks for, but only as many failed
    nodes as `earlier`. One such erasure-coded body is enough. The last writes to a full region may
    leave whole copies that look the same, so whole copies count only if they make up more than a
    tenth of all bytes.
    """
    behind_bytes = 0
    for group, load in (*bodies.small.items(), *bodies.large.items()):
        disks, nodes = holdings.failures_to_lose(group, plan.working_disks)
        if disks >= plan.copies and nodes <= earlier.node_copies:
            if max(holdings.counts_in(group)) > 1:
                return True
            behind_bytes += load.size_bytes
    return 10 * behind_bytes > bodies.small_bytes + bodies.large_bytes
