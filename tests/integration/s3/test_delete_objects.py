"""DeleteObjects: batches of keys, each key with its own result."""

import json

import pytest
from botocore.exceptions import ClientError

from replication.log.errors import WriteIndeterminate
from replication.log.writes import object_writes, write_modes
from replication.models import ReplicationEventRecord
from rs3gw.s3.objects import delete
from rs3gw.storage import clock_shards
from rs3gw.storage.models import ClockShard, ObjectVersion
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def s3(db, monkeypatch):
    monkeypatch.setattr(delete, "BATCH_KEYS", 3)
    clock_shards.init_clock()
    client = client_of_views()
    client.create_bucket(Bucket="many")
    for key in "abcde":
        client.put_object(Bucket="many", Key=key, Body=b"text")
    return client


def results(s3, *items, bucket="many", **more):
    """Return the deleted keys, and the error code of each other one."""
    objects = [{"Key": item} if isinstance(item, str) else item for item in items]
    answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": objects}, **more)
    errors = {error["Key"]: error["Code"] for error in answer.get("Errors", [])}
    return "".join(one["Key"] for one in answer.get("Deleted", [])), errors


def remaining_keys(s3):
    return "".join(one["Key"] for one in s3.list_objects_v2(Bucket="many").get("Contents", []))


def test_failed_key_does_not_stop_batch_or_leave_log_gap(s3):
    found = results(s3, "a", {"Key": "b", "ETag": "other"}, "c", "d", "d", "x")
    assert found == ("acddx", {"b": "PreconditionFailed"})
    assert remaining_keys(s3) == "be"
    numbers = sum(ClockShard.objects.values_list("seq", flat=True))
    assert ReplicationEventRecord.objects.count() == numbers


def test_deletes_of_a_batch_get_rising_stamps_and_see_each_other(s3, monkeypatch):
    monkeypatch.setattr(delete, "BATCH_KEYS", 100)
    monkeypatch.setattr(object_writes, "DELETES_PER_GROUP", 3)
    assert results(s3, *"aabcdeb") == ("aabcdeb", {})
    assert sorted(ObjectVersion.objects.values_list("key", flat=True)) == list("abcde")
    for shard in ClockShard.objects.filter(seq__gt=0):
        events = ReplicationEventRecord.objects.filter(shard=shard.shard).order_by("position")
        assert [one.seq for one in events] == list(range(1, shard.seq + 1))
        assert [one.hlc for one in events] == sorted({shard.hlc, *(one.hlc for one in events)})


def test_batch_delete_skips_remaining_keys_after_indeterminate_write(s3, monkeypatch):
    def unconfirmed(event, **_):
        raise WriteIndeterminate(version_id=event.version_id, acked=1, needed=2)

    monkeypatch.setattr(write_modes, "replicate_and_wait", unconfirmed)
    codes = dict.fromkeys("abc", WriteIndeterminate.code) | dict.fromkeys("de", "SlowDown")
    assert results(s3, *"abcde") == ("", codes)
    assert remaining_keys(s3) == "de"


def test_batch_delete_timeout_returns_slow_down_for_remaining_keys(s3, monkeypatch):
    monkeypatch.setattr(delete, "RUN_SECONDS_MAX", 0)
    assert results(s3, *"abcde") == ("abc", dict.fromkeys("de", "SlowDown"))
    assert remaining_keys(s3) == "de"


def test_request_timing_out_in_queue_deletes_nothing(s3, monkeypatch):
    run, waiting = object_writes.delete_objects, ["c", "b"]

    def start_another(bucket, deletes):
        if waiting.pop() == "b":
            results(s3, "b")
        else:
            with pytest.raises(ClientError, match="SlowDown"):
                results(s3, "c")
        run(bucket, deletes)

    monkeypatch.setattr(delete, "WAIT_SECONDS_MAX", 0)
    monkeypatch.setattr(object_writes, "delete_objects", start_another)
    assert results(s3, "a") == ("a", {})
    assert remaining_keys(s3) == "cde"


def test_bypassing_governance_needs_its_permission(s3):
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": "2099-01-01T00:00:00Z"}
    versions = [
        {
            "Key": key,
            "VersionId": s3.put_object(Bucket="locked", Key=key, Body=b"x", **lock)["VersionId"],
        }
        for key in "ab"
    ]
    deny = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:BypassGovernanceRetention",
        "Resource": "arn:aws:s3:::locked/a",
    }
    s3.put_bucket_policy(Bucket="locked", Policy=json.dumps({"Statement": [deny]}))
    found = results(s3, *versions, bucket="locked", BypassGovernanceRetention=True)
    assert found == ("b", {"a": "AccessDenied"})
