"""Buckets with lifecycle rules, and runs in which a day has ten seconds."""

import json
from datetime import timedelta

from replication.log.writes import bucket_writes, object_writes
from rs3gw.common import clock
from rs3gw.s3.lifecycle.core.expiry_decisions import (
    Expiration,
    LifecycleFilter,
    LifecycleRule,
    NoncurrentExpiration,
)
from rs3gw.s3.lifecycle.core.lifecycle_xml import to_json
from rs3gw.s3.lifecycle.expiry_run import Checkpoint, LifecycleScan
from rs3gw.storage import listing, selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs

EXPIRES = LifecycleRule(rule_id="e", filter=LifecycleFilter(), expiration=Expiration(days=1))
ABORTS = LifecycleRule(rule_id="a", filter=LifecycleFilter(), abort_days=1)
TIDIES = LifecycleRule(
    rule_id="t",
    filter=LifecycleFilter(),
    expiration=Expiration(expired_delete_marker=True),
    noncurrent_expiration=NoncurrentExpiration(days=1),
)


def make(name, *rules, versioning=""):
    bucket = bucket_writes.create_bucket(name=name)
    if versioning:
        bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value=versioning)
    return set_rules(bucket, *rules)


def set_rules(bucket, *rules):
    text = json.dumps({"rules": to_json(rules), "minimum": ""})
    bucket_writes.put_bucket_setting(bucket=bucket, name="lifecycle", value=text)
    return selectors.get_bucket(bucket.name)


def put(bucket, key, **headers):
    body = blobs.stage([b"data"])
    return object_writes.put_object(
        bucket=bucket, key=key, body=body, headers=ObjectHeaders(**headers)
    )


def walk(start=None, *, days=2.0, is_acting=True, **more):
    now = clock.utcnow() + timedelta(seconds=10 * days)
    walked = LifecycleScan(now=now, day_seconds=10, start=start or Checkpoint(), **more)
    walked.run(is_acting=is_acting)
    return walked.position


def keys(bucket):
    return [entry.key for entry in listing.list_keys(bucket=bucket).entries]


def versions(bucket):
    found = listing.list_versions(bucket=bucket).entries
    return [(entry.key, entry.version_id, entry.is_delete_marker) for entry in found]
