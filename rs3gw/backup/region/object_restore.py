"""The job that brings a bucket, a folder or an object back from a backup, as new versions.

Its `tally` has the `backup` and the `path` that it has chosen, and counts the objects that it left
alone: `unchanged` and `changed`.
"""

from collections.abc import Iterator

from replication.jobs.turns import Turn
from replication.log import readable_versions, write_holds
from replication.models import CopyJob, CopyKind
from rs3gw.backup.core import backup_paths
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import Row
from rs3gw.backup.region import backed_up_versions, source_reads
from rs3gw.backup.region.contents import backed_up_index, path_search, restore_targets
from rs3gw.backup.region.contents.backed_up_index import BackedUpIndex, NotInBackups
from rs3gw.backup.region.contents.content_listing import LACKS_BYTES
from rs3gw.backup.region.contents.path_search import PathInBackup
from rs3gw.backup_status import kept_backups
from rs3gw.bodies import body_requests
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.common.connection_errors import printable
from rs3gw.common.errors import Rs3gwError
from rs3gw.people import current_login
from rs3gw.s3.objects import bulk_jobs, job_askers, restoring
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyMismatch, NoSuchBucket
from rs3gw.storage.models import Bucket

PATH_CHARS_MAX = 1024
RETRY_SECONDS = 5.0


class _StillSearching(BackupError):
    retryable = True


def start(bucket: str, *, path: str, backup: str, overwrite: bool, author: str) -> CopyJob:
    """Start the job, and create the bucket if it was deleted.

    Args:
        path: Empty for the whole bucket.
        backup: Empty for the newest that has the path.
    """
    if target := selectors.find_bucket(bucket):
        write_holds.check_accepts_writes(target)
    current_login.require_own_person("restore from a backup")
    try:
        chosen = _choose(bucket, path, backup, overwrite=overwrite)
    except NotInBackups as error:
        raise (error if target else NoSuchBucket(error.message)) from None
    except BackupError:
        # The job goes on with the search. But only the backup knows a deleted bucket's owner.
        if target is None:
            raise
    else:
        target = restore_targets.get_or_create(bucket, chosen.owner, chosen.made_at, author)
        backup, path = chosen.backup, chosen.path
    options = {"backup": backup.rpartition("/")[2], "overwrite": overwrite}
    return bulk_jobs.start(CopyKind.RESTORE, target, path, options, author)


def _choose(bucket: str, path: str, backup: str, *, overwrite: bool) -> PathInBackup:
    """Return the backup to restore from; raises `BackupError` while that cannot be said."""
    found = path_search.search(bucket, path, backup, until_found=True)
    if found.percent < 100:
        raise _StillSearching(
            f"{found.percent} % of the backups are searched. Repeat this to go on."
        )
    unread = [one for one in found.backups if one.problem]
    if unread == found.backups:
        raise BackupError(unread[0].problem)
    # The marker of a folder often outlasts its files.
    chosen = max(found.backups, key=lambda one: (one.has_files, one.object_count > 0))
    if not chosen.object_count:
        raise NotInBackups(_why_not_found(bucket, path, backup, found.backups))
    if overwrite and unread:
        raise NotInBackups(
            f"The backup of {unread[0].made_at:%F %T} UTC cannot be read. To replace objects with "
            f"those of {chosen.made_at:%F %T} UTC, choose that backup: {chosen.backup}"
        )
    return chosen


def _why_not_found(bucket: str, path: str, backup: str, searched: list[PathInBackup]) -> str:
    if not any(one.owner for one in searched):
        now = selectors.find_bucket(bucket)
        what = f"bucket {printable(bucket)}" + (f" that {now.owner} owns" if now else "")
    else:
        what = f"object or folder {printable(path)} in {bucket}" if path else f"object in {bucket}"
    if backup:
        of_imports = kept_backups.import_notice(backup.rpartition("/")[2], bucket)
        text = f"The backup has no {what}. Check the name, or try another backup. {of_imports}"
        return text.strip()
    unread = sum(bool(one.problem) for one in searched)
    more = f" Backups that cannot be read now: {unread:,}." if unread else ""
    return f"The backups have no {what}. Check the name.{more}"


def work(turn: Turn[CopyJob], bucket: Bucket) -> None:
    job = turn.job
    backup, overwrite = job.options["backup"], job.options["overwrite"]
    while turn.should_continue():
        try:
            if not job.tally:
                chosen = _choose(bucket.name, job.key, backup, overwrite=overwrite)
                made_at = f"{chosen.made_at:%F %T}"
                job.tally = {"backup": chosen.backup, "made_at": made_at, "path": chosen.path}
            # It may have expired meanwhile.
            [name] = backed_up_index.named(job.tally["backup"])
            _restore_all(turn, bucket, backed_up_index.open_index(str(name)))
        except _StillSearching:
            continue
        except NotInBackups as error:
            turn.finish(error.message)
        except BackupError as error:
            turn.set_error(f"{error.message} The job tries again until you cancel it.")
            turn.sleep(RETRY_SECONDS)
        return


def _restore_all(turn: Turn[CopyJob], bucket: Bucket, index: BackedUpIndex) -> None:
    job, bucket_id = turn.job, index.buckets()[bucket.name]["id"]
    job.total_objects, path = index.index.version_count, job.tally["path"]
    for cursor, row in _versions_after(index, job.cursor_key):
        is_chosen = row["bucket_id"] == bucket_id and backup_paths.is_within(row["key"], path)
        if is_chosen and backed_up_versions.is_current(row):
            _restore(turn, bucket, backed_up_versions.to_entry(row))
        job.done_objects += 1
        job.cursor_key = cursor
        if not turn.should_continue():
            return
    skipped = f"Objects that could not be restored: {job.left:,}." if job.left else ""
    of_imports = kept_backups.import_notice(job.tally["backup"], bucket.name)
    turn.finish(f"{skipped} {of_imports}".strip())


def _versions_after(index: BackedUpIndex, cursor: str) -> Iterator[tuple[str, Row]]:
    first_block, last_id = map(int, (cursor or "0 0").split())
    for number, block in enumerate(index.index.blocks[first_block:], first_block):
        for row in index.versions(block):
            if number > first_block or row["id"] > last_id:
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
    except BackupError:
        raise
    except Rs3gwError as error:
        bulk_jobs.record_result(job, entry, error)


def _check_key(job: CopyJob, bucket: Bucket, then: Entry) -> bool:
    """Return whether to restore a key, or else record why not; raises `NotRestorable`."""
    now = selectors.newest_entries(bucket, [then.key]).get(then.key)
    if now and not now.is_delete():
        state = "unchanged" if restoring.has_same_content(then, now) else "changed"
        if state == "unchanged" or not job.options["overwrite"]:
            job.tally[state] = job.tally.get(state, 0) + 1
            return False
    if now and now.last_modified > job.started_at:
        bulk_jobs.record_newer(job, then)
        return False
    readable_versions.require_key(then)
    return True


def _fetch(turn: Turn[CopyJob], sha256: str, size_bytes: int) -> None:
    """Store a body even if it is here: the collector may be about to delete it."""
    chunks = source_reads.read(Span(sha256, size_bytes, 0, size_bytes))
    try:
        paced = body_requests.pace.paced(chunks, turn.is_halted)
        arriving_bodies.restore((sha256, size_bytes), paced)
    except BodyMismatch:
        if source_reads.read_index(turn.job.tally["backup"]) is None:
            raise BackupError(backed_up_index.UNREADABLE) from None
        raise readable_versions.NotRestorable(LACKS_BYTES) from None
