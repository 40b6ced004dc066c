"""Checks whether a job's bucket still has the owner that it had at the job's start."""

from typing import Any, NotRequired, TypedDict

from django.conf import settings

from replication.log import bucket_owners, registers
from replication.log.core.owner_periods import BucketStatus, describe
from replication.models import CopyJob, CopyKind
from rs3gw.common import hlc
from rs3gw.storage.models import Bucket

UNKNOWN_OWNER = "an earlier owner"


class JobValue(TypedDict):
    kind: str
    region: str
    bucket: str
    rule: str
    reason: str
    author: str
    wish: str
    run: int
    started_ms: int
    is_dry_run: bool
    key: NotRequired[str]
    owner: NotRequired[str]
    former: NotRequired[list[Any]]
    options: NotRequired[dict[str, Any]]


# `replication.jobs` applies them.
ORDERS = registers.Kind("job", JobValue)


def job_bucket_owner(job: CopyJob) -> str:
    """Return the owner of the bucket that a job was started for; "" if it had none."""
    order = ORDERS.read(job.name)
    owner = order.get("owner") if order else None
    started_ms = round(job.started_at.timestamp() * 1000)
    if job.kind == CopyKind.IMPORT and owner is None:
        # Started before 1901a5e7: no owner, and the deleted bucket may be forgotten.
        latest_ms = started_ms + int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000)
        if not Bucket.objects.filter(name=job.bucket, create_hlc__lt=hlc.pack(latest_ms)).exists():
            return UNKNOWN_OWNER
    return bucket_owners.owner_at(job.bucket, started_ms, owner or "")


def bucket_status(job: CopyJob) -> BucketStatus:
    """Return the status of a job's bucket; always present for a job over all buckets."""
    if not job.bucket:
        return BucketStatus.PRESENT
    return bucket_owners.ownership_status(job.bucket, job_bucket_owner(job))


def has_bucket_owner_changed(job: CopyJob) -> bool:
    return bucket_status(job) is BucketStatus.OTHER_OWNER


def bucket_gone_message(job: CopyJob) -> str:
    """Return a message if a job's bucket was deleted or has another owner, else ""."""
    status = bucket_status(job)
    return describe(status, job.bucket, job_bucket_owner(job)) if status.is_lost else ""
