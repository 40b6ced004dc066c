"""Shared code of the bulk jobs on a bucket's objects."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from itertools import groupby, islice
from typing import Any

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.jobs.job_registers import publish_progress
from replication.jobs.turns import JobHandler, Turn
from replication.log import write_holds
from replication.log.errors import ControlError, WriteIndeterminate, WritesHeld
from replication.log.writes import bucket_consistency, object_writes
from replication.models import CopyJob, CopyKind
from replication.models.jobs import OBJECT_KINDS
from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.people.members import NotForMember
from rs3gw.s3.core import object_lock
from rs3gw.s3.member_access import Actor, NotInTeam, acting_as, current_actor
from rs3gw.s3.objects import job_askers
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

KINDS = OBJECT_KINDS
BATCH = 100
_CAUSES = {"AccessDenied": "locked", "QuotaExceeded": "over the quota"}


def define_job_kind(work: Callable[[Turn[CopyJob], Bucket], None], path: str) -> JobHandler:
    """Return a kind of job that is started at this path of a bucket in the REST API."""

    def work_in_bucket(turn: Turn[CopyJob]) -> None:
        bucket = selectors.find_bucket(turn.job.bucket)
        turn.set_error("")
        if bucket is None:
            turn.finish("The bucket was deleted.")
            return
        try:
            write_holds.check_accepts_writes(bucket)
            job_askers.require_asker(turn.job.options)
            with acting_as(job_askers.actor_of(turn.job.options)):
                work(turn, bucket)
        except WritesHeld:
            # It would wait, and run unexpectedly at the next fail-over.
            _cancel(turn, "Another region takes the writes of the bucket now. Start it there.")
        except job_askers.AskerIsOut as error:
            _cancel(turn, error.message)
        except NotForMember:
            _cancel(turn, "The member who started it has left the team, or may no longer do this.")

    return JobHandler(work=work_in_bucket, started_by=f"Use POST /api/buckets/{{name}}/{path}/.")


def _cancel(turn: Turn[CopyJob], reason: str) -> None:
    turn.set_error(reason)
    turn.save()
    controls.cancel(turn.job, author="")


def start(
    job_kind: CopyKind, bucket: Bucket, prefix: str, options: Mapping[str, Any], author: str
) -> CopyJob:
    """Start a job for the person who is asking.

    Raises:
        ControlError: The bucket has another one of its kind.
        WritesHeld: Another region takes the bucket's writes.
    """
    write_holds.check_accepts_writes(bucket)
    options = {**options, **job_askers.job_options()}
    order = JobSpec(kind=job_kind, bucket=bucket.name, key=prefix, options=options)
    job = controls.start(order, "asked for", author=author)
    # This node runs the job: it has the objects that the user saw.
    job.node = identity.load().node_id
    publish_progress(job, is_done=False)
    return job


def delete_all(
    turn: Turn[CopyJob], bucket: Bucket, entries: Iterable[Entry], *, permanently: bool = False
) -> bool:
    """Delete what is older than the job; return whether the last entry is done."""
    job = turn.job
    keys = (list(versions) for _, versions in groupby(entries, lambda entry: entry.key))
    while key_batch := list(islice(keys, BATCH)):
        # The oldest first, so that readers never see an older version come back.
        oldest_first = (entry for versions in key_batch for entry in reversed(versions))
        due = (entry for entry in oldest_first if entry.last_modified <= job.started_at)
        while batch := list(islice(due, BATCH)):
            job_askers.require_asker(job.options)
            errors = delete_if_unchanged(bucket, batch, permanently=permanently)
            for entry, error in zip(batch, errors, strict=True):
                record_result(job, entry, error)
        for newest, *_ in key_batch:
            if newest.last_modified > job.started_at:
                record_newer(job, newest)
        job.cursor_key = key_batch[-1][0].key
        if not turn.should_continue():
            return False
    return True


def record_newer(job: CopyJob, entry: Entry) -> None:
    """List an object that the job leaves alone. That is no failure, so `left` does not count it."""
    job.note_difference("changed after the job started", job.bucket, entry.key)


def record_result(job: CopyJob, entry: Entry, error: Rs3gwError | None = None) -> None:
    """Count a version as done or failed. A retryable error is raised, for the next turn."""
    if error is None:
        job.done_objects += 1
        job.done_bytes += 0 if entry.is_delete_marker else entry.size_bytes
    elif error.retryable or isinstance(error, NotInTeam):
        raise error
    else:
        job.left += 1
        cause = "not allowed" if isinstance(error, NotForMember) else _CAUSES.get(error.code)
        job.note_difference(cause or error.message, job.bucket, entry.key)


def check_permanent_delete(actor: Actor, bucket: Bucket, key: str, version_id: str) -> None:
    """Raise what deleting a version for good would raise. Nothing is stored."""
    named = version_id if bucket.versioning else None
    if not actor.may(bucket, "DeleteObject", key, named):
        raise NotForMember
    object_writes.DeleteRequest(key, named, _require_unlocked).make(bucket)


def _require_unlocked(current: Entry | None) -> None:
    if current is not None:
        object_lock.check_delete(current.headers.lock, clock.utcnow(), bypasses=False)


def delete_if_unchanged(
    bucket: Bucket, entries: list[Entry], *, permanently: bool = False
) -> list[Rs3gwError | None]:
    """Delete objects or versions that are still as they were listed; return the error of each."""

    def check(entry: Entry, current: Entry | None) -> None:
        if current is None or (current.actor, current.seq) != (entry.actor, entry.seq):
            raise ControlError("It was changed or deleted meanwhile.")
        if permanently:
            _require_unlocked(current)

    bucket_consistency.preflight(bucket)
    deletes = [
        object_writes.DeleteRequest(
            one.key, one.version_id if permanently else None, partial(check, one)
        )
        for one in entries
    ]
    actor, allowed = current_actor(), []
    for one in deletes:
        if actor.may(bucket, "DeleteObject", one.key, one.version_id):
            allowed.append(one)
        else:
            one.result = NotForMember()
            actor.log(bucket, "DeleteObject", one.key, one.version_id, is_refused=True)
    if allowed:
        object_writes.delete_objects(bucket, allowed)
    # A delete that times out is stored here, and the other nodes get it later.
    done = (object_writes.DeleteResult, WriteIndeterminate)
    for one in allowed:
        if isinstance(one.result, done):
            actor.log(bucket, "DeleteObject", one.key, one.version_id)
    return [None if isinstance(one.result, done) else one.result for one in deletes]
