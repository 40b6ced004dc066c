"""Finds and repairs the copies that S3 clients have made of wrongly imported objects.

Release 0.5.0 could store wrong bytes when it imported the objects on a stopped MinIO's drives. The
background job `recheck` repairs the imported versions, and saves each result as a *record*
(`TakenVersion`). But suppose that "a.jpg" was imported wrongly, and a client has since copied it to
"b.jpg". This copy has the same wrong bytes. A move or a change of metadata makes such a copy too.
So the job next calls `check_all`, which goes through all versions in this store:

1. Find: A copy keeps the entity tag (ETag) of its source. The record of "a.jpg" makes that ETag
   *suspect*, and so "b.jpg" is found.
2. Verify: The bytes of "b.jpg" are read and checked against the ETag.
3. Repair: If the bytes are wrong, they are fetched again from the *original*, which is "a.jpg" on
   MinIO's drives. If that fails, "b.jpg" is marked `WRONG_BYTES` and is no longer served. While
   MinIO's files are there, each start of the node retries the repair.

That is the normal search. A *full search* is needed once MinIO's files are gone: a source that a
client has deleted may then have no record, so some suspect ETags are unknown. The full search also
verifies every other unencrypted version that clients have written. Such a version has no known
original, so step 3 can only mark it. The full search requires all those ETags to be MD5s.
"""

from collections.abc import Container, Sequence
from functools import partial

from django.conf import settings

from replication.jobs.turns import Turn
from replication.models import CopyJob, CopyKind, HealingJob, TakenBucket, TakenState, TakenVersion
from rs3gw.importing.buckets.import_runs import room_for_objects
from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.importing.core.version_comparison import is_imported
from rs3gw.importing.drives import copy_audit, stored_copies, taken_versions
from rs3gw.importing.drives.stored_copies import StoredCopy
from rs3gw.importing.takeover.job_threads import JobThreads
from rs3gw.storage import rows
from rs3gw.storage.core.objects import WRONG_BYTES, Entry
from rs3gw.storage.models import Bucket, BucketState, ObjectState, ObjectVersion

# How many rows of the table of versions one step of the search examines.
ROWS_PER_STEP = 500
# How many of MinIO's versions are tried as the source of one repair. All versions with the same
# ETag have the same bytes, so a second or third is needed only if the first is damaged.
ORIGINALS_MAX = 3
# The records whose ETags are suspect: the imported version was wrong (`REPAIRED`), is still wrong
# (`WRONG`), or was overwritten or deleted by a client before it could be checked (`REPLACED`).
# This is a lazy query, which each use runs anew.
_suspect_records = TakenVersion.objects.filter(
    state__in=(TakenState.REPAIRED, TakenState.WRONG, TakenState.REPLACED), size_bytes__gt=0
)


def check_all(turn: Turn[HealingJob], threads: JobThreads, *, has_files: bool) -> bool:
    """Search all buckets for clients' copies of wrongly imported objects, and check each copy.

    The job runs in time slices, called turns. Each call resumes after the job's cursor, which is
    the primary key of the last examined row of `ObjectVersion`.

    Args:
        turn: The job, and the time slice that it may use now.
        threads: Runs the reads in parallel, and counts the job's progress.
        has_files: Whether MinIO's files are still on the drives.

    Returns:
        True if the search has ended, and False if it needs another turn.
    """
    is_full_search = not has_files and _are_all_etags_md5s()
    # Each bucket from MinIO has a `TakenBucket`. Its `earlier_import` is filled only if the bucket
    # was imported without records, as in release 0.5.0. Without such a bucket, nothing is wrong.
    if not TakenBucket.objects.exclude(earlier_import={}).exists():
        return True
    while (is_full_search or _suspect_records.exists()) and turn.should_continue():
        # Read the next page of versions, and look up which of its ETags are suspect.
        remaining = ObjectVersion.objects.filter(pk__gt=int(turn.job.cursor or 0)).order_by("pk")
        page = list(remaining.values_list("pk", "etag", "state")[:ROWS_PER_STEP])
        if not page:
            return True
        suspects_of_page = _suspect_records.filter(etag__in={etag for _, etag, _ in page})
        suspect_etags = set(suspects_of_page.values_list("etag", flat=True).distinct())
        # Load the metadata (`Entry`) of the live versions that may need a check.
        # `_possible_copies_among` then narrows these down by their metadata.
        candidate_pks = [
            pk
            for pk, etag, state in page
            if state == ObjectState.LIVE and (is_full_search or etag in suspect_etags)
        ]
        entries = rows.read_entries(candidate_pks) if candidate_pks else []
        _check_copies(_possible_copies_among(entries, suspect_etags), threads)
        last_pk, _, _ = page[-1]
        turn.job.cursor = str(last_pk)
    # The loop has ended because the turn is over, or because there is nothing to search for. Only
    # the first case needs another turn.
    has_more_to_search = is_full_search or _suspect_records.exists()
    return not has_more_to_search


def _check_copies(copies: list[StoredCopy], threads: JobThreads) -> None:
    """Read and verify the copies in parallel, and then repair or mark the doubtful copies."""
    # `threads.transfer` is the state that all reads of the job share, and can interrupt them.
    verify = partial(stored_copies.is_verified, transfer=threads.transfer)
    # The lambda gives each copy's size, from which `run` decides how many to read at once.
    results = threads.parallel.run(verify, copies, lambda copy: copy.entry.size_bytes)
    # The repairs store new bytes, and may use only the room that is free now.
    threads.transfer.room_bytes = room_for_objects()
    for copy, is_proven_right in zip(copies, results, strict=True):
        # `headers.imported` is a dictionary of marks. A right copy may still be marked as wrong,
        # and then needs that mark cleared.
        if not is_proven_right or WRONG_BYTES in copy.entry.headers.imported:
            _repair_or_mark(copy, threads)


def _are_all_etags_md5s() -> bool:
    """Return whether every unencrypted version here should have an MD5 as its ETag.

    Only then does a mismatch prove that the import from MinIO's drives has stored wrong bytes.
    """
    # An import from an S3 server keeps ETags of any form, and clients' copies inherit them. An
    # import's `region` names that server, and is "" for MinIO's drives.
    imports_over_s3 = CopyJob.objects.filter(kind=CopyKind.IMPORT).exclude(region="")
    # `can_prove_wrong` is False if the operator has declared MinIO's ETags to be random, or if
    # MinIO had only one drive, which release 0.5.0 cannot have imported wrongly.
    return stored_copies.can_prove_wrong() and not imports_over_s3.exists()


def _possible_copies_among(
    entries: Sequence[Entry], suspect_etags: Container[str]
) -> list[StoredCopy]:
    """Select the versions that a client may have made by copying a wrongly imported object.

    A version is selected if a client has written it in this region (this cluster), its bucket is
    writable, and one of these holds:

    - Its ETag is suspect. The version is returned with the originals that can repair it.
    - It is unencrypted. The version is returned without originals. Only the full search passes in
      versions whose ETags are not suspect.
    """
    # `writes_held_for` is set while another region takes a bucket's writes. Such a bucket cannot
    # take a repair here.
    writable_buckets = Bucket.objects.filter(state=BucketState.LIVE, writes_held_for="")
    buckets = writable_buckets.in_bulk({entry.bucket_id for entry in entries})
    copies = []
    for entry in entries:
        import_marks, bucket = entry.headers.imported, buckets.get(entry.bucket_id)
        # The job has already checked the versions that the import has stored under MinIO's version
        # IDs. The import notes that ID in the marks, whereas a client's copy begins without marks.
        is_stored_by_import = is_imported(entry) and import_marks.get("version") == entry.version_id
        # Versions from other regions are skipped for security: a region could send a version with
        # the ETag of an object that it may not read, and the repair would fill in the bytes.
        # `headers.source` marks a version whose bytes were changed on the way from another region.
        is_written_here = entry.origin_region == settings.RS3GW_REGION and not entry.headers.source
        if bucket is None or is_stored_by_import or not is_written_here:
            continue
        if entry.etag in suspect_etags:
            copies.append(StoredCopy(bucket, entry, _originals_of(entry)))
        elif not entry.headers.encryption:
            copies.append(StoredCopy(bucket, entry, []))
    return copies


def _originals_of(entry: Entry) -> list[tuple[str, ListedVersion]]:
    """Return the originals that can repair an entry, each with the name of its bucket in MinIO.

    These are the suspect versions with the entry's ETag and size, at most `ORIGINALS_MAX`.
    """
    records = _suspect_records.filter(etag=entry.etag, size_bytes=entry.size_bytes)
    # `_repair_or_mark` saves records for clients' copies too. Skip the records in buckets that
    # MinIO never had. The repair passes over any remaining version that is not on the drives.
    records_in_minio_buckets = records.filter(
        bucket__in=TakenBucket.objects.values("name")
    ).order_by("pk")
    return [
        (record.bucket, _listed_version_of(record))
        for record in records_in_minio_buckets[:ORIGINALS_MAX]
    ]


def _listed_version_of(record: TakenVersion) -> ListedVersion:
    """Convert a record to the `ListedVersion` by which its version is sought on the drives."""
    return ListedVersion(
        key=record.key, tag=record.etag, size_bytes=record.size_bytes, version_id=record.version_id
    )


def _repair_or_mark(copy: StoredCopy, threads: JobThreads) -> None:
    """Repair a client's copy or mark the copy as wrong, and save a record of the result.

    `check_and_repair` reads the copy again, sets or clears the mark `WRONG_BYTES`, and returns:

    - `REPAIRED`: The copy has got the verified bytes of an original, and is served.
    - `WRONG`: The copy is wrong and could not be repaired. It has the mark, and is not served.
    - `VERIFIED`: The bytes were right already. The copy is served.
    - `UNVERIFIED`: Nothing proves the bytes right or wrong. The copy is served too.

    A marked copy that cannot be read at all keeps its mark, and stays `WRONG`.
    """
    repair = partial(stored_copies.check_and_repair, transfer=threads.transfer)
    [state] = threads.parallel.run(repair, [copy])
    was_marked_wrong = WRONG_BYTES in copy.entry.headers.imported
    if was_marked_wrong and state is not TakenState.WRONG:
        # The copy was not served before and is served now, which counts as a repair.
        state = TakenState.REPAIRED
    if state in (TakenState.REPAIRED, TakenState.WRONG):
        record = taken_versions.new_record(
            copy.bucket.name, copy_audit.as_listed(copy.entry), state
        )
        taken_versions.save([record])
        # Setting the mark rewrites the copy as a new row of `ObjectVersion`, so the search meets
        # the copy a second time. `count_checked` then counts nothing, and only saves the job.
        is_counted_already = was_marked_wrong and state is TakenState.WRONG
        threads.count_checked([] if is_counted_already else [record])
