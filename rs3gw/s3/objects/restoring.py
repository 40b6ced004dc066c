"""Jobs that bring back deleted objects, or a bucket as it was at some moment."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from itertools import groupby, islice

from replication.jobs.turns import Turn
from replication.log.errors import ControlError, WriteIndeterminate
from replication.models import CopyJob, CopyKind
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.objects import admin_actions, jobs
from rs3gw.storage import listing, usage
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

COUNTED_MAX = 50_000


def start(
    *,
    bucket: Bucket,
    since: datetime | None = None,
    as_of: datetime | None = None,
    prefix: str = "",
    author: str = "",
) -> CopyJob:
    """Start to restore objects of a bucket with versions, by new versions with the old bytes.

    Args:
        since: Bring back what was deleted from then on, as it was before.
        as_of: Bring back every object as it was then. What did not exist then stays as it is.

    Raises:
        ControlError: The bucket keeps no versions, or is being restored already.
    """
    moment = since or as_of
    if moment is None or (since and as_of):
        raise ControlError("Give either since or as_of.")
    if moment > clock.utcnow():
        raise ControlError("Choose a moment in the past.")
    if not bucket.versioning:
        raise ControlError(f"{bucket.name} keeps no versions, so nothing can be brought back.")
    options = {"since" if since else "as_of": moment.isoformat()}
    return jobs.start(CopyKind.RESTORE, bucket, prefix, options, author)


def count(bucket: Bucket, prefix: str, **moment: datetime) -> tuple[int, bool]:
    """Return how many objects would come back, and whether all versions were examined."""
    versions = listing.all_versions(bucket, prefix)
    keys = groupby(islice(versions, COUNTED_MAX), lambda one: one.key)
    found = sum(version_to_restore(list(entries), **moment) is not None for _, entries in keys)
    return found, next(versions, None) is None


def restore_objects(turn: Turn[CopyJob], bucket: Bucket) -> None:
    job = turn.job
    if not job.total_objects:
        job.total_objects, _ = usage.count_below(bucket, job.key)
    moments = {name: datetime.fromisoformat(text) for name, text in job.options.items()}
    versions = listing.all_versions(bucket, job.key, after=job.cursor_key)
    for key, found in groupby(versions, lambda one: one.key):
        entries = list(found)
        if entries[0].last_modified <= job.started_at:
            wanted = version_to_restore(entries, **moments)
            if wanted is not None:
                _restore(job, bucket, wanted)
        job.done_objects += len(entries)
        job.cursor_key = key
        if not turn.goes_on():
            return
    turn.finish(f"{job.left} objects could not be restored." if job.left else "")


def version_to_restore(
    entries: Sequence[Entry], *, since: datetime | None = None, as_of: datetime | None = None
) -> Entry | None:
    """Return which version of a key to bring back; None if the key stays as it is.

    Args:
        entries: All versions of the key, the newest first.
        since: See `start`.
        as_of: See `start`.
    """
    current = entries[0]
    if since is not None:
        if not current.is_delete_marker or current.last_modified < since:
            return None
        return next((entry for entry in entries if not entry.is_delete_marker), None)
    assert as_of is not None
    then = next((entry for entry in entries if entry.last_modified <= as_of), None)
    if then is None or then.is_delete_marker:
        return None
    is_same = not current.is_delete_marker and current.etag == then.etag
    return None if is_same else then


def _restore(job: CopyJob, bucket: Bucket, entry: Entry) -> None:
    try:
        # What is not confirmed in time is restored here, and the other nodes will hear of it.
        with suppress(WriteIndeterminate):
            admin_actions.restore_version(bucket=bucket, key=entry.key, version_id=entry.version_id)
    except Rs3gwError as error:
        jobs.note(job, entry, error)
    else:
        job.sent_objects += 1
        job.sent_bytes += entry.size_bytes
