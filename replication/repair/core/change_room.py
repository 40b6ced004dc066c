"""Whether the bodies fit on each node and disk under another plan, and on the way there."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from replication.repair.core import goal_costs
from replication.repair.core.goal_costs import Stored
from rs3gw.bodies.core import holdings, piece_room, schemes
from rs3gw.bodies.core.copy_tally import total_of
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Machine

# A change that costs room must let the objects grow by this part,
GROWTH_SHARE = 0.25
# unless the region keeps this part of the room that it has without the change.
KEPT_SHARE = 0.9
# A node may get pieces of so many bodies that free nothing there, before one comes that does.
BODIES_AHEAD = 16


@dataclass(frozen=True, slots=True)
class Space:
    """The working disks of a plan's machines.

    Attributes:
        usable: What each has of bodies, plus what a rebuild may add.
        free: What each has free for files of the new form, while the old ones still exist.
        shares: The bytes that the map gives each node for each byte of all bodies.
    """

    usable: Sequence[Machine]
    free: Sequence[Machine]
    shares: Mapping[str, float]


def room_bytes(plan: PiecePlan, space: Space, large_share: float) -> int:
    """Return the bytes of bodies that fit in their final form."""
    on_disks = piece_room.storable_bytes(plan, space.usable, large_share)
    # Other nodes take the copies of a full node, but not its pieces.
    has_stand_ins = len(space.usable) > plan.factor and not (plan.scheme and large_share)
    shares = ((sum(one.disks), space.shares.get(one.node_id)) for one in space.usable)
    on_nodes = [int(size_bytes / share) for size_bytes, share in shares if share]
    return on_disks if has_stand_ins else min([on_disks, *on_nodes])


def missing_by_node(space: Space, needed_bytes: int) -> dict[str, int]:
    """Return the bytes that nodes lack for their share of so many bytes of bodies."""
    missing = {
        one.node_id: int(needed_bytes * space.shares.get(one.node_id, 0)) - sum(one.disks)
        for one in space.usable
    }
    return {name: size_bytes for name, size_bytes in missing.items() if size_bytes > 0}


def needed_bytes(stored_bytes: int, room_before_bytes: int) -> int:
    """Return the room that a change must leave for the stored bodies and for new ones."""
    with_growth = min((1 + GROWTH_SHARE) * stored_bytes, KEPT_SHARE * room_before_bytes)
    return max(stored_bytes, int(with_growth))


def too_full_to_begin(plan: PiecePlan, space: Space, bodies: Stored) -> list[str]:
    """Return the nodes that cannot hold a body in its new form beside its old one."""
    form = goal_costs.large_form(plan)
    to_change = {g: n for g, n in bodies.large.items() if holdings.counts_in(g).keys() - {form.k}}
    body_bytes = max((load.size_bytes // load.bodies for load in to_change.values()), default=0)
    file_bytes = body_bytes // form.k
    if schemes.capacity_bytes(form, plan.node_copies - 1, space.free) < body_bytes:
        return [one.node_id for one in space.free if min(one.disks) <= file_bytes]

    def has_room(one: Machine) -> bool:
        unheld = (n for g, n in to_change.items() if one.node_id not in holdings.nodes_in(g))
        ahead_bytes = min(total_of(unheld).size_bytes, BODIES_AHEAD * body_bytes)
        share = space.shares.get(one.node_id, 0)
        return max(one.disks) >= file_bytes and sum(one.disks) >= share * ahead_bytes

    return [one.node_id for one in space.free if plan.scheme and not has_room(one)]


def was_never_reached(plan: PiecePlan, earlier: PiecePlan, bodies: Stored) -> bool:
    """Return whether bodies show that the region is still on its way from an earlier plan.

    They survive all the disks of the plan, but only the nodes of the earlier one. The last writes
    to a full region may look the same, so whole copies must be a tenth of all bytes.
    """
    behind_bytes = 0
    for group, load in (*bodies.small.items(), *bodies.large.items()):
        disks, nodes = holdings.failures_to_lose(group, plan.working_disks)
        if disks >= plan.copies and nodes <= earlier.node_copies:
            if max(holdings.counts_in(group)) > 1:
                return True
            behind_bytes += load.size_bytes
    return 10 * behind_bytes > bodies.small_bytes + bodies.large_bytes
