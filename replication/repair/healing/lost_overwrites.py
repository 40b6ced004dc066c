"""Releases a replaced object once its successor has its copies, or brings it back if that is lost.

An object returns by a new write. That write keeps the lost successor in turn, which takes its key
back if a node or a disk turns up with its bytes.
"""

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from typing import NamedTuple

from cluster import selectors as cluster_selectors
from replication.log.receiving import replaced_objects
from replication.log.writes import object_writes
from replication.models import RegionBody, ReplacedObject
from rs3gw.bodies import (
    backup_bodies,
    body_holders,
    body_queue,
    body_reads,
    body_search,
    copy_counts,
    region_bodies,
    write_room,
)
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.common import clock, process_state, stopping
from rs3gw.common.background_tasks import next_run
from rs3gw.common.background_tasks.next_run import AGAIN, IDLE, NextRun
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared_exists
from rs3gw.storage import selectors, short_transactions
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
# For so long after an object has returned, its lost successor can take the key back.
LOST_KEPT_SECONDS = 30 * 86_400.0
# So many of a key's newest predecessors stay even without a counted copy, as the census may lag.
NEWEST_KEPT = 4
PAGE_ROWS = 500
RUN_SECONDS_MAX = 2.0
_has_rows = prepared_exists(ReplacedObject.objects.all())


class _Kept(NamedTuple):
    row: ReplacedObject
    entry: Entry

    @property
    def age_seconds(self) -> float:
        return (clock.utcnow() - self.row.replaced_at).total_seconds()


@dataclass(slots=True)
class _Pass:
    """A pass through all keys, which may take several runs."""

    after_key: str = ""
    has_open_write: bool = False

    def clear(self) -> None:
        self.after_key, self.has_open_write = "", False


class _KeyChangedError(Rs3gwError):
    """A client or another member has written the key first."""


_pass = process_state.resettable(_Pass())


def settle() -> NextRun:
    """Decide about the next kept objects, and return when to go on."""
    if not _has_rows():
        return IDLE
    ends_at = clock.monotonic() + RUN_SECONDS_MAX
    keys = ReplacedObject.objects.order_by("key").values_list("key", flat=True).distinct()
    while page := list(keys.filter(key__gt=_pass.after_key)[:PAGE_ROWS]):
        if not _settle_page(page, ends_at):
            return AGAIN
    has_open_write = _pass.has_open_write
    _pass.clear()
    return AGAIN if has_open_write else next_run.for_cleanup(LOST_KEPT_SECONDS)


def _settle_page(keys: Sequence[str], ends_at: float) -> bool:
    """Decide about some keys, in all buckets; return False if time has run out."""
    found = ReplacedObject.objects.filter(key__in=keys).order_by("key", "bucket_incarnation")
    tally, useless = copy_counts.tally(), list[ReplacedObject]()
    for (key, incarnation), group in groupby(found, lambda row: (row.key, row.bucket_incarnation)):
        if key != _pass.after_key and (clock.monotonic() > ends_at or stopping.is_stopping()):
            break
        rows, bucket = list(group), selectors.find_incarnation(incarnation)
        _pass.after_key = key
        try:
            wanted = {one.row for one in _settle_key(bucket, rows, tally)} if bucket else set()
        except Rs3gwError as error:
            logger.info("the replaced object %r has to wait: %s", key, error.message)
            wanted, _pass.has_open_write = set(rows), True
        useless += (row for row in rows if row not in wanted)
    short_transactions.run_each(useless, lambda row: replaced_objects.release([row]))
    return _pass.after_key == keys[-1]


def _settle_key(bucket: Bucket, rows: Sequence[ReplacedObject], tally: Tally) -> Sequence[_Kept]:
    """Write a key's kept object again if that is due; return those that must stay."""
    current = selectors.find_entry(bucket, rows[0].key)
    earlier = _predecessors(bucket, current, rows) if current else []
    if current is None or not earlier:
        return []
    if (cause := current.headers.cause).startswith(write_causes.RETURN):
        lost = [one for one in earlier if write_causes.return_over(one.entry) == cause]
        if lost and _nodes_to_lose(lost[0].entry, tally):
            _write_again(bucket, lost[0].entry, current, cause="")
            _log("were found, so that write is served again", bucket, lost[0].entry)
        return [one for one in lost if one.age_seconds < LOST_KEPT_SECONDS]
    if _has_copies(current) or _needs_room_here(current, tally):
        return []
    _pass.has_open_write = True
    readable = [one for one in earlier if _nodes_to_lose(one.entry, tally)]
    is_new = earlier[0].age_seconds < copy_counts.UNDER_WAY_SECONDS
    if readable and not is_new and _is_lost(current, tally):
        _write_again(bucket, readable[0].entry, current, cause=write_causes.return_over(current))
        _log("are lost, so the object that it replaced has returned", bucket, current)
    safest = next((one for one in readable if _nodes_to_lose(one.entry, tally) > 1), earlier[-1])
    return [*earlier[: earlier.index(safest)][:NEWEST_KEPT], safest]


def _predecessors(bucket: Bucket, current: Entry, rows: Sequence[ReplacedObject]) -> list[_Kept]:
    """Return the kept objects that may take the place of the current one, the newest first."""
    kept = (_Kept(row, replaced_objects.entry_of(row, bucket)) for row in rows)
    found = (
        one
        for one in kept
        if replaced_objects.has_seen(current, one.entry)
        and not (
            one.row.is_in_index
            and selectors.find_entry(bucket, one.row.key, one.entry.version_id) is None
        )
    )
    return sorted(found, key=lambda one: one.entry.hlc, reverse=True)


def _file_bodies(entry: Entry) -> list[Body]:
    """Return the bodies of an object that are neither in the database nor in a storage class."""
    bodies = () if entry.headers.tier else entry.bodies()
    return sorted({body for body in bodies if not body_reads.is_inline(body[1])})


def _nodes_to_lose(entry: Entry, tally: Tally) -> int:
    """Return how many running nodes must fail before an object is unreadable, by the census."""
    names = [sha256 for sha256, _ in _file_bodies(entry)]
    groups = copy_counts.nodes_with(names)
    counts = (holdings.failures_to_lose(groups.get(n, frozenset()), tally.live)[1] for n in names)
    return min(counts, default=len(tally.live))


def _has_copies(entry: Entry) -> bool:
    complete = RegionBody.objects.filter(is_needed=True, has_right_count=True).exclude(nodes="")
    batches = body_queue.batches([sha256 for sha256, _ in _file_bodies(entry)])
    return all(complete.filter(pk__in=names).count() == len(names) for names in batches)


def _needs_room_here(entry: Entry, tally: Tally) -> bool:
    """Return whether a readable successor may only get its copy once its predecessor is gone."""
    is_full = write_room.free_bytes(tally.own) < entry.size_bytes
    return is_full and _nodes_to_lose(entry, tally) > 0


def _is_lost(entry: Entry, tally: Tally) -> bool:
    """Return whether no member, backup or paired region has an object's bytes, or may have them."""
    absent = {node.node_id for node in cluster_selectors.absent_peers()}
    is_waiting = tally.unknown or absent.difference(body_holders.current_plan().given_up)
    if is_waiting or _nodes_to_lose(entry, tally):
        return False
    search = body_search.search([b for b in _file_bodies(entry) if not blobs.is_on_disk(b[0])])
    backed_up = backup_bodies.find([sha256 for sha256, _ in search.missing])
    missing = [body for body in search.missing if body[0] not in backed_up]
    offered = {one.region: one.present for one in region_bodies.find(missing)}
    return not search.silent and any(
        all(
            name in offered and body[0] not in offered[name] for name in region_bodies.sources(body)
        )
        for body in missing
    )


def _write_again(bucket: Bucket, source: Entry, current: Entry, *, cause: str) -> None:
    """Write a kept object over the current one, unless its key changes first."""
    object_writes.rewrite_object(
        bucket=bucket, source=source, cause=cause, check=partial(_take_place_of, current)
    )


def _take_place_of(current: Entry, bucket: Bucket, successor: Entry) -> None:
    shown = selectors.find_entry(bucket, current.key)
    if shown is None or (shown.actor, shown.seq) != (current.actor, current.seq):
        raise _KeyChangedError("The key has changed.")
    replaced_objects.keep(bucket, shown, successor=successor)


def _log(outcome: str, bucket: Bucket, write: Entry) -> None:
    name, written_at = f"{bucket.name}/{write.key}", write.last_modified.isoformat(" ", "seconds")
    logger.warning("the bytes written to %r at %s %s", name, written_at, outcome)
