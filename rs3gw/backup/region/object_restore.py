"""The job that brings a bucket, a folder or an object back from a backup, as new versions."""

from collections.abc import Iterator
from dataclasses import replace

from replication.jobs.turns import Turn
from replication.log import write_holds
from replication.log.core.body_spans import Span
from replication.log.errors import ControlError, TransferInterrupted
from replication.log.transfers import span_streams
from replication.models import CopyJob, CopyKind
from replication.repair.healing import body_requests
from rs3gw.backup.core.backup_format import BackupError, DamagedBackup
from rs3gw.backup.core.region_format import BUCKETS, VERSIONS, HeadName, Index, Row, newest_first
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.region import backed_up_versions, source_reads
from rs3gw.backup_status import node_backups
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.people import current_login
from rs3gw.s3.objects import bulk_jobs, job_askers, restoring
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyMismatch
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

PATH_CHARS_MAX = 1024
RETRY_SECONDS = 5.0
UNREADABLE = "No running node can read the backup. Check its destination, or cancel the job."


def backups() -> list[HeadName]:
    """Return those that a node can read, the newest first."""
    files = {name for one in node_backups.sources() for name in one.backups}
    return newest_first(HeadName.among(files), clock.utcnow())


def start(bucket: Bucket, *, path: str, backup: str, overwrite: bool, author: str) -> CopyJob:
    """Start the job; an empty `path` is the whole bucket, and an empty `backup` the newest."""
    write_holds.check_accepts_writes(bucket)
    current_login.require_own_person("restore from a backup")
    wanted = backup.rpartition("/")[2]
    name = next((name for name in map(str, backups()) if wanted in ("", name)), None)
    if name is None:
        raise ControlError("This region has no such backup. `rs3gw backup status` shows its last.")
    options = {"backup": name, "overwrite": overwrite}
    return bulk_jobs.start(CopyKind.RESTORE, bucket, path, options, author)


def work(turn: Turn[CopyJob], bucket: Bucket) -> None:
    index = source_reads.read_index(turn.job.options["backup"])
    try:
        if index is not None:
            _restore_all(turn, bucket, index)
            return
    except TransferInterrupted:
        return
    except DamagedBackup:
        pass
    turn.set_error(UNREADABLE)
    turn.sleep(RETRY_SECONDS)


def _restore_all(turn: Turn[CopyJob], bucket: Bucket, index: Index) -> None:
    job = turn.job
    then = next(
        (r for r in pack_reads.read_rows(_read, index, BUCKETS) if _is_same(r, bucket)), None
    )
    if then is None:
        turn.finish(f"The backup has no bucket {bucket.name} that {bucket.owner} owns.")
        return
    job.total_objects = index.version_count
    for cursor, row in _versions_after(index, job.cursor_key):
        is_chosen = row["bucket_id"] == then["id"] and _is_within(row["key"], job.key)
        if is_chosen and backed_up_versions.is_current(row):
            _restore(turn, bucket, backed_up_versions.to_entry(row))
        job.done_objects += 1
        job.cursor_key = cursor
        if not turn.should_continue():
            return
    turn.finish(f"Objects that could not be restored: {job.left:,}." if job.left else "")


def _is_same(row: Row, bucket: Bucket) -> bool:
    """A bucket may have been made again, but its objects must not go to another account."""
    has_names = (row["name"], row["owner"]) == (bucket.name, bucket.owner)
    return has_names and row["state"] in SERVED_STATES


def _is_within(key: str, path: str) -> bool:
    return path in ("", key) or key.startswith(f"{path.removesuffix('/')}/")


def _versions_after(index: Index, cursor: str) -> Iterator[tuple[str, Row]]:
    first_block, last_id = map(int, (cursor or "0 0").split())
    for number, block in enumerate(index.blocks[first_block:], first_block):
        for row in pack_reads.read_rows(_read, replace(index, blocks=[block]), VERSIONS):
            if row["id"] > last_id:
                yield f"{number} {row['id']}", row


def _restore(turn: Turn[CopyJob], bucket: Bucket, entry: Entry) -> None:
    job = turn.job
    job_askers.require_asker(job.options)
    try:
        if not _check_key(job, bucket, entry):
            return
        for body in entry.bodies():
            _fetch(turn, *body)
        # Again, because fetching may take long.
        if _check_key(job, bucket, entry):
            backed_up_versions.write_again(bucket, entry)
            job.sent_objects += 1
            job.sent_bytes += entry.size_bytes
    except Rs3gwError as error:
        bulk_jobs.record_result(job, entry, error)


def _check_key(job: CopyJob, bucket: Bucket, then: Entry) -> bool:
    """Return whether to restore a key. If only a later change prevents it, list it as skipped."""
    now = selectors.newest_entries(bucket, [then.key]).get(then.key)
    if now is None:
        return True
    is_gone = now.is_delete_marker or now.is_tombstone
    is_wanted = is_gone or (job.options["overwrite"] and not restoring.has_same_content(then, now))
    if is_wanted and now.last_modified > job.started_at:
        bulk_jobs.record_newer(job, then)
        return False
    return is_wanted


def _fetch(turn: Turn[CopyJob], sha256: str, size_bytes: int) -> None:
    """Store a body even if it is here: the collector may be about to delete it."""
    chunks = source_reads.read(Span(sha256, size_bytes, 0, size_bytes))
    try:
        paced = body_requests.pace.paced(chunks, turn.is_halted)
        span_streams.store_whole(sha256, paced, expected_bytes=size_bytes)
    except BodyMismatch:
        raise BackupError("Its bytes cannot be read from the backup.") from None


def _read(sha256: str, size_bytes: int) -> bytes:
    return b"".join(source_reads.read(Span(sha256, size_bytes, 0, size_bytes)))
