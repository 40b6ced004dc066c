"""Reports the progress of the takeover of MinIO's drives, and whether its files may be removed.

In a takeover, a node starts on the drives of a stopped MinIO, and moves the objects into rs3gw
("here" in the messages). The steps are:

1. A scan lists all object versions on the drives in the *catalog* (`minio_catalog`).
2. One *import* job (a `CopyJob`) for each bucket copies and verifies the objects. Its phases are
   `COUNT`, `COPY`, `READY` (it waits for an operator), `LAST` (a final pass) and `PROTECT` (it
   waits until the copies have their redundancy). The outcome for each version is a `TakenState`.
3. The *check* job verifies the copies that were made without verification, as by rs3gw 0.5.0.
4. The operator lets the *removal* job delete MinIO's files.

`current` sums all this up in one headline and one piece of advice, for the web admin, the REST API
and the commands. Other modules of the takeover also use the queries, such as `jobs`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from django.conf import settings

from replication.core.job_state import percent_done
from replication.log import job_owners
from replication.models import (
    OPEN_STATES,
    CheckStage,
    CopyJob,
    CopyKind,
    HealingJob,
    JobKind,
    JobState,
    TakenBucket,
    TakenState,
)
from replication.repair.protection import protection_status, region_answers
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.importing.core.import_plan import Phase
from rs3gw.importing.drives import minio_catalog, open_drives, taken_versions, traces
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket, ObjectVersion

# How long `_traces` caches its result, so that not every request reads MinIO's drives.
FRESH_SECONDS = 3.0
# How many buckets a headline names.
BUCKETS_NAMED = 5
# The operator is told about every outcome of copying a version, except that the copy is verified or
# that a client has replaced the version. The reported outcomes are:
# - MISSING: The version could not be copied.
# - WRONG: The copy has wrong bytes, and is not served.
# - UNEXPLAINED: The version is not here, and it is unknown whether a client has deleted it.
# - REPAIRED: The copy was wrong or missing, and was fetched again.
# - UNVERIFIED: The version is here, but MinIO has recorded nothing that could verify its bytes.
_REPORTED_OUTCOMES = [
    state for state in TakenState if state not in (TakenState.VERIFIED, TakenState.REPLACED)
]


class Stage(StrEnum):
    """The stage of a takeover, or the problem that most needs the operator's attention."""

    # MinIO has used the drives since they were scanned.
    MINIO_HAS_RUN = "minio_has_run"
    # Some copies have not been compared with MinIO's checksums yet.
    CHECKING = "checking"
    # Some copies have wrong bytes, and could not be repaired.
    WRONG = "wrong"
    # Some objects are not copied or may be missing, and the operator must act.
    INCOMPLETE = "incomplete"
    # The objects are being copied, or are waiting for their redundancy.
    COPYING = "copying"
    # All objects are here, and MinIO's files may be removed.
    DONE = "done"
    # MinIO's files of the verified objects are removed.
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class Takeover:
    """The state of a takeover, with a headline and advice for the operator.

    Attributes:
        may_remove: Whether the removal may run now. It deletes MinIO's files only for "settled"
            versions: those whose copy is verified or repaired, or that a client has replaced.
    """

    stage: Stage
    headline: str
    advice: str
    may_remove: bool = False


def jobs() -> list[CopyJob]:
    """Return all import jobs from MinIO's drives, open (unfinished) or ended, sorted by bucket."""
    # An import over S3 names its source in `region`, and an import from drives leaves that empty.
    imports = CopyJob.objects.filter(kind=CopyKind.IMPORT, region="").order_by("bucket")
    return [job for job in imports if job.options.get("is_from_drives")]


def bucket_of(job: CopyJob) -> Bucket | None:
    """Return the bucket that an import has filled, or None if that bucket was deleted.

    A new bucket with the same name does not count, and neither does one with another owner.
    """
    bucket = selectors.find_bucket(job.bucket)
    if bucket is None or job_owners.has_bucket_owner_changed(job):
        return None
    if job.is_open or job.finished_at is None or bucket.created_at <= job.finished_at:
        return bucket
    # The bucket seems to be newer than the import, but a clock may have been set back. It is still
    # the import's bucket if it has an imported version. Such a version has its id at the source in
    # `headers["imported"]["version"]`.
    imported = ObjectVersion.objects.filter(bucket=bucket, headers__imported__has_key="version")
    return bucket if imported.exists() else None


def is_copying(job: CopyJob) -> bool:
    """Return whether an import is open and not just waiting for an operator or for protection."""
    return job.is_open and job.phase not in (Phase.READY, Phase.PROTECT)


def buckets_without_import(state: minio_catalog.State) -> list[str]:
    """Return the scanned buckets that have no import job, whether from drives or over S3."""
    imported = set(CopyJob.objects.filter(kind=CopyKind.IMPORT).values_list("bucket", flat=True))
    return [name for name in state.buckets if name not in imported]


def unchecked_buckets() -> list[str]:
    """Return the buckets whose imported objects the check on this node has yet to verify."""
    stages = dict(TakenBucket.objects.values_list("name", "stage"))
    # A `TakenBucket` row records how far the check of a bucket has come. A bucket without such a
    # row counts as unchecked only on the node that has the drives.
    default = CheckStage.UNCHECKED if settings.RS3GW_MINIO_DRIVES else CheckStage.CHECKED
    return [job.bucket for job in jobs() if stages.get(job.bucket, default) != CheckStage.CHECKED]


def open_job(kind: JobKind) -> HealingJob | None:
    """Return this node's unfinished job of a kind, or None.

    The check (`JobKind.RECHECK`) and the removal (`JobKind.REMOVAL`) are both `HealingJob` rows.
    """
    return HealingJob.objects.filter(kind=kind, state__in=OPEN_STATES).first()


def _read_scan_and_skipped_buckets() -> tuple[minio_catalog.State | None, list[str]]:
    """Return the summary of the scan, and the buckets whose import is missing or outdated.

    The summary is None if the catalog is missing or damaged. An import is outdated if MinIO wrote
    to the bucket after the import began, and the import could not be restarted.
    """
    scan = minio_catalog.state()
    if scan is None:
        return None, []
    return scan, [*buckets_without_import(scan), *scan.outdated_buckets]


def _read_versions_by_outcome() -> dict[TakenState, minio_catalog.Named]:
    """Return the number of versions, and the first few names, for each reported outcome.

    Each name has the form `bucket/key`. In an f-string, a `Named` value prints its names.
    """
    return {state: taken_versions.named(state) for state in _REPORTED_OUTCOMES}


# `cached_while_quiet` makes a function that caches its result until the database changes.
_jobs_of_existing_buckets = cached_while_quiet(lambda: list(filter(bucket_of, jobs())))
_scan_and_skipped_buckets = cached_while_quiet(_read_scan_and_skipped_buckets)
_cached_unchecked_buckets = cached_while_quiet(unchecked_buckets)
_versions_by_outcome = cached_while_quiet(_read_versions_by_outcome)
# A drive's *trace* is the time at which MinIO last used that drive. `_traces.get()` has a trace for
# each drive that answers and still has MinIO's files.
_traces = Expiring(lambda: traces.read(open_drives.answering()), FRESH_SECONDS)


def current() -> Takeover | None:
    """Return the state of the takeover, or None if there is nothing to report.

    The first of these cases that applies is reported:

    1. MinIO has run since the scan.
    2. An import is copying, but the setting with the paths of MinIO's drives is empty.
    3. Some buckets await the check.
    4. The takeover is over. Only objects with wrong bytes are still reported, if there are any.
    5. MinIO's drives cannot be read.
    6. The normal case: the drives are readable, and the result shows the progress or a problem.
    """
    # This is empty if MinIO's files are gone, or if no drive can be read.
    traces_now = _traces.get() if settings.RS3GW_MINIO_DRIVES else {}
    scan, skipped_buckets = _scan_and_skipped_buckets()
    if scan and traces.have_changed(scan.traces, traces_now):
        return _after_minio_has_run()
    if not settings.RS3GW_MINIO_DRIVES and any(map(is_copying, _jobs_of_existing_buckets())):
        return Takeover(
            Stage.INCOMPLETE,
            "The takeover has stopped, because the node does not know MinIO's drives",
            "Name all of them in RS3GW_MINIO_DRIVES, set RS3GW_CLUSTER_ENABLED=false, and restart "
            "the node. Keep MinIO's files.",
        )
    if _cached_unchecked_buckets():
        return _while_checking(has_files=bool(traces_now))
    imports_need_drives = bool(settings.RS3GW_MINIO_DRIVES) and any(
        job.is_open for job in _jobs_of_existing_buckets()
    )
    # Case 4: no files of MinIO are visible, and no import needs them.
    if not traces_now and not imports_need_drives:
        return _warn_of_wrong_bytes(has_files=False)
    # Case 5 also covers a missing or damaged catalog, and a takeover that has not yet created
    # MinIO's buckets and users here. `scan.report` is empty until they are created.
    if not traces_now or scan is None or not scan.report:
        return Takeover(
            Stage.INCOMPLETE,
            "MinIO's drives cannot be read",
            "Mount them, and restart the node: its log says more. Keep MinIO's files.",
        )
    return _while_drives_are_readable(scan, skipped_buckets, _jobs_of_existing_buckets())


def _while_drives_are_readable(
    scan: minio_catalog.State, skipped_buckets: Sequence[str], all_jobs: Sequence[CopyJob]
) -> Takeover:
    """Return the state of a takeover whose drives are readable and whose check is not pending.

    A problem is reported if there is one. Otherwise the takeover goes through four stages: the
    objects are being copied, they wait for redundancy, all is done, and MinIO's files are removed.

    Args:
        skipped_buckets: MinIO's buckets whose import is missing or outdated.
    """
    have_imports_ended = not any(job.is_open for job in all_jobs)
    # Each of these functions returns a warning or None. The first warning is reported.
    trouble = (
        _warn_of_wrong_bytes(has_files=True)
        or _warn_of_unlisted_folders(scan)
        or _warn_of_missing_objects(skipped_buckets, all_jobs)
        or _warn_of_unexplained_versions()
        or _warn_of_missing_drives(scan)
    )
    if trouble:
        # A removal is allowed despite the trouble, because it concerns only the settled versions.
        return Takeover(
            trouble.stage, trouble.headline, trouble.advice, may_remove=have_imports_ended
        )
    # Every phase before `PROTECT` is reported as copying, even the wait for an operator.
    if any(job.is_open and job.phase != Phase.PROTECT for job in all_jobs):
        return _while_copying(scan, all_jobs)
    if scan.are_files_removed:
        return _after_removal()
    # Any import that is still open is in the phase `PROTECT`. `degraded_objects` counts all objects
    # with too little redundancy, and not just MinIO's. It is None if that number is not known,
    # which must not pass for 0.
    if not have_imports_ended or protection_status.current().degraded_objects != 0:
        advice = "Keep MinIO's files until they are. The page Protection says what is missing."
        return Takeover(Stage.COPYING, "MinIO's objects are here, but not protected yet", advice)
    return _when_done(scan)


def _after_minio_has_run() -> Takeover:
    """Return the warning that MinIO has run since the scan, and may have accepted new writes."""
    how = (
        "a node of a cluster cannot copy its changes: import them over S3"
        if settings.RS3GW_CLUSTER_ENABLED
        else "restart this node, which then copies its changes"
    )
    return Takeover(
        Stage.MINIO_HAS_RUN,
        "MinIO runs on this node's drives, or has run there",
        f"What clients write there is not here. Stop MinIO, and keep its files; {how}.",
    )


def _while_checking(*, has_files: bool) -> Takeover:
    """Return the state of a takeover whose check is running, paused or not yet started.

    Args:
        has_files: Whether MinIO's files are still on the drives.
    """
    why = "The check looks for objects that are wrong or missing here."
    # "verifies_all" marks an import that verifies all its copies. The imports of 0.5.0 lack it.
    if not all(job.options.get("verifies_all") for job in _jobs_of_existing_buckets()):
        why = "Release 0.5.0 could store wrong bytes and miss objects."
    if has_files:
        why += " Such objects are fetched again from MinIO's files, so keep those."
    else:
        why += " MinIO's files are gone, so the check can only name the wrong objects."
    job = open_job(JobKind.RECHECK)
    if job is None or job.state == JobState.PAUSED:
        headline = "The objects from MinIO are not checked yet"
        return Takeover(Stage.CHECKING, headline, f"{why} Run `rs3gw takeover check`.")
    headline = f"The objects from MinIO are being checked: {job.percent} %"
    if job.last_error:
        headline = "The objects from MinIO are being checked, and the check is waiting"
    return Takeover(Stage.CHECKING, headline, f"{why} {job.last_error}".strip())


def _warn_of_wrong_bytes(*, has_files: bool) -> Takeover | None:
    """Return a warning about the copies with wrong bytes, or None if there are none."""
    wrong = _versions_by_outcome()[TakenState.WRONG]
    if not wrong.count:
        return None
    if has_files:
        way_out = "Keep MinIO's files. If a drive is missing, mount it and restart the node."
    else:
        way_out = "If you have a backup of MinIO's drives, put its files back and restart the node."
    return Takeover(
        Stage.WRONG,
        f"Objects from MinIO with wrong bytes: {wrong.count:,}",
        f"They are not served: {wrong}. {way_out} Otherwise upload them again, or delete them.",
    )


def _warn_of_missing_objects(
    skipped_buckets: Sequence[str], all_jobs: Sequence[CopyJob]
) -> Takeover | None:
    """Return a warning about the buckets that are not completely copied, or None."""
    cancelled_buckets = [job.bucket for job in all_jobs if job.state == JobState.CANCELLED]
    # `left` counts what a job has failed to copy, and not what it has yet to do.
    failing_buckets = [job.bucket for job in all_jobs if job.is_open and job.left]
    missing = _versions_by_outcome()[TakenState.MISSING]
    # The names have the form `bucket/key`, and cover only the first few missing versions.
    buckets_with_gaps = [name.partition("/")[0] for name in missing.names]
    buckets = sorted({*skipped_buckets, *buckets_with_gaps, *cancelled_buckets, *failing_buckets})
    if not buckets:
        return None
    names = ", ".join(buckets[:BUCKETS_NAMED])
    if len(buckets) > BUCKETS_NAMED:
        names += ", and others"
    advice = (
        "If a drive is missing, mount it and restart the node. Keep MinIO's files, unless you can "
        "do without those objects."
    )
    if missing.count:
        advice = f"These could not be copied: {missing}. {advice}"
    return Takeover(Stage.INCOMPLETE, f"Some of MinIO's objects are not copied: in {names}", advice)


def _warn_of_unlisted_folders(scan: minio_catalog.State) -> Takeover | None:
    """Return a warning about the folders that the scan could not list, or None."""
    if not scan.has_unlisted_folders:
        return None
    return Takeover(
        Stage.INCOMPLETE,
        "Some of MinIO's objects are not copied, because their folders cannot be read",
        f"Nothing is known of the objects in {minio_catalog.with_remark(minio_catalog.UNLISTED)}. "
        "Repair or mount these folders, and restart the node. Keep MinIO's files, unless you can "
        "do without those objects.",
    )


def _warn_of_unexplained_versions() -> Takeover | None:
    """Return a request to decide about versions that are absent for an unknown reason, or None."""
    absent = _versions_by_outcome()[TakenState.UNEXPLAINED]
    if not absent.count:
        return None
    return Takeover(
        Stage.INCOMPLETE,
        f"Versions on MinIO's drives that are not here: {absent.count:,}",
        f"Either clients have deleted them here, or release 0.5.0 has missed them: {absent}. To "
        "copy them, run `rs3gw takeover check --unexplained fetch`. If clients have deleted them, "
        "use `--unexplained drop`.",
    )


def _warn_of_missing_drives(scan: minio_catalog.State) -> Takeover | None:
    """Return a warning if missing drives may hold objects that the scan could not see."""
    # `hiding_drives` were absent during the scan. The list is empty if too few were absent to hide
    # an object.
    if not scan.hiding_drives:
        return None
    return Takeover(
        Stage.INCOMPLETE,
        "It is unknown whether all of MinIO's objects are here",
        "MinIO was still healing drives, so some objects may be only on those that are missing: "
        f"{', '.join(scan.hiding_drives)}. Mount them, and restart the node.",
    )


def _copied_keys_and_bytes(job: CopyJob) -> tuple[int, int]:
    """Return how many keys and bytes an import has copied.

    The job's counters restart at zero in the passes after the copy, so its totals are used then.
    """
    if job.phase in (Phase.COUNT, Phase.COPY):
        return job.done_objects, job.done_bytes
    return job.total_objects, job.total_bytes


def _while_copying(scan: minio_catalog.State, all_jobs: Sequence[CopyJob]) -> Takeover:
    """Return the state of a takeover whose imports are still copying.

    The progress is worked out both by keys and by bytes, and the lower percentage is shown.
    """
    key_counts, byte_counts = zip(*map(_copied_keys_and_bytes, all_jobs), strict=True)
    percent = min(
        percent_done(sum(key_counts), scan.total_keys, is_over=False),
        percent_done(sum(byte_counts), scan.total_bytes, is_over=False),
    )
    return Takeover(
        Stage.COPYING,
        f"MinIO's objects are being copied: {percent} %",
        "S3 clients can read, list and write everything. Backups and replication have "
        "only what is copied, and lifecycle rules wait. Keep MinIO's files.",
    )


def _when_done(scan: minio_catalog.State) -> Takeover:
    """Return the state after all imports have ended, with the advice to remove MinIO's files."""
    # How many disks may fail here without a loss. `scan.parity` says how many could under MinIO.
    tolerated_failures = region_answers.expected_margin().disks
    advice = _describe_verification()
    if HealingJob.objects.filter(kind=JobKind.REMOVAL).exists():
        advice += " The removal of MinIO's files has begun: `rs3gw takeover remove-files` goes on."
    else:
        advice += " If you will not go back to MinIO, run `rs3gw takeover remove-files`."
    if tolerated_failures < scan.parity:
        advice += (
            f" Under MinIO, {scan.parity} of the drives could fail, and here "
            f"{tolerated_failures or 'none'}: afterwards, raise that on the page Protection."
        )
    headline = f"All of MinIO's objects are here{', and protected' if tolerated_failures else ''}"
    return Takeover(Stage.DONE, headline, advice, may_remove=True)


def _after_removal() -> Takeover:
    """Return the state of a takeover whose removal job has deleted the settled versions' files."""
    return Takeover(
        Stage.REMOVED,
        "All of MinIO's objects are here, and the files of the verified ones are removed",
        f"{_describe_verification()} The node does not use what is left on the drives. MinIO's own "
        "folder .minio.sys has its users and their secret keys.",
        may_remove=True,
    )


def _describe_verification() -> str:
    """Return sentences that say how many versions were unverifiable, or needed a repair."""
    text = "Each was verified against what MinIO recorded when it was written."
    unverified = _versions_by_outcome()[TakenState.UNVERIFIED]
    if unverified.count:
        text = (
            f"Versions that nothing at MinIO can verify: {unverified.count:,} ({unverified}). "
            "All others were verified."
        )
    if repaired := _versions_by_outcome()[TakenState.REPAIRED].count:
        text += (
            f" Versions that were wrong or missing until they were repaired: {repaired:,}. What "
            "clients downloaded of those, or copied in parts or with another encryption, is still "
            "wrong. `rs3gw takeover` lists them."
        )
    return text
