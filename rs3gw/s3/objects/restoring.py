"""Jobs that restore deleted objects, or a bucket to a point in time."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from itertools import groupby, islice
from typing import Any

from replication.jobs.turns import Turn
from replication.log.errors import ControlError, WriteIndeterminate
from replication.models import CopyJob, CopyKind
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.objects import admin_actions, bulk_jobs, job_askers
from rs3gw.s3.objects.selection import Selection
from rs3gw.storage import past_versions
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

COUNTED_MAX = 10_000
# As `since`: every deleted object of which a version is left.
ANY_TIME = datetime.fromtimestamp(0, UTC)


def start(
    selection: Selection,
    *,
    since: datetime | None = None,
    delete_newer: bool = False,
    author: str = "",
) -> CopyJob:
    """Start to restore objects as they were at `selection.as_of`, as new versions.

    Args:
        since: Instead, bring back what was deleted from then on, as it was before.
        delete_newer: Give objects that did not exist at `as_of` a delete marker.

    Raises:
        NoHistory: The bucket has no versions of that time.
        ControlError: The options do not fit together, or the bucket is being restored already.
    """
    bucket, moment = selection.bucket, since or selection.as_of
    if moment is None or (since and selection.as_of):
        raise ControlError("Give either since or as_of.")
    selection.require_listing(all_versions=True)
    past_versions.validate_point_in_time(bucket, clock.utcnow() if since == ANY_TIME else moment)
    if delete_newer and (since or bucket.versioning != "Enabled"):
        raise ControlError("To delete newer objects, give as_of and turn versioning on.")
    options: dict[str, Any] = {"since" if since else "as_of": moment.isoformat()}
    if selection.names or delete_newer:
        options |= {"names": list(selection.names), "delete_newer": delete_newer}
    return bulk_jobs.start(CopyKind.RESTORE, bucket, selection.prefix, options, author)


def count_restorable(selection: Selection, since: datetime | None = None) -> dict[str, int]:
    """Count objects that would come back, and those that did not exist at that time."""
    versions, restored, newer = selection.versions(), 0, 0
    for _, group in groupby(islice(versions, COUNTED_MAX), lambda one: one.key):
        now, then = _current_and_target_version(selection, list(group), since)
        restored += then is not None and not has_same_content(then, now)
        newer += then is None and not now.is_delete_marker
    return {"count": restored, "newer_count": newer, "is_complete": next(versions, None) is None}


def restore_objects(turn: Turn[CopyJob], bucket: Bucket) -> None:
    job, options = turn.job, turn.job.options
    since, as_of = (
        datetime.fromisoformat(options[name]) if name in options else None
        for name in ("since", "as_of")
    )
    selection = Selection(bucket, job.key, options.get("names", ()), as_of)
    if not job.total_objects:
        job.total_objects, _ = selection.count(all_versions=True)
    deletes = options.get("delete_newer") and bucket.versioning == "Enabled"
    for key, group in groupby(selection.versions(job.cursor_key), lambda one: one.key):
        entries = list(group)
        now, then = _current_and_target_version(selection, entries, since)
        differs = then is not None and not has_same_content(then, now)
        is_newer = deletes and then is None and not now.is_delete_marker
        if differs or is_newer:
            if entries[0].last_modified > job.started_at:
                bulk_jobs.record_newer(job, now)
            elif then is not None:
                _restore_version(job, bucket, then)
            else:
                _delete_newer(job, bucket, now)
        job.done_objects += len(entries)
        job.cursor_key = key
        if not turn.should_continue():
            return
    turn.finish(f"{job.left:,} could not be restored." if job.left else "")


def _current_and_target_version(
    selection: Selection, entries: Sequence[Entry], since: datetime | None
) -> tuple[Entry, Entry | None]:
    """Return the current one of a key's versions, and the object that it should be, if any."""
    now = next((entry for entry in entries if entry.is_latest), entries[0])
    if selection.as_of and entries[0].last_modified > selection.as_of:
        return now, past_versions.entry_at(selection.bucket, now.key, selection.as_of)
    if since and now.is_delete_marker and now.last_modified >= since:
        return now, next((entry for entry in entries if not entry.is_delete_marker), None)
    return now, None if now.is_delete_marker else now


def has_same_content(then: Entry, now: Entry) -> bool:
    """Compare stored bytes and metadata: a copy under another encryption key may keep its ETag."""
    headers = replace(
        now.headers,
        lock=then.headers.lock,
        imported=then.headers.imported,
        tier=then.headers.tier,
        kept=then.headers.kept,
    )
    return not now.is_delete_marker and now.bodies() == then.bodies() and headers == then.headers


def _restore_version(job: CopyJob, bucket: Bucket, entry: Entry) -> None:
    job_askers.require_asker(job.options)
    try:
        # A restore that times out is stored here, and the other nodes get it later.
        with suppress(WriteIndeterminate):
            admin_actions.restore_version(bucket=bucket, key=entry.key, version_id=entry.version_id)
    except Rs3gwError as error:
        bulk_jobs.record_result(job, entry, error)
    else:
        job.sent_objects += 1
        job.sent_bytes += entry.size_bytes


def _delete_newer(job: CopyJob, bucket: Bucket, entry: Entry) -> None:
    job_askers.require_asker(job.options)
    if error := bulk_jobs.delete_if_unchanged(bucket, [entry])[0]:
        bulk_jobs.record_result(job, entry, error)
    else:
        job.repaired += 1
