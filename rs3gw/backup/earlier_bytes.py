"""Gives a key the newest bytes there are, after its region's nodes were restored one by one.

Their files are of different times, so one may name a version whose bytes are in none. Each member
checks the versions of its own file. It replaces one only if every member is active, has all its
disks, shows that version as the current one, and lacks its bytes.
"""

import logging
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, TypedDict
from uuid import UUID

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Lifecycle, NodeInfo
from cluster.errors import PeerUnreachable
from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import Endpoint, call, json_of
from replication.models import BucketReplicationConfig
from rs3gw.audit import services as audit
from rs3gw.backup import restored_versions
from rs3gw.backup.region import backed_up_versions
from rs3gw.backup.restored_versions import Version
from rs3gw.bodies import backup_bodies, body_reads, body_search
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.common import clock, hlc, node_confirmation, path_checks
from rs3gw.common.connection_errors import printable
from rs3gw.common.errors import Rs3gwError, SealError
from rs3gw.common.logs.audit_trail import Change
from rs3gw.storage import selectors
from rs3gw.storage.core.conflict_ids import entry_from_json
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, disk_list
from rs3gw.storage.errors import NoSuchKey
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
PAGE_VERSIONS = 200
TURN_SECONDS = 10.0
WAIT_SECONDS_MAX = 7 * 86_400


class Report(TypedDict):
    """What a member knows; `is_current` and `earlier` have an item for each version asked about."""

    is_ready: bool
    is_restored: bool
    is_done: bool
    is_current: list[bool]
    earlier: list[dict[str, Any] | None]


#: Answers whether these versions are current, and the earlier ones that this node's restore had.
EARLIER = Endpoint(
    "POST",
    "/_cluster/backups/earlier",
    request=json_of(list[Version]),
    answer=json_of(Report),
    timeout_seconds=30.0,
)


@serve(EARLIER)
def handle_request(_: Caller, versions: list[Version]) -> Report:
    with reject_parse_errors():
        return report_on(versions)


def report_on(versions: Sequence[Version]) -> Report:
    is_restored = path_checks.exists(restored_versions.path())
    return Report(
        is_ready=_is_ready(),
        is_restored=is_restored,
        is_done=not (is_restored and restored_versions.open_versions(1)),
        is_current=[_find_current(one) is not None for one in versions],
        earlier=[restored_versions.before(one) if is_restored else None for one in versions],
    )


def take_turn() -> None:
    """Check the next versions, and forget them all once no member needs them."""
    try:
        if _is_over() or (_is_ready() and _check_versions(cluster.peers())):
            restored_versions.forget()
    except sqlite3.DatabaseError as error:
        # The task must go on to make its backups.
        logger.warning("%s cannot be used: %s", restored_versions.path(), error)
        if not isinstance(error, sqlite3.OperationalError):
            restored_versions.forget()
    except Rs3gwError as error:
        logger.info("the search for keys without bytes waits: %s", error.message)


def _is_over() -> bool:
    # A body store or a backup that does not answer now may have the newest bytes.
    has_other_source = settings.RS3GW_BODY_ENDPOINT is not None or backup_bodies.exist()
    return has_other_source or restored_versions.age_seconds() > WAIT_SECONDS_MAX


def _is_ready() -> bool:
    members = cluster.read_fresh_snapshot().members
    return (
        node_confirmation.is_confirmed()
        and not cluster.write_refusal_reason()
        and len(cluster.routable()) == len(members)
        and all(node.lifecycle == Lifecycle.ACTIVE for node in members)
        and all(disk.is_working for disk in disk_list.all_disks() if disk.has_marker)
    )


def _check_versions(peers: Sequence[NodeInfo]) -> bool:
    """Return whether all members are done."""
    reports = [call(node, EARLIER, []) for node in peers]
    if not all(one["is_ready"] for one in reports):
        return False
    if not any(one["is_restored"] for one in reports):
        return True
    deadline = clock.monotonic() + TURN_SECONDS
    while page := restored_versions.open_versions(PAGE_VERSIONS):
        postponed = list(_check_page(page, peers))
        done = [one for one in page if one not in postponed]
        restored_versions.record(done=done, postponed=postponed)
        if not done or clock.monotonic() > deadline:
            return False
    return all(one["is_done"] for one in reports)


def _check_page(page: Sequence[Version], peers: Sequence[NodeInfo]) -> Iterator[Version]:
    """Yield the versions that must be checked again."""
    current = [(one, *found) for one in page if (found := _find_current(one))]
    absent = _absent_bodies([entry for _, _, entry in current], peers)
    for version, bucket, entry in current:
        if absent.isdisjoint(entry.bodies()) or _may_be_elsewhere(bucket, entry):
            continue
        reports = [call(node, EARLIER, [version]) for node in peers]
        if not (_is_ready() and all(one["is_ready"] and one["is_current"][0] for one in reports)):
            yield version
        # A body that moves between two members can escape one search.
        elif _absent_bodies([entry], peers):
            try:
                _fall_back(bucket, entry, reports, peers)
            except Rs3gwError as error:
                logger.info("%s has no bytes yet: %s", printable(entry.key), error.message)
                yield version


def _fall_back(
    bucket: Bucket, lost: Entry, reports: Sequence[Report], peers: Sequence[NodeInfo]
) -> None:
    for earlier in _earlier_entries(bucket, lost, reports):
        if not _absent_bodies([earlier], peers):
            with suppress(SealError):
                _replace(bucket, lost, earlier)
                return


def _find_current(version: Version) -> tuple[Bucket, Entry] | None:
    bucket = selectors.find_incarnation(str(UUID(version["bucket"])))
    if bucket is None or bucket.state not in selectors.SERVED_STATES:
        return None
    entry = selectors.find_entry(bucket, version["key"])
    return (bucket, entry) if entry and entry.hlc == version["hlc"] else None


def _absent_bodies(entries: Sequence[Entry], peers: Sequence[NodeInfo]) -> set[tuple[str, int]]:
    absent = [body for one in entries for body in one.bodies() if not _is_here(body[0])]
    missing, silent = body_search.search(absent, peers)
    if silent:
        raise PeerUnreachable(f"{silent[0].node_id} does not answer.")
    return missing


def _may_be_elsewhere(bucket: Bucket, entry: Entry) -> bool:
    return (
        bool(entry.headers.tier or bucket.writes_held_for)
        or entry.as_written().origin_region not in ("", settings.RS3GW_REGION)
        or BucketReplicationConfig.objects.filter(bucket=bucket.name).exists()
    )


def _earlier_entries(bucket: Bucket, lost: Entry, reports: Sequence[Report]) -> Iterator[Entry]:
    """Yield the newest first, without the versions that were deleted by their ID."""
    values = [value for one in reports if (value := one["earlier"][0])]
    for value in sorted(values, key=lambda one: one["hlc"], reverse=True):
        entry = entry_from_json(value, bucket.pk, clock.from_ms(hlc.physical_ms(value["hlc"])))
        if entry.version_id == lost.version_id:
            yield entry
        elif (kept := selectors.find_entry(bucket, lost.key, entry.version_id)) and kept.bodies():
            yield kept


def _replace(bucket: Bucket, lost: Entry, earlier: Entry) -> None:
    def require_unchanged(current: Entry | None) -> None:
        if current is None or (current.actor, current.seq) != (lost.actor, lost.seq):
            raise NoSuchKey("A client or another member has changed it.")

    for name, size in earlier.bodies():
        if not _is_here(name):
            chunks = body_reads.read_body_range(name, size, 0, size, asks_regions=False)
            arriving_bodies.restore((name, size), chunks)
    headers = replace(earlier.headers, tier="", kept={}, original={})
    backed_up_versions.write_again(bucket, replace(earlier, headers=headers), require_unchanged)
    name = f"{bucket.name}/{printable(lost.key)}"
    was, now = (f"{one.last_modified:%F %T} UTC" for one in (lost, earlier))
    logger.warning("%s is as it was at %s: no restored node has its newest bytes", name, now)
    change = Change("object", name, {"bytes_of": was}, {"bytes_of": now})
    audit.record(
        audit.Action(who="the restore", via="command", action="backup restore", changes=[change])
    )


def _is_here(sha256: str) -> bool:
    """Once the disk has corrected the table, a row without a file in place means the trash."""
    return blobs.is_on_disk(sha256) or body_reads.has_body(sha256)
