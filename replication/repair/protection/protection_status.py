"""Reports how many objects have fewer copies than wanted, since when, and when that will end.

The figures come from a `Tally`, which counts the *bodies* (the stored bytes of objects) by the
nodes that have their copies or pieces.
"""

from collections import Counter
from dataclasses import asdict, dataclass, replace
from datetime import datetime, timedelta

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Liveness
from replication.repair.core import plan_texts
from replication.repair.core.repair_outlook import (
    RepairFacts,
    RepairState,
    format_moment,
    format_nodes,
    predict_repair,
)
from replication.repair.core.room_for_copies import RoomCheck, check_room
from replication.repair.healing import unreadable_bodies
from replication.repair.placement import goal_checks, node_maintenance
from replication.repair.protection import goal_status, object_counts, repair_progress
from rs3gw.bodies import body_queue, copy_counts, outside_copies
from rs3gw.bodies.body_holders import current_plan
from rs3gw.bodies.core import holdings, piece_room
from rs3gw.bodies.core.copy_tally import Nodes, Tally, in_other_form, total_of
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.member_room import room_of
from rs3gw.common import clock, database
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.storage.selectors import total_usage

_OLDEST = (
    "SELECT column1, (SELECT MIN(since_ms) FROM replication_regionbody "
    "WHERE is_needed AND nodes = column1) FROM {keys} wanted"
)
_large_groups = cached_while_quiet(copy_counts.large_groups)
_has_given_up = cached_while_quiet(prepared_exists(body_queue.lost_items()))


@dataclass(frozen=True, slots=True, kw_only=True)
class Protection:
    """The objects of the region that have fewer copies than wanted."""

    headline: str
    detail: str = ""
    wanted_copies: int
    is_counted: bool = True
    is_exact: bool = True
    degraded_objects: int | None = 0
    degraded_bodies: int | None = 0
    degraded_bytes: int | None = 0
    unreadable_objects: int | None = 0
    new_bodies: int = 0
    uncoded_bodies: int | None = 0
    uncoded_bytes: int | None = 0
    since: datetime | None = None
    repair: RepairState = RepairState.NOT_NEEDED
    repaired_at: datetime | None = None

    @property
    def tone(self) -> str:
        if self.repair is RepairState.NO_SOURCE:
            return "bad"
        return "warn" if self.degraded_objects else "ok" if self.is_counted else "info"


@dataclass(frozen=True, slots=True, kw_only=True)
class CountedProtection(Protection):
    """The state of the protection, together with the count of copies that it was made from.

    The answer to what may fail uses the same count.
    """

    tally: Tally


def current() -> CountedProtection:
    """Count the copies, and return the present state of the protection."""
    tally = copy_counts.tally()
    if tally.is_counted and tally.below(1) and not unreadable_bodies.is_loss_confirmed(tally):
        tally = replace(tally, unknown=tally.unknown | {tally.own})
    return CountedProtection(**asdict(_from_tally(tally)), tally=tally)


def _from_tally(tally: Tally) -> Protection:
    if not tally.is_counted:
        return _not_counted(tally)
    wanted, plan = tally.wanted_copies, current_plan().protection
    whole = _when_whole(tally, plan)
    degraded = object_counts.below(tally, wanted)
    if (
        len(tally.live | tally.unknown) < _wanted_nodes(tally)
        and (versions := total_usage()[0]) > degraded.objects
    ):
        # Then even the small objects, which are on every node, have too few copies.
        degraded = object_counts.ObjectCount(versions, is_exact=False)
    if not degraded.objects:
        return whole
    down = _down_since(tally)
    # The files in doubt may all be of one body only if more has failed than the goal allows.
    is_survived = plan and not down and _failed_disks(plan).total() < wanted
    certain = replace(tally, doubtful={}) if is_survived else tally
    unreadable = degraded if wanted == 1 else object_counts.below(certain, 1)
    since, outlook = _since(tally, down), predict_repair(tally, _repair_facts(tally, down))
    too_few = "too few pieces or copies to be read" if plan else "no copy on a running node"
    headline = f"{_have(unreadable)} {too_few}"
    if unreadable.objects < degraded.objects:
        fewer = f"{_have(degraded)} fewer than {wanted} copies"
        if plan:
            fewer = f"{_have(degraded)} too little protection for {plan_texts.failures(plan)}"
        headline = f"{headline}, and {fewer}" if unreadable.objects else fewer
    return replace(
        whole,
        headline=headline.capitalize(),
        detail=f"This began at {format_moment(since)}. {outlook.sentence}",
        is_exact=degraded.is_exact and unreadable.is_exact,
        degraded_objects=max(degraded.objects, unreadable.objects),
        degraded_bodies=tally.short.bodies,
        degraded_bytes=tally.short.size_bytes,
        unreadable_objects=unreadable.objects,
        since=since,
        repair=outlook.state,
        repaired_at=outlook.ends_at,
    )


def _when_whole(tally: Tally, plan: PiecePlan | None) -> Protection:
    wanted = tally.wanted_copies
    found = Protection(
        headline=f"Every object has its {'one copy' if wanted == 1 else f'{wanted} copies'}",
        wanted_copies=wanted,
        new_bodies=total_of(tally.under_way.values()).bodies,
    )
    if plan is None:
        return found
    uncoded = in_other_form(_large_groups(), plan.scheme.k if plan.scheme else 1, tally.live)
    found = replace(found, uncoded_bodies=uncoded.bodies, uncoded_bytes=uncoded.size_bytes)
    if wanted == 1:
        return found
    but = ", except the latest writes" if found.new_bodies else ""
    whole = "Every object has all its copies or pieces" if plan.scheme else found.headline
    index = goal_status.index_backup()
    is_index_behind = index is not None and not index.is_current
    detail = "The index is not on enough disks yet." if is_index_behind else ""
    return replace(found, headline=f"{whole}{but}", detail=detail)


def _wanted_nodes(tally: Tally) -> int:
    plan = current_plan().protection
    return plan.factor if plan else tally.wanted_copies


def _failed_disks(plan: PiecePlan) -> Counter[str]:
    return Counter({m.node_id: len(m.disks) for m in plan.machines}) - Counter(plan.working_disks)


def _have(count: object_counts.ObjectCount) -> str:
    text = "1 object has" if count.objects == 1 else f"{count.objects:,} objects have"
    return text if count.is_exact else f"about {text}"


def _not_counted(tally: Tally) -> Protection:
    return Protection(
        headline="The copies of objects are not counted yet",
        detail=f"The list of files of {format_nodes(tally.unknown)} is incomplete. A node makes "
        "it in the background, as a confirmed member: after an upgrade, after a restore, and when "
        "a disk has come back or a database has hung.",
        wanted_copies=tally.wanted_copies,
        is_counted=False,
        is_exact=False,
        degraded_objects=None,
        degraded_bodies=None,
        degraded_bytes=None,
        unreadable_objects=None,
        uncoded_bodies=None,
        uncoded_bytes=None,
        repair=RepairState.NOT_COUNTED,
    )


def _down_since(tally: Tally) -> dict[str, datetime]:
    snapshot = cluster.snapshot()
    names = {node.node_id for node in snapshot.peers if node.is_counted} - tally.live
    return {name: snapshot.rows[name].state_changed_at for name in names}


def _since(tally: Tally, down: dict[str, datetime]) -> datetime:
    moments, nodes_down = [clock.utcnow()], (n for n in cluster.peers() if n.node_id in down)
    silent = {n.node_id: min(down[n.node_id], cluster.last_seen(n)) for n in nodes_down}
    for nodes, oldest in _oldest_bodies(frozenset(tally.below(tally.wanted_copies))).items():
        # Go back through the failures, to the one before which the group had enough.
        live, began = tally.live, oldest
        failures = ((silent.get(name, oldest), name) for name in holdings.nodes_in(nodes) - live)
        for moment, name in sorted(failures, reverse=True):
            live |= {name}
            if replace(tally, live=live).copies_of(nodes) >= tally.wanted_copies:
                began = max(oldest, moment)
                break
        moments.append(began)
    if len(tally.live) < _wanted_nodes(tally):
        moments += sorted(silent.values())[-1:]
    return min(moments)


@cached_while_quiet
def _oldest_bodies(groups: frozenset[Nodes]) -> dict[Nodes, datetime]:
    batches = body_queue.batches([" ".join(sorted(nodes)) for nodes in groups])
    rows = (row for some in batches for row in database.fetch_for_each(_OLDEST, some, ()))
    return {frozenset(nodes.split()): clock.from_ms(ms) for nodes, ms in rows if ms is not None}


def _repair_facts(tally: Tally, down_since: dict[str, datetime]) -> RepairFacts:
    plan, progress = current_plan(), repair_progress.by_member()
    # One with a new disk fetches its copies as soon as it has joined.
    joining = {
        n.node_id for n in cluster.peers() if not n.is_member and n.liveness == Liveness.ALIVE
    }
    down = frozenset(down_since) - joining
    rooms = {
        m.node_id: room_of(m.node_id) for m in plan.members if m.weight and m.node_id not in down
    }
    wait = timedelta(seconds=settings.RS3GW_REBUILD_AFTER_SECONDS)
    rebuilds_at = {name: down_since[name] + wait for name in down.difference(plan.given_up)}
    with_failed_disks = frozenset(_failed_disks(plan.protection) if plan.protection else ()) - down
    for name, one in node_maintenance.current().items() if plan.maintained else ():
        # Nobody stands in for it either while its disks are pulled.
        if name in down | with_failed_disks or not room_of(name).rebuild_bytes:
            rebuilds_at[name] = max(one.ends_at, rebuilds_at.get(name, one.ends_at))
    rate = sum(one["bytes_per_second"] for one in progress.values())
    has_outside = tally.below(1) and outside_copies.may_exist()
    short, lack = tally.below(tally.wanted_copies), ""
    if plan.protection:
        # A body that is still whole can get copies instead.
        is_coded = any(max(holdings.counts_in(group), default=1) > 1 for group in short)
        lack = plan_texts.lack(
            plan.protection, *piece_room.lack(plan.protection, down, is_coded=is_coded)
        )
        is_enough = not any(piece_room.lack(plan.protection, down, is_coded=True))
        room = goal_checks.check(plan.protection, down) if is_enough else RoomCheck()
    else:
        room = check_room(short, rooms, tally.wanted_copies)
    return RepairFacts(
        now=clock.utcnow(),
        bytes_per_second=rate,
        down=down,
        rebuilds_at=rebuilds_at,
        maintained=frozenset(plan.maintained),
        can_rebuild=len(rooms) >= _wanted_nodes(tally) and not plan.withheld and not lack,
        lack=lack,
        with_failed_disks=with_failed_disks,
        room=room,
        paused=frozenset(name for name, one in progress.items() if one["is_paused"]),
        problems={name: one["problem"] for name, one in progress.items() if one["problem"]},
        has_outside_source=bool(has_outside)
        and not any(down & holdings.nodes_in(group) for group in tally.below(1))
        and not _has_given_up(),
    )
