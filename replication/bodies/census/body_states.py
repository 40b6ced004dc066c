"""Reads all that `body_steps.decide` needs to know, for many bodies at once."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.core.placement import Member
from replication.bodies import body_holders, body_queue, indexed_sizes, member_room, tiered_bodies
from replication.bodies.census import member_tables
from replication.bodies.core import body_steps
from replication.bodies.core.body_placement import Plan
from replication.bodies.core.body_steps import BodyState, MemberState, Place, RegionState, Step, Use
from replication.models import OPEN_STATES, HealingItem, HealingJob, JobKind
from rs3gw.common import clock, database
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import body_locations, disk_list
from rs3gw.storage.disks.blobs import EMPTY_SHA256
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID

# The size of a body at each member that has reported on it, 0 if it is gone; by the body's hash.
Reported = Mapping[str, Mapping[str, int]]
STALE_SECONDS = 5.0
# A body that has lacked a copy for longer is no new write, even if this node never saw that copy.
NEW_BODY_MS_MAX = 600_000

# SQLite uses the partial index on sha256 only if a query repeats its condition word for word.
_FACTS = (
    "SELECT column1, "
    "COALESCE((SELECT CAST(size_bytes AS bigint) FROM storage_objectversion "
    "WHERE sha256 = column1 AND NOT (sha256 = '') LIMIT 1), "
    "(SELECT 0 FROM storage_partreference WHERE sha256 = column1 LIMIT 1)), "
    "EXISTS (SELECT 1 FROM storage_uploadpart WHERE sha256 = column1), "
    "EXISTS (SELECT 1 FROM storage_keptbody WHERE sha256 = column1), "
    "EXISTS (SELECT 1 FROM replication_dropmark WHERE sha256 = column1), "
    "EXISTS (SELECT 1 FROM replication_storageclass), "
    "(SELECT length(data) FROM storage_inlinebody WHERE sha256 = column1), l.disk, l.size_bytes, "
    "r.size_bytes, r.nodes, r.is_needed, r.is_settled, r.has_right_count, r.was_protected, "
    "r.since_ms, r.had_object, "
    "i.id, i.kind, i.is_requested, i.disk, i.job, i.live_copies "
    "FROM {keys} wanted "
    "LEFT JOIN storage_bodylocation l ON l.sha256 = column1 "
    "LEFT JOIN replication_regionbody r ON r.sha256 = column1 "
    "LEFT JOIN replication_healingitem i ON i.sha256 = column1"
)
_disk_jobs = prepared(
    HealingJob.objects.filter(
        state__in=OPEN_STATES, kind__in=(JobKind.REFILL, JobKind.UNLOAD, JobKind.DRAIN)
    ).values_list("kind", "disk", "pk")
)


class Count(NamedTuple):
    """A row of `RegionBody`."""

    size_bytes: int
    nodes: str
    is_needed: bool
    is_settled: bool
    has_right_count: bool
    was_protected: bool
    since_ms: int
    had_object: bool


class Item(NamedTuple):
    """A row of `HealingItem`."""

    id: int
    kind: str
    is_requested: bool
    disk: str
    job: int
    live_copies: int


@dataclass(slots=True)
class Known:
    """A body as it is now, and its rows as they are stored."""

    sha256: str
    state: BodyState
    disk: str
    is_marked: bool
    has_object: bool
    count: Count | None
    item: Item | None


@dataclass(frozen=True, slots=True)
class View:
    """What is the same for all bodies; `jobs` has the open ones by their kind and disk."""

    plan: Plan
    region: RegionState
    places: Mapping[str, Place]
    jobs: Mapping[tuple[str, str], int]


def current_view() -> View:
    jobs = {(kind, disk): job for kind, disk, job in _disk_jobs()}
    places = dict.fromkeys(body_locations.working_ids(), Place.DISK)
    for disk in disk_list.all_disks():
        failed = Place.REPLACED_DISK if disk.use == DiskUse.REPLACED else Place.FAILED_DISK
        places[disk.id] = Place.DISK if disk.is_working else failed
    for kind, disk_id in jobs:
        if kind == JobKind.UNLOAD and places.get(disk_id) is Place.DISK:
            places[disk_id] = Place.DRAINING_DISK
    plan = body_holders.current_plan()
    return View(plan, _region_state(plan), places, jobs)


def _region_state(plan: Plan) -> RegionState:
    snapshot = cluster_selectors.snapshot()
    own, nodes = snapshot.own.node_id, {n.node_id: n for n in (*snapshot.members, snapshot.own)}
    tables = {table.node_id: table for table in member_tables.all_tables()}
    up = {own, *(node.node_id for node in snapshot.routable)}
    known = {own} if body_locations.is_whole() else set()
    for name in tables.keys() & nodes:
        if tables[name].is_whole and member_tables.is_trusted(tables[name], nodes[name]):
            known.add(name)
    zones = {member.node_id: member.failure_domain for member in (Member(own), *plan.members)}
    members = {
        name: MemberState(
            zone=zone,
            room=member_room.room_of(name),
            is_up=name in up,
            is_known=name in known,
            is_under_maintenance=name in plan.maintained,
            is_leaving=name in nodes and nodes[name].lifecycle == Lifecycle.LEAVING,
        )
        for name, zone in zones.items()
    }
    return RegionState(own=own, members=members, factor=settings.RS3GW_REPLICATION_FACTOR)


def read(names: Sequence[str], view: View, reported: Reported | None = None) -> list[Known]:
    # A damaged row of the index may name anything.
    batches = body_queue.batches([name for name in names if is_hash(name) and name != EMPTY_SHA256])
    rows = {row[0]: row for some in batches for row in database.fetch_for_each(_FACTS, some, ())}
    found = [_known(row, view, (reported or {}).get(name, {})) for name, row in rows.items()]
    unsized = [one for one in found if one.state.use is not Use.UNUSED and not one.state.size_bytes]
    sizes = indexed_sizes.read([one.sha256 for one in unsized])
    for one in unsized:
        size_bytes = sizes.get(one.sha256, 0)
        is_small = 0 < size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES
        one.state = replace(one.state, size_bytes=size_bytes, is_small=is_small)
    return found


def _known(row: Sequence[Any], view: View, reported: Mapping[str, int]) -> Known:
    sha256, object_bytes, has_upload, is_kept, is_marked, has_classes = row[:6]
    inline_bytes, disk, file_bytes, counted_bytes = row[6:10]
    count = None if counted_bytes is None else Count(*row[9:17])
    item = None if row[17] is None else Item(*row[17:])
    has_object = object_bytes is not None
    is_named = has_object or has_upload
    place = Place.NOWHERE if inline_bytes is None else Place.DATABASE
    if disk is not None:
        place = view.places.get(disk, Place.REPLACED_DISK)
    has_copy = dict.fromkeys(count.nodes.split() if count else (), 1) | dict(reported)
    is_suspect = item is not None and item.kind == Step.CHECK
    has_copy[view.region.own] = place in body_steps.COUNTED_PLACES and not is_suspect
    use = Use.NEEDED if is_named else Use.KEPT if is_kept else Use.UNUSED
    if is_named and has_classes and not tiered_bodies.is_needed_on_disk(sha256):
        use = Use.KEPT
    size_bytes = (
        file_bytes or inline_bytes or max(reported.values(), default=0) or counted_bytes or 0
    )
    if not size_bytes and has_object and object_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES:
        # Near enough until a member reports it: encryption adds little.
        size_bytes = object_bytes
    state = BodyState(
        size_bytes=size_bytes,
        use=use,
        place=place,
        nodes=frozenset(node for node, has in has_copy.items() if has),
        order=view.plan.holders(sha256, 0),
        was_protected=count is not None and _was_protected(count),
        requested=Step(item.kind) if item and item.is_requested else None,
    )
    return Known(sha256, state, disk or DATA_DIRECTORY_ID, bool(is_marked), has_object, count, item)


def _was_protected(count: Count) -> bool:
    is_old = count.is_needed and clock.now_ms() - count.since_ms > NEW_BODY_MS_MAX
    return bool(count.was_protected or is_old)


def still_wanted(items: Sequence[HealingItem], view: View) -> dict[HealingItem, BodyState]:
    """Return the items whose step is right even now, and leave the others to the census."""
    states = {one.sha256: one.state for one in read([item.sha256 for item in items], view)}
    body_queue.finish([item for item in items if item.sha256 not in states])
    found = {item: states[item.sha256] for item in items if item.sha256 in states}
    stale = {i for i, state in found.items() if body_steps.decide(state, view.region) != i.kind}
    body_queue.postpone(stale, STALE_SECONDS)
    body_queue.note_changes(item.sha256 for item in stale)
    return {item: state for item, state in found.items() if item not in stale}
