"""Writes replicate unchanged to any S3 server."""

import hashlib
import secrets

import pytest

from replication.log.sending import operator_actions
from replication.log.writes import bucket_writes, object_writes
from replication.models import BucketReplicationConfig
from replication.regions.rules import rule_writes
from replication.regions.s3_endpoints.core import IDENTITY_NAME, parse_identity
from rs3gw.common.crypto import keyring
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs


def rule(far, **options):
    region = BucketReplicationConfig.objects.get(name="out").region
    rule_writes.save_rule(name="out", bucket=far.bucket.name, region=region, **options)


def test_object_arrives_with_its_headers_metadata_and_tags(far):
    far.put(
        "a/ä b+c",
        b"hello",
        content_type="text/plain",
        cache_control="no-store",
        metadata={"color": "blue", "name": "Grüße"},
        tags={"team": "a b+c"},
    )
    far.send()
    assert far.waiting() == []
    found = far.head("a/ä b+c")
    assert far.read("a/ä b+c") == b"hello"
    assert found["ContentType"] == "text/plain"
    assert found["CacheControl"] == "no-store"
    assert found["Metadata"]["color"] == "blue"
    assert found["ETag"].strip('"') == hashlib.md5(b"hello").hexdigest()
    identity = parse_identity(found["Metadata"][IDENTITY_NAME])
    entry = selectors.find_entry(far.bucket, "a/ä b+c")
    assert (identity.actor, identity.seq, identity.hlc) == (entry.actor, entry.seq, entry.hlc)
    assert identity.content == hashlib.sha256(b"hello").hexdigest()
    tags = far.client.get_object_tagging(Bucket=far.bucket.name, Key="a/ä b+c")["TagSet"]
    assert tags == [{"Key": "team", "Value": "a b+c"}]


def test_only_latest_state_is_sent_once(far, sent):
    for text in (b"one", b"two", b"three"):
        far.put("k", text)
    far.send()
    assert far.read("k") == b"three"
    assert sent("PutObject") == 1
    rule(far, bandwidth_bytes_per_second=10**9)
    far.send()
    assert sent("PutObject") == 1


def test_delete_is_replicated_only_if_rule_enables_it(far):
    far.put("gone")
    far.put("kept")
    far.send()
    object_writes.delete_object(bucket=far.bucket, key="gone")
    far.send()
    assert far.head("gone") is None
    rule(far, delete_markers=False)
    object_writes.delete_object(bucket=far.bucket, key="kept")
    far.send()
    assert far.head("kept") is not None
    assert far.waiting() == []


def test_delete_spares_objects_not_written_by_this_region(far):
    far.put("k")
    far.send()
    far.client.put_object(Bucket=far.bucket.name, Key="k", Body=b"theirs")
    object_writes.delete_object(bucket=far.bucket, key="k")
    far.send()
    assert far.read("k") == b"theirs"
    [(state, reason)] = far.waiting()
    assert state == "parked" and "not written by this region" in reason


def test_tag_change_is_replicated_without_reupload(far, sent):
    far.put("k", tags={"a": "1"})
    far.send()
    object_writes.set_attribute(
        bucket=far.bucket, key="k", version_id=None, name="tagging", value=lambda _: {"b": "2"}
    )
    far.send()
    tags = far.client.get_object_tagging(Bucket=far.bucket.name, Key="k")["TagSet"]
    assert tags == [{"Key": "b", "Value": "2"}]
    assert sent("PutObject") == 1


def test_encrypted_object_is_reencrypted_at_destination(far):
    data_key = secrets.token_bytes(32)
    key_id, wrapped = keyring.wrap(data_key)
    body = blobs.stage([b"secret" * 9000], key=data_key)
    sealed = ObjectHeaders(encryption={"alg": "AES256", "key_id": key_id, "key": wrapped})
    object_writes.put_object(bucket=far.bucket, key="k", body=body, headers=sealed)
    far.send()
    assert far.waiting() == []
    assert far.read("k") == b"secret" * 9000
    assert far.head("k")["ServerSideEncryption"] == "AES256"


def test_permanent_version_delete_is_replicated(versioned):
    far = versioned
    far.put("k", b"old")
    far.send()
    newest = far.put("k", b"new")
    far.send()
    assert far.read("k") == b"new"
    object_writes.delete_object(bucket=far.bucket, key="k", version_id=newest.version_id)
    far.send()
    assert far.waiting() == []
    assert far.read("k") == b"old"
    listed = far.client.list_object_versions(Bucket=far.bucket.name)
    assert [version["Size"] for version in listed["Versions"]] == [3]


def test_missing_destination_bucket_is_created_or_reported(far):
    far.save(creates_buckets=False)
    far.put("k")
    far.send()
    reasons = {reason for _, reason in far.waiting()}
    assert any("has no bucket" in reason for reason in reasons)
    far.save()
    operator_actions.retry_parked(list(parked()))
    far.send()
    assert far.read("k") == b"x"


def parked():
    from replication.models import Delivery

    return Delivery.objects.filter(state="parked")


def test_rule_sets_storage_class_and_destination_bucket(far):
    rule(far, destination_bucket=f"{far.bucket.name}-copy", storage_class="STANDARD_IA")
    far.put("k")
    far.send()
    assert far.waiting() == []
    found = far.client.head_object(Bucket=f"{far.bucket.name}-copy", Key="k")
    assert found.get("StorageClass") == "STANDARD_IA"


@pytest.fixture
def sent(far):
    """Count the requests of a kind that were sent to the server."""
    from replication.models import ReplicationRegion
    from replication.regions.s3_endpoints import endpoint_connection

    [access] = endpoint_connection.endpoint_configs(ReplicationRegion.objects.get(name="far"))
    client = endpoint_connection.connect(ReplicationRegion.objects.get(name="far"), "x").client
    assert access.endpoint == far.server.url
    names = []

    def note(model, **_):
        names.append(model.name)

    client.meta.events.register("before-call.s3", note)
    return names.count


def test_deleting_or_recreating_bucket_keeps_remote_objects(versioned):
    """Finds: old changes of a bucket that are read as if they were about its successor."""
    far = versioned
    rule = {"name": "out", "bucket": far.bucket.name, "region": far.save()}
    rule_writes.save_rule(**rule, version_deletes=False)
    versions = {key: far.put(key).version_id for key in ("a", "b")}
    far.send()
    for key, version_id in versions.items():
        object_writes.delete_object(bucket=far.bucket, key=key, version_id=version_id)
    bucket_writes.delete_bucket(bucket=far.bucket)
    far.send()
    assert far.read("a") == far.read("b") == b"x"

    far.bucket = bucket_writes.create_bucket(name=far.bucket.name)
    # The log is read again from its beginning.
    rule_writes.save_rule(**rule, version_deletes=False, forwards=True)
    far.put("a", b"new")
    far.send()
    assert (far.read("a"), far.read("b")) == (b"new", b"x")
    object_writes.delete_object(bucket=far.bucket, key="a")
    far.send()
    assert (far.head("a"), far.read("b")) == (None, b"x")
    assert far.waiting() == []


def test_pending_change_of_deleted_bucket_leaks_no_data_of_next_owner(far):
    far.send()
    far.put("private")
    object_writes.delete_objects(far.bucket, [object_writes.DeleteRequest("private")])
    bucket_writes.delete_bucket(bucket=far.bucket)
    far.bucket = bucket_writes.create_bucket(name=far.bucket.name, owner="bob")
    far.put("private", b"of bob")
    far.send()
    assert (far.head("private"), far.waiting()) == (None, [])
