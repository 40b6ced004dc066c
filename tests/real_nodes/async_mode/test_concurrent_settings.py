"""Concurrent changes on two partitioned nodes converge."""

import json

import pytest

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read

AGREE_SECONDS = 60


@pytest.fixture
def apart(pair):
    """A function that makes a bucket on both nodes and then lets neither send anything."""

    def part(bucket):
        clients = [pair.s3(node) for node in pair.nodes]
        clients[0].create_bucket(Bucket=bucket)
        pair.api(pair.nodes[0], "PUT", f"/api/buckets/{bucket}/consistency/", {"read": "local"})
        clients[0].put_object(Bucket=bucket, Key="shared", Body=b"of both")
        wait_until(lambda: read(clients[1], bucket, "shared") == b"of both", 30, "both have it")
        for node in pair.nodes:
            pair.steer_lanes(node, "pause")
        return clients

    yield part
    for node in pair.nodes:
        pair.steer_lanes(node, "resume")


def policy_of(bucket, action):
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": action,
        "Resource": f"arn:aws:s3:::{bucket}/*",
    }
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def settings_of(s3, bucket):
    """Return the action of a bucket's policy, the bucket's tag and that of its object."""
    policy = json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])
    bucket_tags = s3.get_bucket_tagging(Bucket=bucket)["TagSet"]
    object_tags = s3.get_object_tagging(Bucket=bucket, Key="shared")["TagSet"]
    return policy["Statement"][0]["Action"], bucket_tags[0]["Value"], object_tags[0]["Value"]


def test_latest_policy_and_tags_win_on_both_nodes(pair, apart):
    clients = apart("changed")
    for s3, action in zip(clients, ("s3:GetObject", "s3:PutObject"), strict=True):
        tags = {"TagSet": [{"Key": "side", "Value": action}]}
        s3.put_bucket_policy(Bucket="changed", Policy=policy_of("changed", action))
        s3.put_bucket_tagging(Bucket="changed", Tagging=tags)
        s3.put_object_tagging(Bucket="changed", Key="shared", Tagging=tags)
    assert settings_of(clients[0], "changed") == ("s3:GetObject",) * 3
    for node in pair.nodes:
        pair.steer_lanes(node, "resume")
    for s3 in clients:
        wait_until(
            lambda s3=s3: settings_of(s3, "changed") == ("s3:PutObject",) * 3,
            AGREE_SECONDS,
            "both nodes show what was said last",
        )


def test_bucket_deleted_during_concurrent_write_survives(pair, apart):
    deleting, writing = apart("deleted")
    deleting.delete_object(Bucket="deleted", Key="shared")
    deleting.delete_bucket(Bucket="deleted")
    writing.put_object(Bucket="deleted", Key="new", Body=b"written meanwhile")
    for node in pair.nodes:
        pair.steer_lanes(node, "resume")
    for s3 in (deleting, writing):
        wait_until(
            lambda s3=s3: names_in(s3, "deleted") == ["new"], AGREE_SECONDS, "one outcome on both"
        )
        assert read(s3, "deleted", "new") == b"written meanwhile"


def names_in(s3, bucket):
    """Return the keys of a bucket, None when there is no such bucket."""
    if bucket not in [found["Name"] for found in s3.list_buckets()["Buckets"]]:
        return None
    return [item["Key"] for item in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
