"""Finds and repairs the copies that S3 clients have made of wrongly imported objects.

Release 0.5.0 could store wrong bytes when it imported the objects on a stopped MinIO's drives. A
background job (`recheck`) first repairs the imported versions, and stores the result for each as a
`TakenVersion` record. But meanwhile a client may have copied or moved a wrong object, or changed
its metadata. That makes a new version with the same wrong bytes, here called a *copy*. The job
therefore calls `check_all` next.

A copy keeps the entity tag (ETag) of its source, so the search reads every version with a *suspect*
entity tag. That is the tag of an imported version that was wrong, or that a client overwrote or
deleted before the job could check it. A wrong copy is repaired from an *original*, which is a
version with the same entity tag on MinIO's drives. If that fails, the copy is marked `WRONG_BYTES`
and is no longer served. While MinIO's files are there, each start of the node retries the repair.

Once MinIO's files are gone, the entity tags of the overwritten and deleted versions are unknown.
The search then reads every unencrypted version that clients have written, and compares its MD5 with
its entity tag. That is possible only if all entity tags in this store should be MD5s.

An `Entry` is the metadata of one version. Its `headers.imported` is a dictionary of the marks that
an import has left, such as `WRONG_BYTES`. A `StoredCopy` is an entry with its bucket and originals.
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
# entity tag have the same bytes, so a second or third is needed only if the first is damaged.
ORIGINALS_MAX = 3
# The records whose entity tags are suspect. `REPLACED` means overwritten or deleted by a client.
# This is a lazy query, which each use runs anew.
_suspects = TakenVersion.objects.filter(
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
    # Whether to read all clients' unencrypted versions, and not only those with suspect tags.
    reads_all = not has_files and _are_all_etags_digests()
    if not TakenBucket.objects.exclude(earlier_import={}).exists():
        # A `TakenBucket` is a bucket that came from MinIO. If its import has left no `TakenVersion`
        # records, as in release 0.5.0, `earlier_import` has the outcome of that import, such as the
        # keys that failed. Here the field is {} in all buckets: every import has verified what it
        # stored, so there is nothing to search for.
        return True
    while (reads_all or _suspects.exists()) and turn.should_continue():
        remaining = ObjectVersion.objects.filter(pk__gt=int(turn.job.cursor or 0)).order_by("pk")
        page = list(remaining.values_list("pk", "etag", "state")[:ROWS_PER_STEP])
        if not page:
            return True
        suspects_of_page = _suspects.filter(etag__in={etag for _, etag, _ in page})
        suspect_etags = set(suspects_of_page.values_list("etag", flat=True).distinct())
        row_ids = [
            pk
            for pk, etag, state in page
            if state == ObjectState.LIVE and (reads_all or etag in suspect_etags)
        ]
        entries = rows.read_entries(row_ids) if row_ids else []
        _check_copies(_copies_among(entries, suspect_etags), threads)
        last_pk, _, _ = page[-1]
        turn.job.cursor = str(last_pk)
    # Either the turn is over, or there is nothing to search for.
    has_more_to_search = reads_all or _suspects.exists()
    return not has_more_to_search


def _check_copies(copies: list[StoredCopy], threads: JobThreads) -> None:
    """Read these copies in parallel, and pass those that are not proven right to `_repair`.

    `is_verified` changes nothing, and is False both for a wrong copy and for one that cannot be
    judged. A right copy that still has the mark `WRONG_BYTES` goes to `_repair` too, to clear it.
    """
    verify = partial(stored_copies.is_verified, transfer=threads.transfer)
    # The lambda gives each copy's size, from which `run` decides how many to read at once.
    results = threads.parallel.run(verify, copies, lambda copy: copy.entry.size_bytes)
    # The repairs store new bytes, and may use only the room that is free now.
    threads.transfer.room_bytes = room_for_objects()
    for copy, is_right in zip(copies, results, strict=True):
        if not is_right or WRONG_BYTES in copy.entry.headers.imported:
            _repair(copy, threads)


def _are_all_etags_digests() -> bool:
    """Return whether every unencrypted version here should have an MD5 as its entity tag.

    Only then does a mismatch prove that the takeover stored wrong bytes. An import over S3 keeps
    entity tags of any form, and a client's copy of an imported object keeps them too.
    """
    # An import's `region` names the S3 server that it reads from, and is "" for MinIO's drives.
    over_s3 = CopyJob.objects.filter(kind=CopyKind.IMPORT).exclude(region="")
    # `can_prove_wrong` is False if the operator has declared MinIO's entity tags to be random. It
    # is also False if MinIO had only one drive. Release 0.5.0 went wrong in combining the shards of
    # several drives, so with one drive a mismatch must have another cause.
    return stored_copies.can_prove_wrong() and not over_s3.exists()


def _copies_among(entries: Sequence[Entry], suspect_etags: Container[str]) -> list[StoredCopy]:
    """Select the versions that a client may have made by copying a wrongly imported object.

    Only versions that were written in this region (this cluster) qualify. A version with one of the
    `suspect_etags` is returned with the originals that can repair it. Any other version has no
    originals, and can be checked only against its entity tag. It is returned if it is unencrypted.
    """
    # `writes_held_for` is set while another region takes a bucket's writes. Such a bucket cannot
    # take a repair here.
    writable_buckets = Bucket.objects.filter(state=BucketState.LIVE, writes_held_for="")
    buckets = writable_buckets.in_bulk({entry.bucket_id for entry in entries})
    copies = []
    for entry in entries:
        marks, bucket = entry.headers.imported, buckets.get(entry.bucket_id)
        # `is_original` does not mean a version on MinIO's drives, but the version that the import
        # itself has stored here, which the job has checked already. Such a version has the import's
        # marks, and these name its own version ID. A client's S3 copy begins without any marks.
        is_original = is_imported(entry) and marks.get("version") == entry.version_id
        # A repair gives a version the bytes of the original with the same entity tag. Another
        # region could replicate a version with any entity tag, and so obtain the bytes of an object
        # that it may not read. So replicated versions are skipped.
        # `headers.source` marks a version whose bytes were changed on the way from another region.
        is_local = entry.origin_region == settings.RS3GW_REGION and not entry.headers.source
        if bucket is None or is_original or not is_local:
            continue
        if entry.etag in suspect_etags:
            copies.append(StoredCopy(bucket, entry, _originals_of(entry)))
        elif not entry.headers.encryption:
            copies.append(StoredCopy(bucket, entry, []))
    return copies


def _originals_of(entry: Entry) -> list[tuple[str, ListedVersion]]:
    """Return the originals that can repair an entry, each with the name of its bucket in MinIO.

    These are the suspect versions with the entry's entity tag and size, at most `ORIGINALS_MAX`.
    """
    records = _suspects.filter(etag=entry.etag, size_bytes=entry.size_bytes)
    # `_repair` adds records of clients' copies, which may be in buckets that MinIO never had.
    # `TakenBucket` lists the buckets that came from MinIO.
    of_minio = records.filter(bucket__in=TakenBucket.objects.values("name")).order_by("pk")
    return [(record.bucket, _as_listed(record)) for record in of_minio[:ORIGINALS_MAX]]


def _as_listed(record: TakenVersion) -> ListedVersion:
    """Return the description by which a recorded version is found on MinIO's drives."""
    return ListedVersion(
        key=record.key, tag=record.etag, size_bytes=record.size_bytes, version_id=record.version_id
    )


def _repair(copy: StoredCopy, threads: JobThreads) -> None:
    """Repair a client's copy or mark it as wrong, and store the result as a `TakenVersion`.

    `check_and_repair` sets and clears the mark `WRONG_BYTES`, and returns one of four states:

    - `REPAIRED`: The copy has got the verified bytes of an original, and is served.
    - `WRONG`: The copy is wrong and could not be repaired. It has the mark, and is not served.
    - `VERIFIED`: The bytes were right already. The copy is served.
    - `UNVERIFIED`: Nothing proves the bytes right or wrong. The copy is served too.

    In the last two states no record is stored, unless the copy had the mark before. A marked copy
    that cannot be read at all keeps its mark, and stays `WRONG`.
    """
    repair = partial(stored_copies.check_and_repair, transfer=threads.transfer)
    [state] = threads.parallel.run(repair, [copy])
    was_wrong = WRONG_BYTES in copy.entry.headers.imported
    if was_wrong and state is not TakenState.WRONG:
        # The copy was not served before and is served now, which counts as a repair.
        state = TakenState.REPAIRED
    if state in (TakenState.REPAIRED, TakenState.WRONG):
        record = taken_versions.new_record(
            copy.bucket.name, copy_audit.as_listed(copy.entry), state
        )
        taken_versions.save([record])
        # Marking a copy as wrong gives the copy a new row, which the search finds again. The copy
        # must not be counted a second time.
        is_counted_already = was_wrong and state is TakenState.WRONG
        threads.count_checked([] if is_counted_already else [record])
