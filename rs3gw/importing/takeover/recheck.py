"""Runs the *check*: the job that verifies and repairs the objects imported from MinIO's drives.

A node can take over the drives of a stopped MinIO, and import each bucket with a `CopyJob`. Release
0.5.0 did not verify what it imported, so an object version may be wrong or missing here. The check
makes up for that. It is a `HealingJob` of the kind `RECHECK`, on the node that has the drives.

When the node starts, `adopt_unrecorded_imports` finds the buckets to check, and `start_if_needed`
creates the job. A worker then calls `work` for one time slice (`Turn`) after another, until three
steps are done:

1. Walk the keys of each bucket, verify their versions, and fetch wrong or missing versions again.
   The *catalog*, a list of all versions on MinIO's drives, says what should exist. The outcome for
   each version is saved as a *record* (`TakenVersion`), such as `VERIFIED` or `MISSING`.
2. Search all buckets for copies that clients have made of wrong objects with S3's CopyObject.
3. Replicate the repaired versions again if release 0.6.0 has noted in the job that another region
   may have refused them.

Each imported bucket has a `TakenBucket` row, whose `stage` shows how far the check has come:

    UNCHECKED --(step 1)--> WALKED --(steps 2 and 3)--> CHECKED

`check_again` sets buckets back to `UNCHECKED`, for example when a missing drive has returned.
A `CHECKED` bucket may still have versions that could not be repaired or verified.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial

from django.conf import settings

from cluster import selectors as cluster_selectors
from replication.jobs import controls
from replication.jobs.turns import Turn
from replication.log.errors import EventRefused, WritesHeld
from replication.models import (
    OPEN_STATES,
    CheckStage,
    CopyJob,
    HealingJob,
    JobKind,
    JobState,
    TakenBucket,
    TakenState,
    TakenVersion,
)
from rs3gw.importing.buckets.import_runs import NOT_READ, NOT_STORED, room_for_objects
from rs3gw.importing.core.import_plan import Deletes, ListedVersion, key_problem
from rs3gw.importing.core.version_comparison import is_missing
from rs3gw.importing.drives import (
    copy_audit,
    minio_catalog,
    open_drives,
    taken_versions,
    takeover_status,
    traces,
)
from rs3gw.importing.drives.copy_audit import CopyAudit
from rs3gw.importing.drives.core.earlier_imports import EarlierImport
from rs3gw.importing.drives.drive_source import DriveSource
from rs3gw.importing.objects.exact_versions import KeyHistory
from rs3gw.importing.objects.fetched_objects import NoRoomForImport
from rs3gw.importing.takeover import client_copies, refused_corrections
from rs3gw.importing.takeover.job_threads import KEYS_PER_STEP, JobThreads
from rs3gw.storage import commit
from rs3gw.storage.models import Bucket, ObjectVersion

# Why the job runs, as the list of jobs shows it.
REASON = "the objects were not verified when they were taken over"
# The job's error if MinIO's files are there, but the catalog cannot be used.
_NO_CATALOG = "MinIO's drives cannot be listed. Restart the node: its log says why."
# Maps each key to its versions in the catalog. A key that exists only in this region has none.
Keys = Mapping[str, Sequence[ListedVersion]]


def adopt_unrecorded_imports() -> list[CopyJob]:
    """Find the imports that have no `TakenBucket` row, and mark their buckets as unchecked.

    An import has no row here if release 0.5.0 ran it and wrote none, if this node has lost its rows
    since, or if another node ran it. `_must_check_here` chooses the imports that this node marks.

    The new row keeps the outcome of the import (`EarlierImport`). The check needs that outcome to
    tell a version that the import has missed from a version that a client has deleted. Call this
    function before an import restarts, because a restart overwrites the job's outcome.

    Returns:
        The import jobs whose buckets were marked.
    """
    buckets_with_row = set(TakenBucket.objects.values_list("name", flat=True))
    unrecorded_imports = [
        job
        for job in takeover_status.jobs()
        if job.bucket not in buckets_with_row and _must_check_here(job)
    ]
    # A catalog in the current format proves the second case, because every release that writes
    # this format also writes the rows.
    has_lost_rows = bool(unrecorded_imports) and _has_current_catalog()
    for job in unrecorded_imports:
        # The job's `sample` names some keys that had a problem, and `left` counts the failures.
        failed_keys = [
            problem["key"] for problem in job.sample if problem["cause"] in (NOT_READ, NOT_STORED)
        ]
        import_outcome = EarlierImport(
            is_finished=job.state == JobState.DONE,
            was_cancelled=job.state == JobState.CANCELLED,
            # When the import listed the drives.
            scanned_ms=job.options.get("scanned_ms", 0),
            # The import left the versions modified up to this time to a previous import.
            since_ms=job.options.get("since_ms", 0),
            failed_count=job.left,
            failed_keys=failed_keys,
            # Lost rows suggest that the database (the "index") may have lost versions too.
            is_index_the_same=not has_lost_rows,
        )
        row = TakenBucket(job.bucket, CheckStage.UNCHECKED, earlier_import=asdict(import_outcome))
        # `commit.run` calls a function in a database transaction.
        commit.run(row.save)
    return unrecorded_imports


def _has_current_catalog() -> bool:
    """Return whether the catalog exists, is intact, and has the format of this release."""
    state = minio_catalog.state()
    return state is not None and state.format == minio_catalog.FORMAT


def _has_minio_files(drives: Iterable[str]) -> bool:
    """Return whether any of `drives` responds and still has MinIO's files."""
    last_use_by_drive = traces.read(drives)
    return bool(last_use_by_drive)


def _must_check_here(job: CopyJob) -> bool:
    """Return whether this node must check an import for which it has no `TakenBucket` row.

    - An import of 0.5.0 is checked by the node that has MinIO's drives. A node without the drives
      checks it too, unless a peer may have run the import. Such a node can only compare the objects
      with their ETags, and cannot repair them.
    - An import that verified each version as it copied (`verifies_all`) needs no second check.
      But the removal of MinIO's files needs the import's records, so the check rebuilds them if
      this node still has such files.
    """
    if job.options.get("verifies_all"):
        return _has_minio_files(settings.RS3GW_MINIO_DRIVES)
    peer_ids = {node.node_id for node in cluster_selectors.registered_peers()}
    # `job.node` is the ID of the node that ran the import. With "", any node may have run it.
    may_have_run_on_peer = bool(peer_ids) and (job.node == "" or job.node in peer_ids)
    has_drives = bool(settings.RS3GW_MINIO_DRIVES)
    return has_drives or not may_have_run_on_peer


def check_again(buckets: Collection[str] | None = None) -> None:
    """Mark the named buckets, or all buckets, as unchecked, so that the check repeats them.

    The check skips the versions that it has verified or repaired, or that a client has replaced.
    """
    all_rows = TakenBucket.objects.all()
    chosen_rows = all_rows if buckets is None else all_rows.filter(name__in=buckets)

    def mark() -> None:
        # A client's wrong copy may be in any bucket, so the search for copies is repeated too.
        # The buckets that were not chosen go back only to `WALKED`, and so skip step 1.
        all_rows.filter(stage=CheckStage.CHECKED).update(stage=CheckStage.WALKED)
        chosen_rows.update(stage=CheckStage.UNCHECKED, cursor_key="")
        # A bucket's `cursor_key` is the position in step 1, and the job's `cursor` is the position
        # in step 2 or 3. Clearing the job's lease keeps a running turn from saving its old cursor.
        open_jobs = HealingJob.objects.filter(kind=JobKind.RECHECK, state__in=OPEN_STATES)
        open_jobs.update(cursor="", lease_token="", lease_until=None)
        # Stop step 3 of any job that has reached it, so that the job repeats step 2 first.
        refused_corrections.postpone_sending(open_jobs)

    commit.run(mark)


def decide_unexplained(*, should_fetch: bool) -> None:
    """Record an admin's decision on all versions in the state `UNEXPLAINED`.

    Such a version is on MinIO's drives but not here, and the check could not find out why.

    With `should_fetch`, the versions count as missed by the import, and the next check copies them.
    Otherwise they count as deleted or overwritten by clients, which is the state `REPLACED`.
    """
    state = TakenState.MISSING if should_fetch else TakenState.REPLACED
    rows = TakenVersion.objects.filter(state=TakenState.UNEXPLAINED)
    # Updated rows no longer match `rows`, so each round gets the next batch.
    while batch := list(rows.values_list("pk", flat=True)[: taken_versions.ROWS_PER_COMMIT]):
        commit.run(partial(TakenVersion.objects.filter(pk__in=batch).update, state=state))


def start_if_needed(author: str = "") -> HealingJob | None:
    """Return the unfinished check job, or else start a job; None if all buckets are checked."""
    if open_check := takeover_status.open_job(JobKind.RECHECK):
        return open_check
    unchecked_names = takeover_status.unchecked_buckets()
    if not unchecked_names:
        return None
    imports = [job for job in takeover_status.jobs() if job.bucket in unchecked_names]
    # A `HealingJob` calls its counters `..._bodies`, but the check counts objects in them.
    fields = {
        "total_bodies": sum(job.total_objects for job in imports),
        "total_bytes": sum(job.total_bytes for job in imports),
    }
    return controls.start_local(JobKind.RECHECK, REASON, author=author, fields=fields)


def work(turn: Turn[HealingJob]) -> None:
    """Continue to check the objects imported from MinIO's drives until the job's turn ends."""
    try:
        _run_steps(turn)
    except WritesHeld:
        # After a fail-over, another region takes the bucket's writes, and this region takes none
        # (not even repairs) until the fail-back.
        turn.set_error("A repair waits for a fail-back, because another site takes the writes now.")


def _run_steps(turn: Turn[HealingJob]) -> None:
    """Walk the buckets, search for clients' copies, and resend repairs, until the turn ends."""
    has_current_catalog = _has_current_catalog()
    has_files = _has_minio_files(open_drives.answering())
    # MinIO's files can be used only with the catalog. Without the files, the check needs no
    # catalog, and only verifies and marks what is stored here.
    if has_files and not has_current_catalog:
        turn.set_error(_NO_CATALOG)
        return
    turn.set_error("")

    # Step 1: walk the keys of each unchecked bucket.
    threads = JobThreads(turn)
    import_by_bucket = {import_job.bucket: import_job for import_job in takeover_status.jobs()}
    unchecked_buckets_query = TakenBucket.objects.filter(
        stage=CheckStage.UNCHECKED, name__in=import_by_bucket
    )
    for bucket_row in unchecked_buckets_query.order_by("name"):
        import_job = import_by_bucket[bucket_row.name]
        # An import that is still copying verifies the existing versions itself as it reaches them.
        if not takeover_status.is_copying(import_job):
            # The test at the top has made sure that MinIO's files come with a catalog.
            _BucketWalk(turn, threads, bucket_row, import_job, has_catalog=has_files).run()
    _mark_imports_as_checked(import_by_bucket.values())
    # `first` queries the database again, and so finds only a bucket that step 1 has not finished.
    # A later turn continues with that bucket.
    if unfinished_bucket := unchecked_buckets_query.first():
        # If the turn still has time, the usual reason is that the bucket's import is still copying.
        if turn.should_continue():
            turn.set_error(f"The check waits for the import of {unfinished_bucket.name}.")
        return

    # Step 2: search for clients' copies, unless a previous turn has already begun step 3.
    # `check_all` does the search, and returns False if it needs another turn.
    is_search_done = refused_corrections.is_sending_again(turn.job) or client_copies.check_all(
        turn, threads, has_files=has_files
    )
    # Step 3: resend the repaired versions. `send_again` too returns False if it needs another turn.
    if is_search_done and refused_corrections.send_again(turn):
        walked = TakenBucket.objects.filter(stage=CheckStage.WALKED)
        commit.run(partial(walked.update, stage=CheckStage.CHECKED))
        turn.finish(_describe_problems())


def _mark_imports_as_checked(jobs: Iterable[CopyJob]) -> None:
    """Set the option `is_checked` on the import jobs of the buckets that have been walked.

    Other nodes cannot see this node's `TakenBucket` rows, but do see the import jobs. Until the
    option is set, they assume that the bucket may lack objects. A cancelled import lacks objects in
    any case, so it gets the option only after it is started again.
    """
    walked = TakenBucket.objects.exclude(stage=CheckStage.UNCHECKED)
    walked_names = set(walked.values_list("name", flat=True))
    for job in jobs:
        lacks_option = job.bucket in walked_names and not job.options.get("is_checked")
        if lacks_option and job.state != JobState.CANCELLED:
            controls.note_in_options(job, is_checked=True)


def _describe_problems() -> str:
    """Describe the versions that the check could not repair or verify; "" if there are none.

    The states of such versions are:

    - `WRONG`, `MISSING`: the version has wrong bytes or is absent, and could not be fetched again.
    - `UNEXPLAINED`: the version is absent, and it is unknown whether a client has deleted it.
    - `UNVERIFIED`: the version is here, but MinIO recorded nothing that can verify it.
    """
    states = TakenState.WRONG, TakenState.MISSING, TakenState.UNEXPLAINED, TakenState.UNVERIFIED
    sentences = []
    for state in states:
        # `versions.count` is the number of versions, and `str(versions)` names the first few.
        versions = taken_versions.named(state)
        if versions.count:
            # For example, `MISSING` gives "These could not be copied: ...".
            sentences.append(f"These {state.label}: {versions}.")
    return " ".join(sentences)


class _BucketWalk:
    """Checks one bucket in key order, covering the keys in the catalog and those stored here.

    Args:
        threads: Runs the reads of MinIO's drives in parallel, and counts the job's progress. All
            bytes are read through `threads.transfer`, which can limit and abort the reads.
        taken: The bucket's row. Its `cursor_key` is the last key that has been checked.
        job: The job that imported the bucket.
        has_catalog: False if MinIO's files are gone or unreadable. Only the keys that are
            stored here are checked then.
    """

    def __init__(
        self,
        turn: Turn[HealingJob],
        threads: JobThreads,
        taken: TakenBucket,
        job: CopyJob,
        *,
        has_catalog: bool,
    ) -> None:
        self._turn, self._threads, self._bucket_row = turn, threads, taken
        # This is None if the bucket was deleted after the import.
        self._bucket = takeover_status.bucket_of(job)
        self._has_catalog = has_catalog
        self._source = DriveSource(taken.name)

    def run(self) -> None:
        """Check batches of keys from the bucket's cursor on, until the bucket or the turn ends.

        The cursor is saved after each batch. When no keys are left, the bucket becomes `WALKED`.
        """
        bucket_row, threads = self._bucket_row, self._threads
        audit = CopyAudit(bucket_row.name, self._bucket, threads.transfer, threads.parallel)
        while bucket_row.stage == CheckStage.UNCHECKED and self._turn.should_continue():
            # This filter makes the save below a compare-and-set on the cursor.
            row_if_cursor_unchanged = TakenBucket.objects.filter(
                pk=bucket_row.pk, cursor_key=bucket_row.cursor_key
            )
            if keys := self._next_batch_of_keys():
                # Fetches must leave the free space that is reserved for clients' writes.
                threads.transfer.room_bytes = room_for_objects()
                fetched = (
                    self._fetch_missing_versions(self._bucket, keys) if self._bucket else set()
                )
                # The audit verifies and repairs the stored versions, and saves their records.
                records = audit.check(keys, fetched)
                self._turn.job.done_bodies += len(keys)
                threads.count_checked(records)
                bucket_row.cursor_key = max(keys)
            else:
                # All keys are checked. Drop the `MISSING` records of versions that the catalog no
                # longer lists, because there is nothing to copy for them.
                if self._has_catalog:
                    taken_versions.forget_unlisted(bucket_row.name)
                bucket_row.stage = CheckStage.WALKED
            save = partial(
                row_if_cursor_unchanged.update,
                stage=bucket_row.stage,
                cursor_key=bucket_row.cursor_key,
            )
            updated_row_count = commit.run(save)
            if not updated_row_count:
                # `check_again` has reset the bucket's cursor in the meantime.
                return

    def _next_batch_of_keys(self) -> Keys:
        """Return the next batch of keys after the cursor, from the catalog and the database."""
        bucket_name, cursor_key = self._bucket_row.name, self._bucket_row.cursor_key
        version_lists = []
        if self._has_catalog:
            version_lists = minio_catalog.keys_from(
                bucket_name, minio_catalog.position_after(cursor_key), KEYS_PER_STEP
            )
        in_catalog = {versions[0].key: versions for versions in version_lists}
        # If the bucket was deleted (`_bucket` is None), no rows match.
        rows = ObjectVersion.objects.filter(bucket=self._bucket, key__gt=cursor_key).order_by("key")
        in_database = rows.values_list("key", flat=True).distinct()[:KEYS_PER_STEP]
        next_keys = sorted({*in_catalog, *in_database})[:KEYS_PER_STEP]
        return {key: in_catalog.get(key, []) for key in next_keys}

    def _fetch_missing_versions(self, bucket: Bucket, keys: Keys) -> set[ListedVersion]:
        """Fetch the versions of `keys` that the import has missed; return the fetched versions."""
        stored_versions_by_key = copy_audit.versions_here(bucket, list(keys))
        # One list of versions for each key that MinIO has, and whose name is valid here.
        version_lists = [
            list(versions) for key, versions in keys.items() if not key_problem(key) and versions
        ]
        # Keep the keys that lack a version here. `without_deleted` first removes the versions that
        # a client may have deleted here, because those must not come back.
        incomplete_version_lists = [
            versions
            for versions in self._source.without_deleted(version_lists)
            if any(is_missing(version, stored_versions_by_key[version.key]) for version in versions)
        ]

        def fetch(versions: Sequence[ListedVersion]) -> Sequence[ListedVersion]:
            """Fetch the missing versions of one key, and return the fetched versions."""
            key, transfer = versions[0].key, self._threads.transfer
            # `history.sync` copies those of `versions` that the key lacks here. With
            # `Deletes.KEEP`, it does not delete the key's other versions.
            history = KeyHistory(self._source, bucket, key, transfer, Deletes.KEEP)
            # If a version cannot be read or stored, the audit that follows records it as missing.
            with suppress(EventRefused, NoRoomForImport):
                history.sync(versions)
            return history.fetched

        fetched_per_key = self._threads.parallel.run(fetch, incomplete_version_lists)
        return {version for versions in fetched_per_key for version in versions}
