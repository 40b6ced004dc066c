"""Starts and finishes the jobs that import buckets, and advises the operator about them.

An import is a `CopyJob` that copies one bucket into this region (this cluster, or "here").
`import_runs` does the copying itself. The source is either another S3 server, which is registered
as an "S3 region", or the drives of a stopped MinIO (the option `is_from_drives`).

An import from an S3 server goes through these phases:

1. `COUNT` and `COPY`: after `start`, the job counts the source's objects and copies them.
2. `READY`: the job waits until the operator has switched the clients over and calls `finish`. Its
   `state` is still `RUNNING`.
3. `LAST`: the job copies what has changed at the source in the meantime.
4. `PROTECT`: the job waits until the copies have their redundancy, and then ends.

An import from MinIO's drives waits in `READY` only if it could not copy some objects.

An "exact" import keeps version ids and dates. In `LAST`, it also deletes the copies of objects that
the source has deleted, if the operator has allowed that. Otherwise it holds these deletes back, and
returns to `READY`. The operator then calls `finish` again with a decision, which changes the option
`deletes` from `GUARDED` to `APPLY` or `KEEP`.

A job is "open" until it has ended. `job.options` is its `Options` as a JSON dictionary.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from django.conf import settings

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log import job_owners, write_holds
from replication.log.errors import (
    ControlError,
)
from replication.log.status.selectors import import_progress
from replication.log.writes import bucket_writes
from replication.models import (
    OPEN_STATES,
    CheckStage,
    CopyJob,
    CopyKind,
    JobState,
    RegionKind,
    ReplicationRegion,
    TakenBucket,
)
from rs3gw.common.prepared_query import prepared
from rs3gw.importing.core.import_plan import (
    MISMATCH,
    Deletes,
    Options,
    Phase,
)
from rs3gw.storage import selectors
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.errors import BucketNotEmpty
from rs3gw.storage.models import Bucket

if TYPE_CHECKING:
    from rs3gw.importing.drives.drive_source import DriveSource

# A key of `CopyJob.tally`, the job's counters: the number of deletes that wait for a decision.
HELD = "held_deletes"

_imports = CopyJob.objects.filter(kind=CopyKind.IMPORT)
_open_imports = prepared(_imports.filter(state__in=OPEN_STATES))
_cancelled_takeovers = prepared(_imports.filter(state=JobState.CANCELLED, region=""))


def start(
    *, bucket: str, region: str, options: Options, author: str = "", restart: bool = False
) -> CopyJob:
    """Start to import a bucket; a node of this region picks the job up within seconds.

    The bucket is created if it is missing. An existing bucket need not be empty.

    Args:
        bucket: The bucket in this region. The bucket at the source is `options.source`.
        region: The name of the source's S3 region; "" for an import from MinIO's drives.
        author: Who has asked for the import.
        restart: If the bucket has an open import, make it go through its source again.

    Raises:
        ControlError: There is no such source, a bucket name or the bandwidth limit is invalid, or
            an import is open.
        WritesHeld: The bucket's writes must go to another region.
    """
    source_region = ReplicationRegion.objects.filter(name=region, kind=RegionKind.S3)
    if not options.is_from_drives and not source_region.exists():
        raise ControlError(f"There is no S3 region {region!r}. Add it first, with its keys.")
    for name in (bucket, options.source):
        if problem := check_bucket_name(name):
            raise ControlError(f"{name!r} is not a valid bucket name: {problem}")
    if options.bytes_per_second < 0:
        raise ControlError("The limit is a number of bytes a second, or 0 for no limit.")
    target = selectors.find_bucket(bucket) or bucket_writes.create_bucket(name=bucket)
    write_holds.check_accepts_writes(target)
    # To keep all versions of a key, the bucket needs versioning. An exact import turns versioning
    # on by itself, when it meets a version that needs it.
    if options.has_versions and not options.is_exact and target.versioning != "Enabled":
        bucket_writes.put_bucket_setting(
            bucket=target, name="versioning", value="Enabled", author=author
        )
    options = _record_verification_status(bucket, options)
    spec = JobSpec(kind=CopyKind.IMPORT, region=region, bucket=bucket, options=options.to_json())
    return controls.start(spec, f"import of {options.source}", author=author, restart=restart)


def _record_verification_status(bucket: str, options: Options) -> Options:
    """Record whether a bucket's objects from MinIO's drives still need to be verified.

    Each such object must be compared once with what MinIO recorded about it. Normally the import
    does that as it copies, and the caller of `start` has then set `options.verifies_all`. For an
    import that release 0.5.0 began, `takeover.recheck` does it later.

    `verifies_all` concerns only this import. The status of the whole bucket is recorded twice:

    - The bucket's `TakenBucket` row, for the node that runs `takeover.recheck`. A bucket without a
      row counts as unchecked.
    - The option `is_checked` in the returned options, for the other nodes.

    The options of an import from an S3 server are returned unchanged.
    """
    if options.verifies_all:
        # An existing row keeps its stage, because an earlier import may have left unchecked copies.
        TakenBucket.objects.get_or_create(name=bucket, defaults={"stage": CheckStage.CHECKED})
    if not options.is_from_drives:
        return options
    # The stages are `UNCHECKED`, `WALKED` and `CHECKED`. From `WALKED` on, the imported objects are
    # verified, and at most the copies that clients have made of them are not.
    checked_buckets = TakenBucket.objects.exclude(stage=CheckStage.UNCHECKED)
    return replace(options, is_checked=checked_buckets.filter(name=bucket).exists())


def find(bucket: str) -> CopyJob:
    """Return the last import of a bucket; raise `ControlError` if there was none."""
    # The model sorts the newest job first.
    job = CopyJob.objects.filter(kind=CopyKind.IMPORT, bucket=bucket).first()
    if job is None:
        raise ControlError(f"Nothing was imported into {bucket!r}.")
    return job


def unfinished() -> list[CopyJob]:
    """Return the open imports, and the cancelled ones that the node's next start will resume."""
    jobs = list(_open_imports())
    has_drives = settings.RS3GW_MINIO_DRIVES and not settings.RS3GW_CLUSTER_ENABLED
    if has_drives and (cancelled := list(_cancelled_takeovers())):
        from rs3gw.importing.drives import minio_catalog, takeover_status

        if minio_catalog.state() is not None:
            jobs += filter(takeover_status.bucket_of, cancelled)
    return jobs


def has_copied_all(job: CopyJob) -> bool:
    """Return whether an import's last pass over its source has left nothing to copy."""
    return import_progress(job).has_copied_all


def is_exact_import_open(bucket: str) -> bool:
    """Return whether the bucket has an unfinished exact import.

    A job does not count if the bucket's name has passed to another account since the job began.
    """
    exact = (job for job in unfinished() if job.bucket == bucket and job.options.get("is_exact"))
    return any(not job_owners.has_bucket_owner_changed(job) for job in exact)


def finish(job: CopyJob, *, author: str, deletes: Deletes | None = None) -> None:
    """Tell an import to copy the source's last changes and then to end.

    All clients must have been switched to this region before. Once the job has ended, writes to
    the source are no longer copied, and reads of missing keys are no longer passed on to it.

    Args:
        deletes: Whether to delete or to keep the copies that the source has deleted. With None,
            the import stops for a decision if there are any.

    Raises:
        ControlError: The job has ended already, is no import, or needs a decision on deletes. Or
            `deletes` is `APPLY` for an import from MinIO's drives.
    """
    if job.kind != CopyKind.IMPORT:
        raise ControlError(f"{job} is not an import and finishes automatically.")
    if deletes is None and job.is_open and has_held_deletes(job):
        raise ControlError(operator_advice(job))
    if deletes is Deletes.APPLY and job.options.get("is_from_drives"):
        raise ControlError("An import from MinIO's drives deletes nothing here.")
    deletes_option = {"deletes": deletes.value} if deletes else {}
    controls.change_options(job, author, is_finishing=True, **deletes_option)


def has_held_deletes(job: CopyJob) -> bool:
    """Return whether an import waits for a decision on what its source no longer has."""
    return HELD in job.tally and Options.from_json(job.options).deletes == Deletes.GUARDED


def keeps_copies_of_deleted(job: CopyJob) -> bool:
    """Return whether an import keeps, at least for now, objects that its source has deleted."""
    return has_held_deletes(job) or job.options.get("deletes") == Deletes.KEEP


def is_due(job: CopyJob) -> bool:
    """Return whether an import has work to do.

    In the phase `READY` it has none, until the operator has called `finish` and has decided about
    any held deletes.
    """
    if job.phase != Phase.READY:
        return True
    return Options.from_json(job.options).is_finishing and not has_held_deletes(job)


def operator_advice(job: CopyJob) -> str:
    """Return the operator's next step for an import, or "" if the operator need not act."""
    gone_message = job_owners.bucket_gone_message(job) if job.is_open else ""
    if gone_message:
        return f"{gone_message} Cancel the import."
    if job.state != JobState.RUNNING or is_due(job):
        return ""
    # From here on, the job is in the phase `READY`, and waits for the operator.
    # `job.left` is the number of objects that it could not copy.
    if has_held_deletes(job):
        return (
            f"Copied versions that are gone at the source: {job.tally[HELD]:,}. If clients have "
            f"deleted them, run `rs3gw imports finish {job.bucket} --deletes apply`. If the source "
            "may have lost them, use `--deletes keep`."
        )
    if job.options.get("is_from_drives"):
        advice = (
            f"All objects are here except {job.left:,}. If a drive or a key is missing, bring it "
            "back and restart the node. To go on without them, finish the import."
        )
        # `job.causes` has the reasons why keys were not copied. `MISMATCH` is a wrong entity tag.
        if MISMATCH in job.causes:
            advice += (
                " If MinIO ran with --no-compat, its entity tags are random: restart the node with "
                "RS3GW_MINIO_RANDOM_ETAGS=true."
            )
        return advice
    missing = f" except {job.left} that cannot be copied" if job.left else ""
    return (
        f"All objects are here{missing}. Switch all clients to this region, then finish the import."
    )


def check_deletion(bucket: Bucket) -> None:
    """Refuse to empty or delete a bucket whose objects are still at the source of an import.

    Raises:
        BucketNotEmpty: The bucket has an open import from MinIO's drives, or another one that has
            not copied everything.
    """
    jobs = CopyJob.objects.filter(kind=CopyKind.IMPORT, bucket=bucket.name, state__in=OPEN_STATES)
    for job in jobs:
        if job.options.get("is_from_drives"):
            source = "MinIO's drives"
        elif has_copied_all(job) or job_owners.has_bucket_owner_changed(job):
            continue
        else:
            source = "another server"
        raise BucketNotEmpty(
            f"Its objects are being copied from {source}. Wait for that, or cancel the import."
        )


def open_drives(options: Options) -> DriveSource:
    """Return the source that reads an import's bucket from MinIO's drives."""
    # Imported late, so that the many nodes without MinIO's drives never load this code.
    from rs3gw.importing.drives.drive_source import DriveSource

    return DriveSource(options.source)
