"""Fills a mirror between machines, and compares by S3 what its nodes show."""

import hashlib
import os
from datetime import UTC, datetime, timedelta

from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until

SECONDS = 180
FIELDS = ("Metadata", "ObjectLockMode", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus")


def write_objects(s3, label):
    def put(bucket, key, size=90_000, **more):
        s3.put_object(Bucket=bucket, Key=key, Body=os.urandom(size), **more)

    for bucket in ("plain", "locked"):
        put(bucket, "replaced")
        put(bucket, label, 50, Metadata={"by": label})
        put(bucket, f"{label}-encrypted", 3_000_000, ServerSideEncryption="AES256")
        put(bucket, f"{label}-gone")
        s3.delete_object(Bucket=bucket, Key=f"{label}-gone")
        tags = {"TagSet": [{"Key": "by", "Value": label}]}
        s3.put_object_tagging(Bucket=bucket, Key="first", Tagging=tags)
    until = datetime.now(UTC) + timedelta(days=1)
    put("locked", "kept", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)
    s3.put_object_legal_hold(Bucket="locked", Key=label, LegalHold={"Status": "ON"})


def contents(s3):
    found = {}
    for bucket in (row["Name"] for row in s3.list_buckets()["Buckets"]):
        found[bucket] = s3.get_bucket_versioning(Bucket=bucket).get("Status")
        for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
            for row in (*page.get("Versions", ()), *page.get("DeleteMarkers", ())):
                name = {"Bucket": bucket, "Key": row["Key"], "VersionId": row["VersionId"]}
                details = "ETag" in row and describe(s3, name)
                found[tuple(name.values())] = row["IsLatest"], details
    return found


def describe(s3, name):
    answer = s3.get_object(**name)
    digest = hashlib.sha256(answer["Body"].read()).hexdigest()
    tags = answer.get("TagCount") and s3.get_object_tagging(**name)["TagSet"]
    return digest, tags, [answer.get(field) for field in FIELDS]


def wait_until_equal(machines, key):
    first, *others = (machine.s3(key) for machine in machines)

    different = []

    def are_equal():
        try:
            wanted, *found = map(contents, (first, *others))
        except ClientError as error:
            different[:] = [error]
        else:
            different[:] = [
                (machine.name, name, wanted.get(name), one.get(name))
                for machine, one in zip(machines[1:], found, strict=True)
                for name in wanted | one
                if wanted.get(name, ()) != one.get(name, ())
            ]
        return not different

    try:
        wait_until(are_equal, SECONDS, "all nodes show the same")
    except AssertionError as error:
        raise AssertionError(f"{error}: {different[:10]}") from None


def invite(origin, standby):
    standby.shell(origin.api("POST", "/api/mirrors/invite", {})["command"])


def set_up(main, standby):
    """Mirror three buckets, and return the key of their account."""
    key = main.printed_key
    for bucket in ("plain", "locked", "load"):
        main.s3(key).create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
    write_objects(main.s3(key), "first")
    invite(main, standby)
    wait_until_equal([main, standby], key)
    return key


def wait_until_copied(main, standby, key):
    """Wait until the main site lists all its buckets as copied."""
    count = len(main.s3(key).list_buckets()["Buckets"])

    def is_copied():
        buckets = main.api("GET", f"/api/mirrors/{standby.node['region']}")["buckets"]
        return buckets["copied"]["count"] == count

    wait_until(is_copied, SECONDS, "all buckets are copied")
