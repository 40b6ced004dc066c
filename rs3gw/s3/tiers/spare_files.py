"""Deletes this node's files of moved versions, and brings versions back."""

import math

from django.conf import settings

from replication.models import StorageClass
from rs3gw.bodies import body_reads, body_search, tiered_bodies
from rs3gw.common import clock, database
from rs3gw.s3.models import ClassCheck
from rs3gw.s3.tiers import body_notes, moved_versions
from rs3gw.s3.tiers.body_notes import FILES
from rs3gw.s3.tiers.core.copies import Copy
from rs3gw.s3.tiers.job_run import JobRun
from rs3gw.storage.core import pieces
from rs3gw.storage.core.attribute_merging import TierMark
from rs3gw.storage.core.siblings import Dot
from rs3gw.storage.disks import blobs, body_locations, body_upkeep, collector_lock

PAGE_ROWS = 200


def check_marks(run: JobRun) -> bool:
    """Look at the next marks for files that no note names; at all while a class brings back."""
    is_emptying = any(tier.brings_back and tier.stored_bytes > 0 for tier in run.tiers.values())
    budget = math.inf if is_emptying and run.is_acting else settings.RS3GW_CLASS_CHECK_OBJECTS
    check, done = ClassCheck.objects.get_or_create(place=FILES)[0], run.position or 0
    while done < budget:
        limit = int(min(PAGE_ROWS, budget - done))
        marks, position = moved_versions.next_marks(int(check.position or 0), limit)
        for dot, mark in marks:
            _check_mark(run, dot, mark)
        check.position = str(position)
        check.save()
        if not position:
            break
        if not run.advance(done := done + limit):
            return False
    return True


def _check_mark(run: JobRun, dot: Dot, mark: TierMark) -> None:
    tier = run.tiers.get(mark.uid)
    if tier is None:
        return
    if not tier.brings_back:
        body_notes.add(FILES, moved_versions.bodies_with_files(dot))
    elif run.is_acting and (entry := moved_versions.find_live_version(*dot)):
        # At the new mark, the census of each holder fetches the bodies.
        moved_versions.write_mark(entry, TierMark(mark.move + 1))


def free_noted(run: JobRun) -> bool:
    for page in body_notes.pages(FILES, run.position or 0):
        unfinished = set()
        for sha256 in dict.fromkeys(page.values()):
            if run.turn.is_halted():
                return False
            if not _free(run, sha256):
                unfinished.add(sha256)
        body_notes.finish(page, unfinished)
        if not run.advance(max(page)):
            return False
    return True


def free_after_move(run: JobRun, tier: StorageClass, moved: moved_versions.MovedVersion) -> None:
    for sha256, size in dict(moved.entry.bodies()).items():
        if _is_spare(sha256):
            _drop_file(run, tier, moved, (sha256, size))


def _own_files(sha256: str) -> list[str]:
    whole = [] if body_locations.recorded_size(sha256) is None else [sha256]
    return whole + body_search.recorded_pieces([sha256])


def _is_spare(sha256: str) -> bool:
    return bool(_own_files(sha256)) and not tiered_bodies.is_needed_on_disk(sha256)


def _free(run: JobRun, sha256: str) -> bool:
    """Delete a file if only moved versions need it; return False if a later job must try again."""
    if not _is_spare(sha256):
        return True
    dot = tiered_bodies.find_tiered_version(sha256)
    moved = moved_versions.find_moved_version(*dot) if dot else None
    if moved is None:
        return True
    tier = run.tiers.get(moved.mark.uid)
    if tier is not None and not tier.brings_back and tier.uid not in run.failed:
        with run.report_errors(tier, moved.entry.key):
            size = dict(moved.entry.bodies()).get(sha256, 0)
            return _drop_file(run, tier, moved, (sha256, size))
    return False


def _drop_file(
    run: JobRun, tier: StorageClass, moved: moved_versions.MovedVersion, body: body_locations.Body
) -> bool:
    (entry, mark, moved_at), (sha256, size) = moved, body
    if body_reads.is_inline(size):
        return True
    names, cutoff = _own_files(sha256), clock.now() - settings.RS3GW_BLOB_GRACE_SECONDS
    arrived_at = max((one.st_mtime for one in map(blobs.file_status, names) if one), default=0.0)
    if arrived_at >= cutoff:
        return False
    # A file that came after the move, from healing or a backup, may be the only good copy.
    copy = Copy(sha256, entry.actor, entry.seq, mark.move)
    run.repair_copy(tier, copy, size, reads=arrived_at > moved_at)
    # Make the move durable before the file goes, so that a recovered index knows of the move.
    database.wait_for_sync()
    with collector_lock.try_collector_lock() as may_drop:
        is_spare = may_drop and not tiered_bodies.is_needed_on_disk(sha256)
        gone = [name for name in names if is_spare and body_upkeep.drop(name, older_than=cutoff)]
    if freed_bytes := sum(pieces.stripes_of(name, size).file_bytes for name in gone):
        tier.add(freed_bytes=freed_bytes)
        run.job.dropped_bodies += 1
        run.job.dropped_bytes += freed_bytes
    return gone == names
