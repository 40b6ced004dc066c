"""What the jobs on many objects of a bucket share."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from itertools import groupby
from typing import Any

from replication.core.jobs import Order
from replication.jobs import steering
from replication.jobs.registers import publish_progress
from replication.jobs.turns import Kind, Turn
from replication.log import consistency, object_writes
from replication.log.errors import ControlError, WriteIndeterminate
from replication.models import CopyJob, CopyKind
from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.core import object_lock
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

KINDS = (CopyKind.EMPTY, CopyKind.RESTORE, CopyKind.MOVE, CopyKind.DELETE)
_CAUSES = {"AccessDenied": "locked", "QuotaExceeded": "over the quota"}


def kind(work: Callable[[Turn[CopyJob], Bucket], None], path: str) -> Kind:
    """Return a kind of job that is started at this path of a bucket in the REST API."""

    def work_in_bucket(turn: Turn[CopyJob]) -> None:
        bucket = selectors.find_bucket(turn.job.bucket)
        turn.say("")
        if bucket is None:
            turn.finish("The bucket was deleted.")
        else:
            work(turn, bucket)

    return Kind(work=work_in_bucket, started_by=f"Use POST /api/buckets/{{name}}/{path}/.")


def start(
    what: CopyKind, bucket: Bucket, prefix: str, options: Mapping[str, Any], author: str
) -> CopyJob:
    """Start a job; raise `ControlError` while the bucket has another one of its kind."""
    order = Order(kind=what, bucket=bucket.name, key=prefix, options=options)
    job = steering.start(order, "asked for", author=author)
    # This node works on it: it has what the person saw, and another may run an older release.
    job.node = identity.load().node_id
    publish_progress(job, is_done=False)
    return job


def change_all(
    turn: Turn[CopyJob], entries: Iterable[Entry], change: Callable[[Entry], None]
) -> bool:
    """Change the versions that are older than the job; return whether the last one is done."""
    job = turn.job
    for key, versions in groupby(entries, lambda entry: entry.key):
        # The oldest first, so that readers never see an older version come back.
        for entry in reversed(list(versions)):
            if entry.last_modified <= job.started_at and attempt(job, entry, change):
                job.done_objects += 1
                job.done_bytes += 0 if entry.is_delete_marker else entry.size_bytes
        job.cursor_key = key
        if not turn.goes_on():
            return False
    return True


def attempt(job: CopyJob, entry: Entry, change: Callable[[Entry], None]) -> bool:
    """Return whether a change was made. An error that may pass is left to the next turn."""
    try:
        change(entry)
    except Rs3gwError as error:
        if error.retryable:
            raise
        job.left += 1
        job.note_difference(_CAUSES.get(error.code, error.message), job.bucket, entry.key)
        return False
    return True


def delete_unchanged(bucket: Bucket, entry: Entry, version_id: str | None = None) -> None:
    """Delete an object, or a version for good, unless it has changed since it was listed."""

    def check(found: Entry | None) -> None:
        if found is None or (found.actor, found.seq) != (entry.actor, entry.seq):
            raise ControlError("It was changed or deleted meanwhile.")
        if version_id is not None:
            object_lock.check_delete(found.headers.lock, clock.utcnow(), bypasses=False)

    consistency.preflight(bucket)
    # It is deleted here, and the other nodes will hear of it.
    with suppress(WriteIndeterminate):
        object_writes.delete_object(
            bucket=bucket, key=entry.key, version_id=version_id, condition=check
        )
