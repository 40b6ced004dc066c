"""Copies one object to a region on request, even if no rule selects it."""

from dataclasses import replace

from django.conf import settings

from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.core.rules import Rule
from replication.jobs.controls import start
from replication.jobs.job_registers import delete_job
from replication.jobs.turns import Turn
from replication.log import entry_conversion
from replication.log.errors import ControlError
from replication.log.senders import OutgoingEvent, Sender
from replication.log.status.selectors import bucket_rules
from replication.models import (
    OPEN_STATES,
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    RegionKind,
    ReplicationRegion,
)
from replication.regions.copying import local_versions
from replication.regions.copying.job_sender import send_events
from rs3gw.storage import selectors, version_attributes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import NoSuchKey
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

JOBS_KEPT = 100
PRUNED_JOBS_MAX = 10


def copy_once(*, bucket: Bucket, key: str, region: str, author: str) -> CopyJob:
    """Start a job that copies the current version of a key to a region; later changes stay here.

    If a rule copies the bucket to the region, the object arrives as that rule would send it,
    even if the rule's filter leaves the object out.

    Raises:
        NoSuchKey: There is no such object here, or it is deleted.
        ControlError: It cannot be sent there, or it is being copied already.
    """
    entry = selectors.find_entry(bucket, key)
    if entry is None:
        raise NoSuchKey
    if _origin_region(entry.as_written()) == region:
        raise ControlError(
            f"This version was written in {region} itself. To restore it in that region, write it "
            "again."
        )
    is_s3 = ReplicationRegion.objects.filter(name=region, kind=RegionKind.S3).exists()
    if is_s3 and not BucketReplicationConfig.objects.filter(region__name=region).exists():
        raise ControlError(f"No rule copies to {region} yet. Add one, for any bucket.")
    _prune_old_jobs(author)
    order = JobSpec(kind=CopyKind.OBJECT, region=region, bucket=bucket.name, key=key)
    return start(order, "copy of a single object", author=author)


def copy_object(turn: Turn[CopyJob], sender: Sender) -> None:
    """Send the object of a job; after a `PeerError`, the next turn retries."""
    job = turn.job
    bucket = selectors.find_bucket(job.bucket)
    entry = None if bucket is None else selectors.find_entry(bucket, job.key)
    if bucket is None or entry is None:
        turn.finish("The object was deleted in the meantime.")
        return
    job.total_objects, job.total_bytes = 1, entry.size_bytes
    failed = send_events(turn, sender, [_outgoing_event(bucket, entry, job.region)])
    job.done_objects, job.done_bytes, job.left = 1, entry.size_bytes, len(failed)
    turn.finish()


def _outgoing_event(bucket: Bucket, entry: Entry, region: str) -> OutgoingEvent:
    event = entry_conversion.event_from_entry(
        entry,
        bucket,
        origin_region=_origin_region(entry),
        changes=version_attributes.read(VersionDot(entry.actor, entry.seq)),
    )
    return local_versions.to_outgoing_event(
        entry_conversion.as_copy(event), _unfiltered_rule(bucket, region)
    )


def _unfiltered_rule(bucket: Bucket, region: str) -> Rule:
    """Return the rule that sends objects of a bucket to a region, without its filter."""
    for rule in bucket_rules(bucket.name):
        if rule.region == region and rule.is_enabled:
            return replace(rule, filter=ReplicationFilter(), is_paused=False)
    return Rule(name="once", bucket=bucket.name, region=region)


def _origin_region(entry: Entry) -> str:
    return local_versions.remote_writers().get(entry.actor, settings.RS3GW_REGION)


def _prune_old_jobs(author: str) -> None:
    """Delete the oldest ended jobs of this kind, so that they do not pile up."""
    ended = CopyJob.objects.filter(kind=CopyKind.OBJECT).exclude(state__in=OPEN_STATES)
    ended = ended.order_by("-started_at")
    for name in list(ended.values_list("name", flat=True)[JOBS_KEPT:][:PRUNED_JOBS_MAX]):
        delete_job(name, author)
