"""Which members have room for a new body, and whether the region has room for all its copies."""

from collections.abc import Collection, Iterable

from django.conf import settings

from cluster import selectors as cluster_selectors
from rs3gw.bodies import body_holders, member_room
from rs3gw.bodies.core import piece_room
from rs3gw.common import clock, identity, node_confirmation, process_state
from rs3gw.storage.errors import RegionFull

# The code of a member's refusal. Its status is 503, because a 507 would open the link's breaker.
NO_ROOM = "NoRoom"
REFUSAL_KEPT_SECONDS = 3.0
# A member with less free space than this fraction of its size, or than this many bytes, may be full
# before this node hears of it.
MARGIN_FRACTION = 0.01
MARGIN_BYTES = 512 * 2**20
# The size of the body that each member has last refused, and until when that counts.
_refusals: dict[str, tuple[int, float]] = process_state.resettable({})


def free_bytes(node_id: str) -> int:
    """Return what a member still takes: what it has reported, or less if it has refused since."""
    reported_bytes = member_room.room_of(node_id).free_bytes
    refusal = _refusals.get(node_id)
    if refusal is not None and clock.monotonic() < refusal[1]:
        return min(reported_bytes, refusal[0] - 1)
    return reported_bytes


def without_room(node_ids: Iterable[str], size_bytes: int) -> set[str]:
    return {node_id for node_id in node_ids if free_bytes(node_id) < size_bytes}


def record_refusal(node_id: str, size_bytes: int) -> None:
    _refusals[node_id] = size_bytes, clock.monotonic() + REFUSAL_KEPT_SECONDS


def taker_ids() -> list[str]:
    """Return the members that take new bodies, also those that are down."""
    return [member.node_id for member in body_holders.current_plan().members if member.weight > 0]


def copies_needed(takers: Collection[str]) -> int:
    """Return how many members must have room; a majority if every one is to have a copy."""
    if plan := body_holders.current_plan().protection:
        return min(piece_room.nodes_for_write(plan), len(takers))
    return int(min(body_holders.replication_factor() or len(takers) // 2 + 1, len(takers)))


def require_room(size_bytes: int) -> None:
    """Raise `RegionFull` unless enough members have room for a body of this size."""
    takers = taker_ids()
    require_enough(takers, without_room(takers, size_bytes))


def require_enough(takers: Collection[str], full: set[str]) -> None:
    """Raise `RegionFull` if too few of the nodes in `takers` have room for the copies of a body."""
    if not full:
        return
    needed, full = copies_needed(takers), set(filter(has_usable_disks, full.intersection(takers)))
    if len(takers) - len(full) < needed:
        raise RegionFull.of(needed=needed, with_room=len(takers) - len(full))


def has_usable_disks(node_id: str) -> bool:
    """Return whether a member has working disks, and is not under maintenance.

    A member whose disks have failed or are being changed counts as down, and not as full.
    """
    is_maintained = node_id in body_holders.current_plan().maintained
    return not is_maintained and member_room.room_of(node_id).total_bytes > 0


def others_have_room() -> bool:
    """Return whether the region can store bodies without this node's disks."""
    if not cluster_selectors.registered_peers():
        return False
    takers = set(taker_ids())
    others = takers - {identity.load().node_id}
    full = without_room(others, settings.RS3GW_INLINE_BODY_MAX_BYTES + 1)
    return len(others - full) >= max(1, copies_needed(takers))


def has_stand_ins() -> bool:
    # A restore writes files before the node has a table of members.
    if not settings.RS3GW_CLUSTER_ENABLED or not node_confirmation.is_confirmed():
        return False
    plan = body_holders.current_plan().protection
    needed = piece_room.nodes_for_write(plan) if plan else body_holders.replication_factor()
    return bool(0 < needed < len(cluster_selectors.registered_members()))
