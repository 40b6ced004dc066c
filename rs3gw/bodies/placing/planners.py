"""Tells `core.write_plans` what this node knows about the region now."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import lru_cache

from cluster import selectors as cluster_selectors
from cluster.rpc import recent_failures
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

# For so long, writes that can do without a member do not wait for it after it was overdue.
OVERDUE_KEPT_SECONDS = 10.0
FAILURE_KEPT_SECONDS = 2.0
# A node reports the room of all its disks together, so only a refusal shows that one is full.
FULL_DISK_KEPT_SECONDS = 60.0
_overdue_until: dict[str, float] = process_state.resettable({})
_has_full_disk_until: dict[str, float] = process_state.resettable({})


@dataclass(frozen=True, slots=True, kw_only=True)
class Need:
    """What a write asks of the placer.

    Attributes:
        reachable: The members that may be asked now.
        waits: False if a copy on this node is enough, as long as the region has ample room.
        is_accepted: An object has the body already, so it is not refused for lack of room.
        is_patient: No client waits, so a narrow or broken line is waited for.
    """

    rule: CopyRule
    reachable: Collection[str]
    waits: bool = True
    is_accepted: bool = False
    is_patient: bool = False


def need_without_client(*, is_accepted: bool, copies: int = 1) -> Need:
    """Return the need of a body that no write mode applies to: all its files, if possible."""
    reachable = [
        node.node_id
        for node in cluster_selectors.routable()
        if not recent_failures.is_failing(node.node_id, within_seconds=FAILURE_KEPT_SECONDS)
    ]
    return Need(rule=CopyRule(copies), reachable=reachable, is_accepted=is_accepted)


def code_for(size_bytes: int) -> int:
    """Return the k with which a new body of this size is stored; 1 for whole copies."""
    k = write_plans.code_for(body_holders.current_plan(), size_bytes)
    return k if k > 1 and erasure_code.works() else 1


def copies_of(body: Body, stored: Holdings) -> Files:
    """Return where the map wants the whole copies of a body, whoever is down or full."""
    plan = body_holders.current_plan()
    planner = WritePlanner(
        plan=plan,
        own=identity.load().node_id,
        name=body[0],
        size_bytes=body[1],
        k=1,
        factor=body_holders.replication_factor(plan),
        rule=CopyRule(0),
        obstacles=Obstacles(),
    )
    return planner.copies(stored)


def for_body(name: str, size_bytes: int, need: Need, learnt: Obstacles) -> WritePlanner:
    """Return a planner. `learnt` has what the nodes have answered to this write so far."""
    plan, own, now = body_holders.current_plan(), identity.load().node_id, clock.monotonic()
    others = [member.node_id for member in plan.members if member.node_id != own]
    down = {node for node in (*others, *plan.given_up) if node not in need.reachable}
    rooms = {node: write_room.free_bytes(node) for node in others}
    free_bytes = {
        node: room_bytes
        for node, room_bytes in rooms.items()
        if room_bytes >= size_bytes or write_room.has_its_disks(node)
    }
    down |= learnt.down | (rooms.keys() - free_bytes.keys())
    planner = WritePlanner(
        plan=plan,
        own=own,
        name=name,
        size_bytes=size_bytes,
        k=code_for(size_bytes),
        factor=body_holders.replication_factor(plan),
        rule=need.rule,
        obstacles=Obstacles(down, free_bytes, learnt.full_disks, learnt.files_max),
        is_accepted=need.is_accepted,
    )
    overdue = [node for node, until in _overdue_until.copy().items() if now < until]
    if overdue and planner.can_do_without(overdue, {}):
        down.update(overdue)
    return planner


def record_overdue(node_id: str) -> None:
    _overdue_until[node_id] = clock.monotonic() + OVERDUE_KEPT_SECONDS


def record_full_disk(node_id: str) -> None:
    _has_full_disk_until[node_id] = clock.monotonic() + FULL_DISK_KEPT_SECONDS


def has_full_disk(node_id: str) -> bool:
    """Return whether a node has lately refused a file for lack of room."""
    return clock.monotonic() < _has_full_disk_until.get(node_id, 0.0)


def has_ample_room(planner: WritePlanner) -> bool:
    """Return whether an asynchronous write may keep a copy here, and leave the rest for later.

    Otherwise it waits for the other nodes, so that a full region refuses it in time.
    """
    plan, own, size_bytes = planner.plan, planner.own, planner.size_bytes
    holders = plan.holders(planner.name, planner.factor)
    is_spare = planner.k > 1 or own not in holders
    # The copies of earlier writes that still wait here will take room on the others.
    due_bytes = _waiting_bytes(own, int(clock.monotonic())) if planner.k > 1 else 0
    rooms = {
        node: _room_beyond_margin(node, plan) - due_bytes for node in planner.obstacles.free_bytes
    }
    if is_spare and _room_beyond_margin(own, plan) < size_bytes and all(map(is_near, holders)):
        return False
    if min(rooms.values(), default=size_bytes) >= size_bytes:
        return True
    cautious = Obstacles(free_bytes={node: max(0, room) for node, room in rooms.items()})
    try:
        replace(planner, obstacles=cautious).next_files({})
    except NoRoom:
        return False
    return True


def _room_beyond_margin(node_id: str, plan: Plan) -> int:
    """With less room than the margin, a member may be full before this node hears of it."""
    if plan.pieces and has_full_disk(node_id):
        return 0
    margin_bytes = write_room.MARGIN_FRACTION * member_room.room_of(node_id).total_bytes
    margin_bytes = max(margin_bytes, write_room.MARGIN_BYTES if is_near(node_id) else 0)
    return write_room.free_bytes(node_id) - int(margin_bytes)


@process_state.resettable
@lru_cache(maxsize=1)
def _waiting_bytes(own: str, _second: int) -> int:
    load = copy_counts.large_groups().get(frozenset([own]))
    return load.size_bytes if load else 0
