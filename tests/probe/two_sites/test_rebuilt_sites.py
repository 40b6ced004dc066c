"""Sites of real nodes are destroyed under load, built again, and made the main region again."""

import hashlib
import os
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from tests.probe.cluster import MANAGE, wait_until
from tests.probe.machines import SERVE, new_regions, wait_for_level
from tests.probe.objects import read
from tests.probe.released_code import FORMAT_3, code_of
from tests.probe.writers import Writers

pytestmark = pytest.mark.timeout(1500)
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


def promote(machine, options=""):
    machine.shell(f"rs3gw failover promote {machine.node['region']} --yes {options}")


def refill_and_promote(survivor, rebuilt):
    invite(survivor, rebuilt)

    def is_copied():
        buckets = survivor.api("GET", f"/api/mirrors/{rebuilt.node['region']}")["buckets"]
        return buckets["copied"]["count"] == 3

    wait_until(is_copied, SECONDS, "the refill")
    promote(rebuilt)


def test_each_site_of_two_nodes_is_rebuilt_under_load_and_becomes_main():
    with new_regions() as machines, ExitStack() as stack:

        def with_second_node(first):
            second = first.start_second_node()
            stack.callback(second.remove)
            second.wait_until_ready()
            return [first, second]

        east, west = map(with_second_node, machines.values())
        key = set_up(east[0], west[0])
        for lost, left in ((east, west), (west, east)):
            before = contents(left[0].s3(key))
            for machine in lost:
                machine.kill()
            if lost is east:
                promote(left[0], "--force")
            write_objects(left[0].s3(key), left[0].node["region"])
            with Writers([one.s3(key) for one in (*left, lost[0])], "load") as load:
                lost[0].rebuild()
                lost[:] = with_second_node(lost[0])
                refill_and_promote(left[0], lost[0])
                load.write_more(5)
            wait_until_equal(left + lost, key)
            s3 = lost[1].s3(key)
            assert before.keys() <= contents(s3).keys()
            assert {one: read(s3, "load", one) for one in load.acknowledged} == load.acknowledged
            for machine in left + lost:
                wait_for_level(machine, "ok", SECONDS)


def test_stopped_mirror_of_1901a5e7_is_upgraded_and_then_survives_a_rebuild(tmp_path):
    with new_regions(manage=code_of(FORMAT_3, tmp_path)) as machines:
        east, west = machines.values()
        key = set_up(east, west)
        west.kill()
        write_objects(east.s3(key), "unsent")
        east.kill()
        for machine in (west, east):
            machine.install(MANAGE)
            machine.start(SERVE)
            machine.wait_until_ready()
        write_objects(east.s3(key), "upgraded")
        wait_until_equal([east, west], key)
        for machine in (east, west):
            wait_for_level(machine, "ok", SECONDS)
        wanted = contents(east.s3(key))
        east.rebuild()
        refill_and_promote(west, east)
        assert contents(east.s3(key)) == wanted == contents(west.s3(key))
