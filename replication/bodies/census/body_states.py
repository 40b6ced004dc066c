"""Reads all that a `Decision` needs to know, for many bodies at once."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.core.placement import Member
from replication.bodies import body_holders, body_queue, indexed_sizes, member_room, tiered_bodies
from replication.bodies.census import member_tables
from replication.bodies.core import body_facts, holdings
from replication.bodies.core.body_facts import (
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
    Use,
)
from replication.bodies.core.body_placement import Plan
from replication.bodies.core.body_steps import Decision
from replication.bodies.core.holdings import Holding
from replication.bodies.core.write_plans import code_for
from replication.models import OPEN_STATES, HealingItem, HealingJob, JobKind
from rs3gw.common import clock, database
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.core.pieces import WHOLE, Piece, piece_of
from rs3gw.storage.disks import body_locations, disk_devices, disk_list
from rs3gw.storage.disks.blobs import EMPTY_SHA256
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID

# What each member has reported on a body, by its hash.
Reported = Mapping[str, Mapping[str, holdings.Report]]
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
    "EXISTS (SELECT 1 FROM replication_dropmark WHERE sha256 BETWEEN column1 AND column1 || 'z'), "
    "EXISTS (SELECT 1 FROM replication_storageclass), "
    "(SELECT length(data) FROM storage_inlinebody WHERE sha256 = column1), l.disk, l.size_bytes, "
    "r.size_bytes, r.nodes, r.is_needed, r.is_settled, r.has_right_count, r.was_protected, "
    "r.since_ms, r.had_object, r.holdings, "
    "i.id, i.kind, i.is_requested, i.disk, i.job, i.live_copies, i.damaged_files, "
    "(SELECT MIN(sha256) FROM storage_bodylocation WHERE sha256 > column1) < column1 || 'z' "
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
    holdings: str

    @property
    def held(self) -> dict[str, Holding]:
        return holdings.from_row(self.nodes, self.holdings)


class Item(NamedTuple):
    """A row of `HealingItem`."""

    id: int
    kind: str
    is_requested: bool
    disk: str
    job: int
    live_copies: int
    damaged_files: str | None


@dataclass(slots=True)
class Known:
    """A body as it is now, and its rows as they are stored."""

    sha256: str
    state: BodyState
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
    devices: Mapping[str, int]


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
    return View(plan, _region_state(plan), places, jobs, disk_devices.by_disk())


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
            working_disks=plan.pieces.working_disks.get(name, 0) if plan.pieces else 1,
        )
        for name, zone in zones.items()
    }
    region = RegionState(own=own, members=members, factor=body_holders.replication_factor(plan))
    if plan.pieces is None:
        return region
    return replace(
        region,
        copies=plan.pieces.copies,
        node_copies=plan.pieces.node_copies,
        k=plan.pieces.scheme.k if plan.pieces.scheme else 1,
        devices=member_room.own_devices(),
    )


def read(names: Sequence[str], view: View, reported: Reported | None = None) -> list[Known]:
    # A damaged row of the index may name anything.
    batches = body_queue.batches([name for name in names if is_hash(name) and name != EMPTY_SHA256])
    rows = {row[0]: row for some in batches for row in database.fetch_for_each(_FACTS, some, ())}
    disks: dict[str, dict[Piece, str]] = {}
    for some in body_queue.batches([name for name, row in rows.items() if row[-1]]):
        disks |= body_locations.files_of(some)
    found = [
        _known(row, view, (reported or {}).get(name, {}), disks.get(name))
        for name, row in rows.items()
    ]
    unsized = [one for one in found if one.state.use is not Use.UNUSED and not one.state.size_bytes]
    sizes = indexed_sizes.read([one.sha256 for one in unsized])
    for one in unsized:
        one.state.size_bytes = sizes.get(one.sha256, 0)
        one.state.is_small = 0 < one.state.size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES
    for one in found:
        if view.plan.pieces and code_for(view.plan, one.state.size_bytes) > 1:
            one.state.slots = view.plan.pieces.slots(one.sha256)
    return found


def _known(
    row: Sequence[Any],
    view: View,
    reported: Mapping[str, holdings.Report],
    disks: Mapping[Piece, str] | None,
) -> Known:
    """`disks` has all files of the body here; None if there is at most the first copy of `row`."""
    sha256, object_bytes, has_upload, is_kept, is_marked, has_classes = row[:6]
    inline_bytes, disk, file_bytes, counted_bytes = row[6:10]
    count = None if counted_bytes is None else Count(*row[9:18])
    item = None if row[18] is None else Item(*row[18:-1])
    has_object = object_bytes is not None
    is_named = has_object or has_upload
    use = Use.NEEDED if is_named else Use.KEPT if is_kept else Use.UNUSED
    if is_named and has_classes and not tiered_bodies.is_needed_on_disk(sha256):
        use = Use.KEPT
    held, reported_bytes = count.held if count else {}, 0
    for node, report in reported.items():
        size_bytes, held[node] = holdings.from_report(report)
        reported_bytes = max(reported_bytes, size_bytes)
    size_bytes = file_bytes or inline_bytes or reported_bytes or counted_bytes or 0
    is_file = has_object and object_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES
    if not size_bytes and is_file and disks is None:
        # Near enough until a member reports it: encryption adds little.
        size_bytes = object_bytes
    files = _own_files({WHOLE: disk} if disks is None and disk is not None else disks or {}, view)
    if not files and inline_bytes is not None:
        files = {WHOLE: OwnFile(DATA_DIRECTORY_ID, -1, Place.DATABASE)}
    state = BodyState(
        size_bytes=size_bytes,
        use=use,
        held=held,
        files=files,
        order=view.plan.holders(sha256, 0),
        was_protected=count is not None and _was_protected(count),
    )
    suspects = _apply_request(state, item) if item else ()
    devices = {
        piece: file.device
        for piece, file in files.items()
        if file.place in body_facts.COUNTED_PLACES and piece not in suspects
    }
    held[view.region.own] = holdings.holding_of(devices)
    state.held = {node: holding for node, holding in held.items() if holding}
    return Known(sha256, state, bool(is_marked), has_object, count, item)


def _own_files(disks: Mapping[Piece, str], view: View) -> dict[Piece, OwnFile]:
    return {
        piece: OwnFile(disk, view.devices.get(disk, -1), view.places.get(disk, Place.REPLACED_DISK))
        for piece, disk in disks.items()
    }


def _apply_request(state: BodyState, item: Item) -> set[Piece]:
    """Add what an item asks for to a state; return the files that do not count until a check."""
    if item.is_requested:
        state.requested, state.requested_disk = Step(item.kind), item.disk
    working = {
        p: file for p, file in state.files.items() if file.place in body_facts.COUNTED_PLACES
    }
    damaged = working.keys() & map(piece_of, (item.damaged_files or "").split())
    if damaged:
        # Only a check replaces these files, and it asks backups and other regions too.
        state.requested, state.requested_disk = Step.CHECK, working[min(damaged)].disk
    if item.kind == Step.CHECK and len(state.files) == 1:
        state.requested_disk = next(iter(state.files.values())).disk
    if state.requested is not Step.CHECK:
        return set()
    return damaged | {p for p, file in working.items() if file.disk == state.requested_disk}


def _was_protected(count: Count) -> bool:
    is_old = count.is_needed and clock.now_ms() - count.since_ms > NEW_BODY_MS_MAX
    return bool(count.was_protected or is_old)


def still_wanted(items: Sequence[HealingItem], view: View) -> dict[HealingItem, Decision]:
    """Return the items whose step is right even now, and leave the others to the census."""
    states = {one.sha256: one.state for one in read([item.sha256 for item in items], view)}
    body_queue.finish([item for item in items if item.sha256 not in states])
    found = {i: Decision(states[i.sha256], view.region) for i in items if i.sha256 in states}
    stale = {item for item, decision in found.items() if decision.step != item.kind}
    body_queue.postpone(stale, STALE_SECONDS)
    body_queue.note_changes(item.sha256 for item in stale)
    return {item: decision for item, decision in found.items() if item not in stale}
