"""Helpers for tests of what members do with buckets."""

import json

from replication.jobs import turns
from replication.log.writes import bucket_writes
from replication.models import CopyJob
from rs3gw.storage import listing, selectors


def versioned_bucket(name, owner):
    bucket = bucket_writes.create_bucket(name=name, owner=owner)
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    return selectors.get_bucket(name)


def deny(action, resource, **more):
    """Give the bucket of a resource such as `photos/a/*` a policy that denies an action to all."""
    statement = {"Effect": "Deny", "Principal": "*", "Action": action, **more}
    text = json.dumps({"Statement": [{**statement, "Resource": f"arn:aws:s3:::{resource}"}]})
    bucket = selectors.get_bucket(resource.partition("/")[0])
    bucket_writes.put_bucket_setting(bucket=bucket, name="policy", value=text)


def keys_in(name):
    return [entry.key for entry in listing.list_keys(bucket=selectors.get_bucket(name)).entries]


def finished(response):
    """Run the job that a REST request has started."""
    assert response.status_code == 201, response.text
    job = CopyJob.objects.get(name=response.json()["name"])
    while turns.run_time_slice(job):
        pass
    return job
