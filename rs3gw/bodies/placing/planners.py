"""Sets up the `WritePlanner` that chooses the nodes on which a write stores its data.

A *body* is the stored bytes of an object. The *members* (the nodes of this region, or cluster) keep
a body as *files*: whole copies, or pieces of an erasure code. Any `k` files restore the body, so
`k` is 1 for whole copies.

The placement map (a `Plan`) names the nodes on which each body belongs, the body's *holders*. But a
holder may be down or full, so a `WritePlanner` works out where the files can go now. That class
does no I/O, and this module supplies its facts. The caller is the `Placer`, which sends the files:

1. It passes the write's requirements (a `Need`) to `for_body`. The planner that it gets knows the
   map, the members that are down, and each member's *room* (free bytes).
2. For an asynchronous write, it asks `has_ample_room` whether one copy on this node is enough for
   now. If not, it sends the files that the planner names.
3. If a member is too slow (*overdue*) or has a full disk, it calls `record_overdue` or
   `record_full_disk`. This process remembers both briefly, for steps 1 and 2 of later writes.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import lru_cache

from cluster import selectors as cluster_selectors
from cluster.rpc import recent_failures
from cluster.services import reachability
from rs3gw.bodies import body_holders, copy_counts, member_room, write_room
from rs3gw.bodies.core import write_plans
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.file_sets import Files
from rs3gw.bodies.core.holdings import Holdings
from rs3gw.bodies.core.write_plans import CopyRule, NoRoom, Obstacles, WritePlanner
from rs3gw.bodies.placing.member_files import is_near
from rs3gw.common import clock, identity, process_state
from rs3gw.storage.core import erasure_code
from rs3gw.storage.disks.body_locations import Body

# For how many seconds after a member was overdue, writes that can do without the member skip it.
# That time begins again while the member answers no heartbeat, so no write waits to find that out.
OVERDUE_KEPT_SECONDS = 10.0
# For how many seconds after a failed request `need_without_client` treats a member as unreachable.
FAILURE_KEPT_SECONDS = 2.0
# For how many seconds it is remembered that a node has a full disk. A node reports only the space
# of all its disks together, so only a refused file shows that a single disk is full.
FULL_DISK_KEPT_SECONDS = 60.0
# By node ID, the monotonic time until which the node counts as overdue, or as having a full disk.
# `resettable` returns its argument, and only registers it so that tests can clear it.
_overdue_until: dict[str, float] = process_state.resettable({})
_has_full_disk_until: dict[str, float] = process_state.resettable({})


@dataclass(frozen=True, slots=True, kw_only=True)
class Need:
    """What a write requires of the placer, which stores the files of its body.

    Attributes:
        rule: On how many nodes and zones the body must be before the write is acknowledged.
        reachable: The members that may be asked now.
        is_synchronous: Whether the write waits for other nodes. If False, the write is
            asynchronous: a copy on this node is enough for now, as long as `has_ample_room` agrees.
        is_accepted: Whether an object already refers to the body. Such a body is never refused for
            lack of room.
        is_patient: Whether to wait for a slow or interrupted connection, because no client waits.
    """

    rule: CopyRule
    reachable: Collection[str]
    is_synchronous: bool = True
    is_accepted: bool = False
    is_patient: bool = False


def need_without_client(*, is_accepted: bool, copies: int = 1) -> Need:
    """Return the requirements for a body that no client writes, such as a body from a backup.

    Such a write is synchronous, so the placer stores all the body's files if it can.

    Args:
        is_accepted: Whether an object already refers to the body; see `Need`.
        copies: The least number of nodes that must have the body for the write to succeed.
    """
    reachable = [
        node.node_id
        for node in cluster_selectors.routable()
        if not recent_failures.is_failing(node.node_id, within_seconds=FAILURE_KEPT_SECONDS)
    ]
    return Need(rule=CopyRule(copies), reachable=reachable, is_accepted=is_accepted)


def data_piece_count_for(size_bytes: int) -> int:
    """Return the `k` with which a new body of this size is stored; 1 for whole copies.

    The result is also 1 if erasure coding does not work on this node.
    """
    k = write_plans.data_piece_count_for(body_holders.current_plan(), size_bytes)
    return k if k > 1 and erasure_code.works() else 1


def copies_of(body: Body, stored: Holdings) -> Files:
    """Return the whole copies of a body that each node should have if no node is down or full.

    Args:
        body: The body's hash and size.
        stored: The files of the body that each node has already. The result prefers these
            existing copies to new copies.
    """
    sha256, size_bytes = body
    plan = body_holders.current_plan()
    planner = WritePlanner(
        plan=plan,
        own=identity.load().node_id,
        name=sha256,
        size_bytes=size_bytes,
        k=1,
        factor=body_holders.replication_factor(plan),
        # Nothing is written here, so there is no minimum of copies, and no node is ruled out.
        rule=CopyRule(copies=0),
        obstacles=Obstacles(),
    )
    return planner.copies(stored)


def for_body(name: str, size_bytes: int, need: Need, learnt: Obstacles) -> WritePlanner:
    """Return a planner for one body, with the present state of the members.

    The planner treats a member as down in each of these cases:

    - The member cannot be reached, or has already failed during this write.
    - The member lacks room, and its disks are not usable: all have failed, or the member is
      under maintenance. (A member with usable disks counts as full, which can refuse the write.)
    - The member was lately overdue, and the write can succeed without all the overdue members.

    Args:
        name: The body's hash, by which the map chooses the holders. While the hash is not known
            yet, this is a substitute of the same format.
        learnt: What this write has met so far: failed nodes, full disks, and nodes that took fewer
            files than they were asked for (`files_max`).
    """
    plan, own_id, now = body_holders.current_plan(), identity.load().node_id, clock.monotonic()
    others = [member.node_id for member in plan.members if member.node_id != own_id]
    # Members that failed long ago are not in `plan.members`, but in `plan.given_up`.
    unreachable = {node for node in (*others, *plan.given_up) if node not in need.reachable}
    room_by_node = {node: write_room.free_bytes(node) for node in others}
    # Leave out the members of the second case above, which then count as down.
    room_by_usable_node = {
        node: room_bytes
        for node, room_bytes in room_by_node.items()
        if room_bytes >= size_bytes or write_room.has_usable_disks(node)
    }
    down_for_lack_of_disks = room_by_node.keys() - room_by_usable_node.keys()
    down = unreachable | learnt.down | down_for_lack_of_disks
    planner = WritePlanner(
        plan=plan,
        own=own_id,
        name=name,
        size_bytes=size_bytes,
        k=data_piece_count_for(size_bytes),
        # The number of nodes that get a whole copy, where 0 means all nodes.
        factor=body_holders.replication_factor(plan),
        rule=need.rule,
        obstacles=Obstacles(
            down=down,
            free_bytes=room_by_usable_node,
            full_disks=learnt.full_disks,
            files_max=learnt.files_max,
        ),
        is_accepted=need.is_accepted,
    )
    overdue = _overdue_members(now) if _overdue_until else ()
    if overdue and planner.can_do_without(overdue, stored={}):
        # `down` is the same set as `planner.obstacles.down`, so this changes the planner.
        down.update(overdue)
    return planner


def _overdue_members(now: float) -> list[str]:
    # Iterate over a copy, because other threads may change the dict.
    for node_id, until in _overdue_until.copy().items():
        if now < until:
            continue
        if reachability.has_missed_heartbeat(node_id):
            record_overdue(node_id)
        else:
            _overdue_until.pop(node_id, None)
    return list(_overdue_until)


def record_overdue(node_id: str) -> None:
    """Remember that a member was too slow, so that the next writes try to avoid that member."""
    _overdue_until[node_id] = clock.monotonic() + OVERDUE_KEPT_SECONDS


def record_full_disk(node_id: str) -> None:
    """Remember that a node has refused a file because one of its disks is full."""
    _has_full_disk_until[node_id] = clock.monotonic() + FULL_DISK_KEPT_SECONDS


def has_full_disk(node_id: str) -> bool:
    """Return whether a node has lately refused a file for lack of room."""
    return clock.monotonic() < _has_full_disk_until.get(node_id, 0.0)


def has_ample_room(planner: WritePlanner) -> bool:
    """Return whether the region has so much room that an asynchronous write need not wait.

    An asynchronous write normally stores one whole copy on this node and is acknowledged. The
    holders get their files later. The write must wait for the holders instead in two cases:

    1. This node is short of room, and its copy would only be temporary. The write then goes
       straight to the holders, provided that all of them are *near* (as close as within one site).
    2. The files may not fit on the other members. A full region must refuse the write before the
       client is told that it has succeeded.
    """
    plan, own_id, size_bytes = planner.plan, planner.own, planner.size_bytes
    holders = plan.holders(planner.name, planner.factor)
    is_erasure_coded = planner.k > 1
    # A temporary copy is dropped once the holders have their files.
    is_own_copy_temporary = is_erasure_coded or own_id not in holders
    # Previous asynchronous writes still wait here to be encoded, and will then take room on the
    # other members. So case 2 subtracts their whole size from the room of each member.
    backlog_bytes = (
        _encoding_backlog_bytes(own_id, int(clock.monotonic())) if is_erasure_coded else 0
    )
    # The keys of `free_bytes` are the other members, as `for_body` has listed them.
    safe_room_by_node = {
        node: _room_beyond_margin(node, plan) - backlog_bytes
        for node in planner.obstacles.free_bytes
    }
    # Case 1: this node is short of room.
    if (
        is_own_copy_temporary
        and _room_beyond_margin(own_id, plan) < size_bytes
        and all(map(is_near, holders))
    ):
        return False
    # Case 2: the files may not fit on the other members.
    if all(room >= size_bytes for room in safe_room_by_node.values()):
        return True
    # Some member is short of room. A trial plan shows whether the files fit nevertheless.
    with_safe_room = Obstacles(
        free_bytes={node: max(0, room) for node, room in safe_room_by_node.items()}
    )
    try:
        replace(planner, obstacles=with_safe_room).next_files(stored={})
    except NoRoom:
        return False
    return True


def _room_beyond_margin(node_id: str, plan: Plan) -> int:
    """Return a node's free bytes minus a safety margin; the result may be negative.

    The margin is needed because a node may fill up before this node hears of it. It is 1 % of the
    node's capacity (`MARGIN_FRACTION`), and for a near node at least 512 MiB (`MARGIN_BYTES`).
    """
    # `plan.protection` is set once an operator has chosen how many disks and nodes may fail. A node
    # that lately had a full disk then counts as short of room, whatever its total free space.
    has_protection_goal = plan.protection is not None
    if has_protection_goal and has_full_disk(node_id):
        return 0
    margin_bytes = write_room.MARGIN_FRACTION * member_room.room_of(node_id).total_bytes
    margin_bytes = max(margin_bytes, write_room.MARGIN_BYTES if is_near(node_id) else 0)
    return write_room.free_bytes(node_id) - int(margin_bytes)


@process_state.resettable
@lru_cache(maxsize=1)
def _encoding_backlog_bytes(own_id: str, _second: int) -> int:
    """Return the size of the bodies that only this node has, and that are large enough to encode.

    The argument `_second` is only a cache key: the result is computed once a second.
    """
    # `large_groups` sums the sizes of large bodies, grouped by the set of nodes that have them.
    totals_by_node_set = copy_counts.large_groups()
    total_only_on_this_node = totals_by_node_set.get(frozenset([own_id]))
    return total_only_on_this_node.size_bytes if total_only_on_this_node else 0
