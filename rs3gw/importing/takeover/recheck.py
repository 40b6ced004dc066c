"""Runs the *check*: the job that verifies and repairs the objects taken over from MinIO's drives.

In a takeover, a node imports the object versions from the drives of a stopped MinIO. An import
verifies each *copy* (the version as it is stored here), and saves the outcome as a *record*
(`TakenVersion`). Release 0.5.0 did neither. The check makes up for that, in three steps:

1. It *walks* the keys of each imported bucket. It compares the copies with MinIO's checksums, and
   fetches wrong or missing versions again. The *catalog*, a list of all versions on the drives,
   says what should exist. The bucket's `TakenBucket` row goes from `UNCHECKED` to `WALKED`.
2. It searches all buckets for wrong objects that S3 clients have copied further (`client_copies`).
3. It sends the repaired versions again to the other *regions* (clusters) to which this one
   replicates, if they may have refused them while they ran 0.5.0 (`older_regions`). All walked
   buckets then become `CHECKED`.

`CHECKED` does not mean that all is well. A version that could not be repaired or verified keeps a
record that says so, and the job's result names such versions.

The node calls `adopt_unrecorded_imports` and `start_if_needed` when it starts. A worker then calls
`work` for one time slice (`Turn`) after another. The check is a `HealingJob` of the kind `RECHECK`,
whereas a `CopyJob` is the import of one bucket.

The check belongs to this node and not to the region, because no other node can read the drives.
Once the node is in a cluster, no import from the drives can run. The check then also fetches the
versions that become readable when a missing drive returns.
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
from rs3gw.importing.takeover import client_copies, older_regions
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
    """Mark the buckets of imports that have left no records as unchecked; return those imports.

    Each such bucket gets a `TakenBucket` row with the outcome of its import (`EarlierImport`). The
    check needs that outcome to tell a version that the import has missed from one that a client has
    deleted. Call this before an import restarts, because a restart overwrites the job's outcome.
    """
    recorded_buckets = set(TakenBucket.objects.values_list("name", flat=True))
    adopted = [
        job
        for job in takeover_status.jobs()
        if job.bucket not in recorded_buckets and _is_ours(job)
    ]
    # A catalog in the present format was made by a release that keeps records. If an import has no
    # records all the same, the node has lost them.
    has_lost_records = bool(adopted) and _has_current_catalog()
    for job in adopted:
        # The job's `sample` names some keys that had a problem, and `left` counts the failures.
        failed = [
            problem["key"] for problem in job.sample if problem["cause"] in (NOT_READ, NOT_STORED)
        ]
        earlier = EarlierImport(
            is_finished=job.state == JobState.DONE,
            was_cancelled=job.state == JobState.CANCELLED,
            # When the drives were listed, and up to which date the import skipped versions.
            scanned_ms=job.options.get("scanned_ms", 0),
            since_ms=job.options.get("since_ms", 0),
            failed_count=job.left,
            failed_keys=failed,
            # The index is this node's database of objects. If the records were lost, copied
            # versions may have been lost from the index too.
            is_index_the_same=not has_lost_records,
        )
        row = TakenBucket(job.bucket, CheckStage.UNCHECKED, earlier_import=asdict(earlier))
        # `commit.run` calls a function in a database transaction.
        commit.run(row.save)
    return adopted


def _has_current_catalog() -> bool:
    """Return whether the catalog exists, is intact, and has the format of this release."""
    state = minio_catalog.state()
    return state is not None and state.format == minio_catalog.FORMAT


def _has_minio_files(drives: Iterable[str]) -> bool:
    """Return whether one of these drives answers, and still has MinIO's files."""
    last_use_by_drive = traces.read(drives)
    return bool(last_use_by_drive)


def _is_ours(job: CopyJob) -> bool:
    """Return whether this node must check the objects that an import took from MinIO's drives.

    This is asked for imports of which this node has no records. The check falls to the node that
    has the drives. A node without the drives takes it on only if no other node of the cluster can
    have run the import, which means that the importing node is this one or is gone. That node can
    compare the copies only with their entity tags, and cannot fetch anything again.
    """
    if job.options.get("verifies_all"):
        # The import has verified its copies and kept records, which this node does not have. The
        # copies need no second check. But MinIO's files cannot be removed without the records, so
        # the check must make them anew if this node still has those files.
        return _has_minio_files(settings.RS3GW_MINIO_DRIVES)
    others = {node.node_id for node in cluster_selectors.registered_peers()}
    # `job.node` is the node that has run the import. If it is "", any node may have.
    may_be_of_other_node = bool(others) and (job.node == "" or job.node in others)
    has_drives = bool(settings.RS3GW_MINIO_DRIVES)
    return has_drives or not may_be_of_other_node


def check_again(buckets: Collection[str] | None = None) -> None:
    """Mark the named buckets, or all buckets, as unchecked, so that the check repeats them.

    The check skips a version whose record says that it is verified or repaired, or that a client
    has deleted or overwritten it.
    """
    all_rows = TakenBucket.objects.all()
    chosen_rows = all_rows if buckets is None else all_rows.filter(name__in=buckets)

    def mark() -> None:
        # A client's wrong copy may be in any bucket, so the search for copies is repeated too.
        # The buckets that were not chosen go back only to `WALKED`, and are not walked again.
        all_rows.filter(stage=CheckStage.CHECKED).update(stage=CheckStage.WALKED)
        chosen_rows.update(stage=CheckStage.UNCHECKED, cursor_key="")
        # A worker can save a job only while it holds the job's lease. Clearing the lease keeps a
        # running turn from overwriting the reset cursor with its old one.
        open_jobs = HealingJob.objects.filter(kind=JobKind.RECHECK, state__in=OPEN_STATES)
        open_jobs.update(cursor="", lease_token="", lease_until=None)
        older_regions.postpone_sending(open_jobs)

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
    """Return the open check job, starting it if needed; None if all buckets are checked."""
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
    """Continue to check the copies of MinIO's objects until the job's turn ends."""
    try:
        _check(turn)
    except WritesHeld:
        # After a fail-over, another region takes the bucket's writes, and this region takes none
        # (not even repairs) until the fail-back.
        turn.set_error("A repair waits for a fail-back, because another site takes the writes now.")


def _check(turn: Turn[HealingJob]) -> None:
    """Run one turn of the check, which continues the three steps in the module's docstring."""
    has_current_catalog = _has_current_catalog()
    # Without MinIO's files the check still runs, but can only verify and mark what is stored here.
    has_files = _has_minio_files(open_drives.answering())
    if has_files and not has_current_catalog:
        turn.set_error(_NO_CATALOG)
        return
    turn.set_error("")

    # First, walk the keys of each unchecked bucket.
    threads = JobThreads(turn)
    jobs = {job.bucket: job for job in takeover_status.jobs()}
    unchecked = TakenBucket.objects.filter(stage=CheckStage.UNCHECKED, name__in=jobs)
    if unchecked.exists():
        # Note in the job whether another region may refuse the coming repairs, for the last step.
        older_regions.note_before_repairs(turn.job)
    for taken in unchecked.order_by("name"):
        job = jobs[taken.name]
        # An import that is still copying checks the existing copies itself as it comes to them.
        if not takeover_status.is_copying(job):
            # If MinIO's files are there, the catalog is usable too, as was tested above.
            _BucketWalk(turn, threads, taken, job, has_catalog=has_files).run()
    _announce_checked(jobs.values())
    # This queries the database again, and so finds only a bucket that is still unchecked. The job
    # then stays open, and a later turn goes on from that bucket's cursor.
    if waiting := unchecked.first():
        # If the turn still has time, the usual reason is that the bucket's import is still copying.
        if turn.should_continue():
            turn.set_error(f"The check waits for the import of {waiting.name}.")
        return

    # Then search for clients' copies, unless an earlier turn has got past that search. Last, send
    # the repaired versions to the older regions again. `check_all` and `send_again` return False
    # if they need another turn.
    is_searched = older_regions.is_sending_again(turn.job) or client_copies.check_all(
        turn, threads, has_files=has_files
    )
    if is_searched and older_regions.send_again(turn):
        walked = TakenBucket.objects.filter(stage=CheckStage.WALKED)
        commit.run(partial(walked.update, stage=CheckStage.CHECKED))
        turn.finish(_result())


def _announce_checked(jobs: Iterable[CopyJob]) -> None:
    """Set the option `is_checked` on the import jobs of the buckets that have been walked.

    The other nodes see that option, and then count their backups of the bucket as complete. A
    cancelled import lacks objects in any case, so it gets the option only when it is started again.
    """
    walked = TakenBucket.objects.exclude(stage=CheckStage.UNCHECKED)
    walked_names = set(walked.values_list("name", flat=True))
    for job in jobs:
        lacks_option = job.bucket in walked_names and not job.options.get("is_checked")
        if lacks_option and job.state != JobState.CANCELLED:
            controls.note_in_options(job, is_checked=True)


def _result() -> str:
    """Describe the versions that the check could not repair or verify; "" if there are none."""
    states = TakenState.WRONG, TakenState.MISSING, TakenState.UNEXPLAINED, TakenState.UNVERIFIED
    sentences = []
    for state in states:
        # `versions` has their number, and prints as the names of the first few.
        versions = taken_versions.named(state)
        if versions.count:
            # A label continues the sentence, as "could not be copied" does.
            sentences.append(f"These {state.label}: {versions}.")
    return " ".join(sentences)


class _BucketWalk:
    """Checks one bucket in key order, covering the keys in the catalog and those stored here.

    Args:
        threads: Runs the reads and transfers in parallel, and counts the job's progress.
        taken: The bucket's row. Its `cursor_key` is the last key that has been checked.
        job: The bucket's import.
        has_catalog: False if MinIO's files are gone or unreadable. Only the keys that are stored
            here are checked then.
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
        self._turn, self._threads, self._taken = turn, threads, taken
        # This is None if the bucket was deleted after the import.
        self._bucket = takeover_status.bucket_of(job)
        self._has_catalog = has_catalog
        self._source = DriveSource(taken.name)

    def run(self) -> None:
        """Check batches of keys from the bucket's cursor on, until the bucket or the turn ends."""
        taken, threads = self._taken, self._threads
        audit = CopyAudit(taken.name, self._bucket, threads.transfer, threads.parallel)
        while taken.stage == CheckStage.UNCHECKED and self._turn.should_continue():
            # This matches the bucket's row only as long as nobody else has changed its cursor.
            unchanged_row = TakenBucket.objects.filter(pk=taken.pk, cursor_key=taken.cursor_key)
            if keys := self._next_keys():
                # Limit the bytes that may be fetched to the room that imports may still use.
                threads.transfer.room_bytes = room_for_objects()
                fetched = self._fetch_missing(self._bucket, keys) if self._bucket else set()
                # The audit verifies and repairs the copies, and stores a record of each version.
                records = audit.check(keys, fetched)
                self._turn.job.done_bodies += len(keys)
                threads.count_checked(records)
                taken.cursor_key = max(keys)
            else:
                # All keys are checked. Drop the `MISSING` records of versions that the catalog no
                # longer lists, because there is nothing to copy for them.
                if self._has_catalog:
                    taken_versions.forget_unlisted(taken.name)
                taken.stage = CheckStage.WALKED
            save = partial(unchanged_row.update, stage=taken.stage, cursor_key=taken.cursor_key)
            saved_rows = commit.run(save)
            if not saved_rows:
                # `check_again` has reset the bucket's cursor in the meantime.
                return

    def _next_keys(self) -> Keys:
        """Return the next batch of keys after the cursor, from the catalog and the database."""
        name, after = self._taken.name, self._taken.cursor_key
        listed = []
        if self._has_catalog:
            listed = minio_catalog.keys_from(
                name, minio_catalog.position_after(after), KEYS_PER_STEP
            )
        # `listed` has one list of versions for each key.
        in_catalog = {versions[0].key: versions for versions in listed}
        rows = ObjectVersion.objects.filter(bucket=self._bucket, key__gt=after).order_by("key")
        in_index = rows.values_list("key", flat=True).distinct()[:KEYS_PER_STEP]
        next_keys = sorted({*in_catalog, *in_index})[:KEYS_PER_STEP]
        return {key: in_catalog.get(key, []) for key in next_keys}

    def _fetch_missing(self, bucket: Bucket, keys: Keys) -> set[ListedVersion]:
        """Copy the versions of these keys that the import has missed, and return those copied."""
        stored_by_key = copy_audit.versions_here(bucket, list(keys))
        # One list of versions for each key that MinIO has, and whose name is valid here.
        listed = [
            list(versions) for key, versions in keys.items() if not key_problem(key) and versions
        ]
        # Keep the keys that lack a version here. `without_deleted` first removes the versions that
        # a client may have deleted here, because those must not come back.
        lacking = [
            versions
            for versions in self._source.without_deleted(listed)
            if any(is_missing(version, stored_by_key[version.key]) for version in versions)
        ]

        def fetch(versions: Sequence[ListedVersion]) -> Sequence[ListedVersion]:
            """Copy what is missing of one key's versions, and return the copied versions."""
            key, transfer = versions[0].key, self._threads.transfer
            # `history.sync` copies those of `versions` that the key lacks here. With
            # `Deletes.KEEP`, it does not delete the key's other versions.
            history = KeyHistory(self._source, bucket, key, transfer, Deletes.KEEP)
            # If a version cannot be read or stored, the audit that follows records it as missing.
            with suppress(EventRefused, NoRoomForImport):
                history.sync(versions)
            return history.fetched

        fetched_per_key = self._threads.parallel.run(fetch, lacking)
        return {version for versions in fetched_per_key for version in versions}
