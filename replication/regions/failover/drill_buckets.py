"""The steps of a drill on its bucket, for this region's drill or at the other one's request."""

import hashlib
import secrets
from contextlib import suppress
from typing import Any

from django.conf import settings
from django.db import transaction

from replication.jobs.job_registers import delete_job
from replication.log.errors import BucketStillFilling, ControlError, WriteRefused, WritesHeld
from replication.log.writes import bucket_consistency, bucket_writes, new_bodies, object_writes
from replication.models import CopyJob
from replication.regions.core.drill_names import DRILL_OWNER, DRILL_PREFIX
from replication.regions.failover import key_checks, main_sites, operator_steps
from replication.regions.rules import rule_writes
from rs3gw.bodies import body_reads
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.errors import BucketNotEmpty
from rs3gw.storage.models import Bucket


def handle_drill_step(region: str, name: str, action: str) -> dict[str, Any]:
    """Run one step of another region's drill, in the bucket that it has copied here."""
    bucket = selectors.find_bucket(name)
    is_theirs = bucket is not None and (bucket.owner, bucket.region) == (DRILL_OWNER, region)
    if bucket is None or not is_theirs or not name.startswith(DRILL_PREFIX):
        raise ControlError(f"{settings.RS3GW_REGION} has no bucket for this drill.")
    match action:
        case "write":
            return write_test_object(name)
        case "read":
            return read_digests(name)
        case "promote":
            keys = [entry.key for entry in listing.all_versions(bucket)]
            operator_steps.promote(region, buckets=[name], force=True, author=f"drill of {region}")
            return {"keys": keys}
        case "keys":
            key_checks.require_usable()
            return {}
        case "remove":
            remove_bucket(region, bucket)
            return {}
    raise ValueError("a drill has no such step")


def _get_drill_bucket(name: str) -> Bucket:
    bucket = selectors.get_bucket(name)
    if bucket.owner != DRILL_OWNER:
        raise ControlError(f"{name} belongs to a team, not to a drill. Run the drill again.")
    return bucket


def write_test_object(name: str) -> dict[str, str]:
    """Write a new object; return its key and SHA-256, or nothing if writes are refused."""
    bucket, key = _get_drill_bucket(name), secrets.token_hex(8)
    # Test both kinds of bodies: those inside their events, and those that are sent separately.
    data = secrets.token_bytes(secrets.choice([64, settings.RS3GW_INLINE_BODY_MAX_BYTES + 64]))
    try:
        bucket_consistency.preflight(bucket)
        body = new_bodies.receive([data], bucket)
        object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())
    except WritesHeld:
        return {}
    return {key: hashlib.sha256(data).hexdigest()}


def read_digests(name: str) -> dict[str, str]:
    """Read every object, and return the SHA-256 of its bytes by key."""
    digests = {}
    for entry in listing.all_versions(_get_drill_bucket(name)):
        digest = hashlib.sha256()
        for chunk in body_reads.open_body(entry):
            digest.update(chunk)
        digests[entry.key] = digest.hexdigest()
    return digests


def remove_bucket(region: str, bucket: Bucket) -> None:
    """Remove a drill's bucket from this region, with its rules and jobs."""
    with transaction.atomic():
        if main_sites.find_decision(region, bucket.name):
            main_sites.delete_decision(region, bucket.name)
        for rule in main_sites.rules_to_region(region).filter(bucket=bucket.name):
            rule_writes.delete_rule(rule=rule, author=main_sites.AUTHOR)
        for job in CopyJob.objects.filter(bucket=bucket.name):
            delete_job(job.name, main_sites.AUTHOR)
    # The worker tries again later.
    with suppress(BucketNotEmpty, BucketStillFilling, WriteRefused):
        deletes = [object_writes.DeleteRequest(entry.key) for entry in listing.all_versions(bucket)]
        object_writes.delete_objects(bucket, deletes)
        bucket_writes.delete_bucket(bucket=bucket)
