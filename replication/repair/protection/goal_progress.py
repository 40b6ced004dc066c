"""Reports how far the region is from having all stored bodies in the form that its goal asks for.

A *body* is the stored bytes of an object, and its form is a number of whole copies or an erasure
code. Each member answers from its own *census* (its count of all files), because only that member
knows its latest writes. Nothing is stored: the caller passes back a *mark* from each member, which
keeps later writes out of the count.
"""

import re
import zlib
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from functools import partial

from django.db.models import Count, Max, QuerySet, Sum

from cluster import selectors as cluster
from cluster.peer.serving import Caller, serve
from cluster.rpc import JSON_OBJECT, Endpoint, call_many
from replication.models import (
    OPEN_STATES,
    BodyChange,
    HealingItem,
    HealingJob,
    ItemKind,
    JobKind,
    JobState,
    RegionBody,
)
from replication.repair.core import goal_words
from replication.repair.healing import disk_reports
from replication.repair.placement import scheme_changes
from replication.repair.protection import first_goal, goal_status, protection_goal, repair_progress
from rs3gw.bodies import body_holders, body_queue, body_requests, member_room
from rs3gw.bodies.census import member_tables, sweeps
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock, identity, json_codec
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import disk_list

COUNTED_ROWS_MAX = 10_000
# An item that has failed so often is named as an obstacle.
FAILED_ATTEMPTS_MIN = 3
_CHANGING_KINDS = (ItemKind.FETCH, ItemKind.WAIT, ItemKind.DROP, ItemKind.MOVE)


@dataclass(frozen=True, slots=True, kw_only=True)
class ProtectionProgress:
    """What is not yet in its final form, of all that was stored at the first request."""

    is_done: bool
    is_counted: bool
    left_bodies: int
    left_bytes: int
    obstacles: list[str]
    mark: str


@dataclass(frozen=True, slots=True)
class ProgressQuery:
    goal: Goal | None
    mark: str


#: Answers how many of the bodies that this node knew at its `mark` are not in their final form.
PROGRESS = Endpoint(
    "POST",
    "/_cluster/protection/progress",
    request=JSON_OBJECT.converted(partial(json_codec.decode, ProgressQuery), asdict),
    answer=JSON_OBJECT.converted(partial(json_codec.decode, ProtectionProgress), asdict),
    timeout_seconds=10.0,
)


def current(mark: str = "") -> ProtectionProgress:
    query, plan = ProgressQuery(protection_goal.current(), mark), goal_status.current_plan()
    answers = dict(call_many(body_requests.reachable_peers(), PROGRESS, query).answers)
    answers[cluster.self_info().node_id] = _own_progress(query)
    silent = sorted({one.node_id for one in body_holders.current_plan().members} - answers.keys())
    obstacles = [
        *(f"{name} does not answer. Start it, or remove it from the region." for name in silent),
        *filter(None, [goal_words.what_to_add(plan)]),
        *(f"{name}: {text}" for name, one in sorted(answers.items()) for text in one.obstacles),
    ]
    is_done = not silent and all(one.is_done for one in answers.values())
    is_done = is_done and not scheme_changes.is_about_to_begin()
    is_done = is_done and not first_goal.is_default_about_to_be_set()
    return ProtectionProgress(
        is_done=is_done,
        is_counted=all(one.is_counted for one in answers.values()),
        left_bodies=max(one.left_bodies for one in answers.values()),
        left_bytes=max(one.left_bytes for one in answers.values()),
        obstacles=[] if is_done else obstacles,
        mark="".join(one.mark for one in answers.values()),
    )


@serve(PROGRESS)
def handle_progress_request(_: Caller, query: ProgressQuery) -> ProtectionProgress:
    return _own_progress(query)


def _own_progress(query: ProgressQuery) -> ProtectionProgress:
    """A mark has the newest change at first, and the time when the census had got past it."""
    plan_key = body_holders.current_plan().key()
    # Another plan starts the count again.
    name = f"_{zlib.crc32(f'{cluster.self_info().node_id} {plan_key}'.encode()):x}"
    if found := re.search(rf"{name}-([0-9]{{1,18}})-([0-9]{{1,18}})", query.mark):
        last_change, counted_ms = int(found[1]), int(found[2])
    else:
        last_change, counted_ms = BodyChange.objects.aggregate(last=Max("pk"))["last"] or 0, 0
    is_counted = (
        query.goal == protection_goal.current()
        and _is_swept(plan_key)
        and not BodyChange.objects.filter(pk__lte=last_change).exists()
    )
    counted_ms = (counted_ms or clock.now_ms()) if is_counted else 0
    unsettled, last_hash = _unsettled(counted_ms or clock.now_ms())
    left = max(unsettled, _left_in_jobs(), key=lambda n: n.bodies)
    index = goal_status.index_backup()
    return ProtectionProgress(
        is_done=is_counted and not left.bodies and (index is None or index.is_current),
        is_counted=is_counted,
        left_bodies=left.bodies,
        left_bytes=left.size_bytes,
        obstacles=list(_own_obstacles()),
        mark=f"{name}-{last_change}-{counted_ms}-{last_hash[:8]}",
    )


def _is_swept(plan_key: str) -> bool:
    status = member_tables.own_status()
    has_swept_map = any(
        name == sweeps.MAP and basis.endswith(plan_key) and not is_open
        for name, basis, is_open, _ in member_tables.all_sweeps()
    )
    return has_swept_map and status["is_whole"] and not status["unreported"]


def _unsettled(until_ms: int) -> tuple[Load, str]:
    """Also return the last hash: it shows progress while the count stays at its limit."""
    rows = RegionBody.objects.filter(is_settled=False, since_ms__lte=until_ms).order_by("sha256")
    found = rows[:COUNTED_ROWS_MAX].aggregate(
        bodies=Count("pk"), size=Sum("size_bytes"), last=Max("sha256")
    )
    return Load(found["bodies"], int(found["size"] or 0)), found["last"] or ""


def _map_jobs() -> QuerySet[HealingJob]:
    kinds = JobKind.AUDIT, JobKind.REBUILD, JobKind.SPREAD, JobKind.UNLOAD
    return HealingJob.objects.filter(kind__in=kinds, state__in=OPEN_STATES)


def _left_in_jobs() -> Load:
    """Jobs know totals beyond the limit, and old bodies whose `since_ms` a spare copy has reset."""
    left = Load()
    for job in _map_jobs():
        items = HealingItem.objects.filter(job=job.pk, kind__in=_CHANGING_KINDS)
        # A finished item becomes a change, and that the next item.
        if (
            job.disk
            or items.exists()
            or BodyChange.objects.filter(job=job.pk).exists()
            or items.exists()
        ):
            bodies, size = job.total_bodies - job.done_bodies, job.total_bytes - job.done_bytes
            left = left.plus(Load(max(1, bodies), max(0, size)))
    return left


def _own_obstacles() -> Iterator[str]:
    """Yield a sentence for each problem that keeps this node from reaching the protection.

    Any node may show the sentences, so the commands in them name this node.
    """
    flag = f"--node {identity.load().node_id}"
    if body_queue.lost_items().exists():
        yield f"some objects cannot be rebuilt. `rs3gw disks lost {flag}` names them."
    for disk in (one for one in disk_list.all_disks() if one.use != DiskUse.REPLACED):
        if disk_reports.has_failed(disk):
            advice = f"Replace or remove it; see `rs3gw disks {flag}`."
            yield f"the disk {disk.path} does not work. {advice}"
        elif not member_room.room_on(disk).rebuild_bytes:
            yield f"the disk {disk.path} is full. Add a disk, or delete objects."
    if not disk_list.all_disks() and not member_room.own_room().rebuild_bytes:
        yield "it is full. Add a disk, or delete objects."
    if (index := goal_status.index_backup()) and index.problem:
        yield f"its index is not on enough disks. {index.problem}"
    is_paused = _map_jobs().filter(state=JobState.PAUSED).exists()
    if is_paused or repair_progress.recent_progress()["is_paused"]:
        yield "its job is paused or cancelled. Resume it, or start another with `rs3gw rebalance`."
    failed = HealingItem.objects.filter(kind__in=_CHANGING_KINDS, attempts__gte=FAILED_ATTEMPTS_MIN)
    for item in failed.order_by()[:1]:
        yield f"the work on {item.sha256[:16]}… fails: {item.last_error}"
