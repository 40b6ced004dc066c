"""Finds and repairs the copies that clients have made of objects with wrong bytes.

A copy, a move, or a change of metadata keeps the bytes and the entity tag of its source. So each
version is read whose entity tag is that of a version from MinIO that was wrong, or that a client
replaced before it could be checked.
"""

from replication.jobs.turns import Turn
from replication.models import HealingJob, TakenBucket, TakenState, TakenVersion
from replication.regions.importing.core.import_plan import ListedVersion
from replication.regions.importing.core.version_comparison import is_imported
from replication.regions.importing.drives import copy_audit, stored_copies, taken_versions
from replication.regions.importing.drives.stored_copies import StoredCopy
from replication.regions.importing.import_runs import room_for_objects
from replication.regions.importing.takeover.job_threads import JobThreads
from rs3gw.storage import rows
from rs3gw.storage.core.objects import WRONG_BYTES, Entry
from rs3gw.storage.models import Bucket, BucketState, ObjectState, ObjectVersion

ROWS_PER_STEP = 500
# Any original with the same entity tag has the same bytes; a few are tried in case one is damaged.
ORIGINALS_MAX = 3
_suspects = TakenVersion.objects.filter(
    state__in=(TakenState.REPAIRED, TakenState.WRONG, TakenState.REPLACED), size_bytes__gt=0
)


def check_all(turn: Turn[HealingJob], threads: JobThreads) -> bool:
    """Go on through the versions of all buckets; return whether the last one was reached."""
    if not TakenBucket.objects.exclude(earlier_import={}).exists() or not _suspects.exists():
        return True
    while turn.should_continue():
        later = ObjectVersion.objects.filter(pk__gt=int(turn.job.cursor or 0)).order_by("pk")
        page = list(later.values_list("pk", "etag", "state")[:ROWS_PER_STEP])
        if not page:
            return True
        found = _suspects.filter(etag__in={etag for _, etag, _ in page})
        etags = set(found.values_list("etag", flat=True).distinct())
        row_ids = [pk for pk, etag, state in page if etag in etags and state == ObjectState.LIVE]
        copies = list(filter(None, map(_as_copy, rows.read_entries(row_ids) if row_ids else ())))
        threads.transfer.room_bytes = room_for_objects()
        for copy in copies:
            _check(copy, threads)
        turn.job.cursor = str(page[-1][0])
    return False


def _as_copy(entry: Entry) -> StoredCopy | None:
    """Return None for a version that the import has stored, or that a rule has transformed."""
    bucket = Bucket.objects.filter(pk=entry.bucket_id, state=BucketState.LIVE).first()
    is_original = is_imported(entry) and entry.headers.imported.get("version") == entry.version_id
    if bucket is None or is_original or entry.headers.source or bucket.writes_held_for:
        return None
    records = _suspects.filter(etag=entry.etag, size_bytes=entry.size_bytes)
    of_minio = records.filter(bucket__in=TakenBucket.objects.values("name")).order_by("pk")
    originals = [(one.bucket, _as_listed(one)) for one in of_minio[:ORIGINALS_MAX]]
    return StoredCopy(bucket, entry, originals) if originals else None


def _as_listed(record: TakenVersion) -> ListedVersion:
    return ListedVersion(
        key=record.key, tag=record.etag, size_bytes=record.size_bytes, version_id=record.version_id
    )


def _check(copy: StoredCopy, threads: JobThreads) -> None:
    def repair(one: StoredCopy) -> TakenState:
        return stored_copies.check_and_repair(one, threads.transfer)

    [state] = threads.parallel.run(repair, [copy])
    was_wrong = WRONG_BYTES in copy.entry.headers.imported
    if was_wrong and state is not TakenState.WRONG:
        state = TakenState.REPAIRED
    if state in (TakenState.REPAIRED, TakenState.WRONG):
        record = taken_versions.new_record(
            copy.bucket.name, copy_audit.as_listed(copy.entry), state
        )
        taken_versions.save([record])
        # Marking a copy gives it a new row, which the search passes again.
        threads.count_checked([] if was_wrong and state is TakenState.WRONG else [record])
