"""A bucket can be read and restored as it was, and no access key can destroy its history."""

import io
import json
import zipfile
from dataclasses import replace
from datetime import timedelta

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError
from django.contrib.auth import get_user_model

from replication.jobs import turns
from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch
from replication.log.receiving import applier
from replication.log.receiving.copy_on_join import inline_bodies_of
from replication.models import CopyJob
from replication.regions.conflicts import resolving
from replication.regions.transforms.core.event_rewriting import restoration_event, withdrawal_event
from rs3gw.common import clock
from rs3gw.common.vector_clock import VectorClock
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.lifecycle.expiry_run import Checkpoint, LifecycleScan
from rs3gw.s3.views import endpoint
from rs3gw.storage import selectors
from rs3gw.storage.core.bucket_name_rules import point_in_time_name
from tests.integration.s3.in_process import client_of_views
from tests.integration.s3.restore_jobs import restore
from tests.integration.s3.sample_policies import client_of, policy

THEN = {"a": "old a", "b": "old b", "dir/c": "old dir/c", "same": "old same"}
NOW = {"b": "encrypted", "new/note": "encrypted", "same": "old same"}
DAY_SECONDS = 60


@pytest.fixture
def wait(monkeypatch, settings):
    """A function that moves the clock on; a day lasts a minute."""
    settings.RS3GW_LIFECYCLE_DAY_SECONDS = DAY_SECONDS
    now_ms, ahead = clock.now_ms, []
    monkeypatch.setattr(clock, "now_ms", lambda: now_ms() + 1000 * sum(ahead))
    monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(clock.now_ms()))
    return ahead.append


def keep(api, **fields):
    return api.put("/api/buckets/photos/history/", fields, content_type="application/json")


@pytest.fixture
def s3(api, wait):
    client = client_of_views()
    client.create_bucket(Bucket="photos")
    client.put_object(Bucket="photos", Key="same", Body="old same")
    assert keep(api, days=3).json()["days"] == 3
    return client


@pytest.fixture
def moment(s3, wait):
    """A time at which the bucket held `THEN`; it holds `NOW`."""
    for key in ("a", "b", "b", "dir/c", "gone/d"):
        s3.put_object(Bucket="photos", Key=key, Body=f"old {key}")
    s3.delete_object(Bucket="photos", Key="gone/d")
    wait(2)
    found = clock.utcnow().replace(microsecond=0)
    wait(2)
    for key in ("a", "dir/c"):
        s3.delete_object(Bucket="photos", Key=key)
    for key in ("b", "new/note"):
        s3.put_object(Bucket="photos", Key=key, Body="encrypted")
    return found


@pytest.fixture
def view(moment):
    return point_in_time_name("photos", moment)


def contents(s3, bucket="photos"):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, MaxKeys=2)
    keys = [one["Key"] for page in pages for one in page.get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode() for key in keys}


def versions(s3):
    found = s3.list_object_versions(Bucket="photos")
    both = found["Versions"] + found.get("DeleteMarkers", [])
    return [{"Key": one["Key"], "VersionId": one["VersionId"]} for one in both]


def error_of(call, **arguments):
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response["Error"]["Code"]


def run_lifecycle():
    LifecycleScan(now=clock.utcnow(), day_seconds=DAY_SECONDS, start=Checkpoint()).run(
        is_acting=True
    )


def test_clients_list_read_and_copy_from_point_in_time_view(s3, view):
    assert (contents(s3, view), contents(s3)) == (THEN, NOW)
    top = s3.list_objects(Bucket=view, Delimiter="/")
    assert (top["Name"], top["CommonPrefixes"]) == (view, [{"Prefix": "dir/"}])
    assert s3.get_object(Bucket=view, Key="b", Range="bytes=0-2")["Body"].read() == b"old"
    for key in ("new/note", "gone/d"):
        assert error_of(s3.get_object, Bucket=view, Key=key) == "NoSuchKey"
    for key in THEN:
        s3.copy_object(Bucket="photos", Key=key, CopySource=f"{view}/{key}")
    assert contents(s3) == NOW | THEN


def test_point_in_time_view_uses_cors_rules_of_its_bucket(s3, view, rf):
    rule = {"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(Bucket="photos", CORSConfiguration={"CORSRules": [rule]})
    headers = {"Origin": "https://example.com", "Access-Control-Request-Method": "GET"}
    assert endpoint(rf.options(f"/{view}/b", headers=headers)).status_code == 200


def test_access_key_policy_also_limits_point_in_time_view(view):
    s3 = client_of("root", policy=policy(["s3:GetObject", "s3:PutObject", "s3:ListBucket"]))
    assert contents(s3) == NOW
    assert error_of(s3.list_objects, Bucket=view) == "AccessDenied"
    for key in ("a", "same", "missing"):
        copy = {"Bucket": "photos", "Key": "copy", "CopySource": f"{view}/{key}"}
        assert error_of(s3.get_object, Bucket=view, Key=key) == "AccessDenied"
        assert error_of(s3.copy_object, **copy) == "AccessDenied"


def test_point_in_time_view_is_read_only_and_needs_valid_time(s3, view):
    for call in (s3.put_object, s3.delete_object, s3.create_multipart_upload):
        assert error_of(call, Bucket=view, Key="b") == "AccessDenied"
    assert error_of(s3.delete_bucket, Bucket=view) == "AccessDenied"
    assert error_of(s3.create_bucket, Bucket=view) == "InvalidBucketName"
    assert error_of(s3.list_objects, Bucket="photos--at-20261340-1000") == "InvalidBucketName"
    assert error_of(s3.list_objects, Bucket="photos--at-99990101-1000") == "InvalidRequest"
    assert error_of(s3.list_objects, Bucket="other--at-20200101-1000") == "NoSuchBucket"
    assert contents(s3, "photos--at-00010101-0000") == {}


def test_point_in_time_view_requires_version_permissions(api, s3, view):
    def allow(*actions):
        resources = ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]
        statement = {"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources}
        body = {"document": json.dumps({"Statement": [statement]})}
        api.put("/api/buckets/photos/settings/policy/", body, content_type="application/json")

    s3.meta.events.register_first("choose-signer.s3", lambda **_: UNSIGNED)
    allow("s3:GetObject", "s3:PutObject", "s3:ListBucket")
    assert contents(s3) == NOW
    assert error_of(s3.list_objects, Bucket=view) == "AccessDenied"
    for key in ("a", "same", "never"):
        assert error_of(s3.get_object, Bucket=view, Key=key) == "AccessDenied"
        source = f"{view}/{key}"
        assert (
            error_of(s3.copy_object, Bucket="photos", Key="x", CopySource=source) == "AccessDenied"
        )
    allow("s3:GetObjectVersion", "s3:ListBucketVersions")
    assert contents(s3, view) == THEN


def test_bucket_owner_cannot_delete_protected_version_history(api, s3, view, wait):
    every = versions(s3)
    answer = s3.delete_objects(
        Bucket="photos", Delete={"Objects": every}, BypassGovernanceRetention=True
    )
    assert [one["Code"] for one in answer["Errors"]] == ["AccessDenied"] * len(every)
    assert error_of(s3.delete_object, Bucket="photos", **every[0]) == "AccessDenied"
    off = {"VersioningConfiguration": {"Status": "Suspended"}}
    assert error_of(s3.put_bucket_versioning, Bucket="photos", **off) == "InvalidBucketState"
    assert error_of(s3.delete_bucket, Bucket="photos") == "BucketNotEmpty"
    rule = {"Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [rule]})
    wait(DAY_SECONDS + 1)
    run_lifecycle()
    assert (versions(s3), contents(s3, view)) == (every, THEN)
    keep(api, days=0)
    run_lifecycle()
    assert contents(s3, view) == {"same": "old same"}


def test_empty_bucket_with_history_cannot_be_deleted(api, bucket):
    keep(api, days=1)
    assert error_of(client_of_views().delete_bucket, Bucket="photos") == "AccessDenied"


def test_history_retention_counts_from_time_version_was_replaced(api, s3, view, wait):
    wait(4 * DAY_SECONDS)
    before = versions(s3)
    run_lifecycle()
    assert versions(s3) == before
    s3.put_object(Bucket="photos", Key="same", Body="replaced today")
    assert (
        error_of(s3.delete_object, Bucket="photos", Key="same", VersionId="null") == "AccessDenied"
    )
    keep(api, days=3, delete_older=True)
    run_lifecycle()
    run_lifecycle()
    assert [one["Key"] for one in versions(s3)] == ["b", "new/note", "same", "same"]
    assert contents(s3, point_in_time_name("photos", clock.utcnow() - timedelta(minutes=2))) == NOW
    assert error_of(s3.list_objects, Bucket=view) == "InvalidRequest"


def from_europe(key, seq, **changes):
    """Return the event by which another region writes over the current version of a key."""
    bucket = selectors.get_bucket("photos")
    old = selectors.find_version(bucket, key)
    changes.setdefault("context", old.context.with_dot(old.actor, old.seq))
    new = replace(old, actor=7 << 20, seq=seq, hlc=old.hlc + 1, **changes)
    return entry_conversion.event_from_entry(new, bucket, origin_region="eu-west-1")


def receive(event):
    batch = Batch(sender_node="eu-1", sender_region="eu-west-1", cluster_id="", events=(event,))
    batch = replace(batch, inline_bodies=inline_bodies_of([event]))
    return applier.apply_batch(batch, applier.Sender(node_id="eu-1", region="eu-west-1"))[0].code


def test_replicated_deletes_cannot_remove_protected_version_history(s3, view, region):
    copy = from_europe("b", 1, version_id="copy")
    assert receive(copy) == "applied"
    before = versions(s3)
    assert receive(from_europe("b", 2, is_tombstone=True)) == "superseded"
    assert receive(withdrawal_event(copy, copy.hlc + 1)) == "superseded"
    assert receive(from_europe("same", 3)) == "parked"
    assert versions(s3) == before
    assert receive(from_europe("b", 4, version_id="marker", is_delete_marker=True)) == "applied"
    assert contents(s3, view) == THEN
    # A rule that renames the key gets its copy there, and the former one stays.
    assert receive(replace(restoration_event(copy, copy.hlc + 1), key="moved")) == "applied"
    for key in ("b", "moved"):
        assert s3.head_object(Bucket="photos", Key=key, VersionId="copy")["VersionId"] == "copy"


def test_point_in_time_view_shows_conflict_winner(s3, region, wait):
    bucket = selectors.get_bucket("photos")
    resolving.save_strategy(bucket=bucket, kind="custom", resolver="region us-east-1", author="")
    receive(from_europe("same", 1, version_id="m", is_delete_marker=True, context=VectorClock()))
    wait(2)
    view = point_in_time_name("photos", clock.utcnow())
    assert contents(s3) == {"same": "old same"}
    wait(2)
    s3.delete_object(Bucket="photos", Key="same")
    assert contents(s3, view) == {"same": "old same"}


def test_job_restores_part_of_bucket_or_its_exact_state(api, s3, moment):
    restore(api, as_of=moment.isoformat(), names=["dir/", "a", "new"], delete_newer=True)
    assert contents(s3) == THEN | NOW
    s3.put_object(Bucket="photos", Key="same", Body="old same", Metadata={"pay": "here"})
    assert restore(api, as_of=moment.isoformat(), delete_newer=True).sent_objects == 2
    assert contents(s3) == THEN
    assert s3.head_object(Bucket="photos", Key="same")["Metadata"] == {}


def test_admin_shows_downloads_and_restores_past_versions(console, s3, moment, view):
    page = f"/admin/buckets/history/?bucket=photos&at={moment:%F+%T}"
    text = console.get(page).text
    for part in (view, "Deleted", "Unchanged", "Kept for 3 days", "Object Lock", "Delete guard"):
        assert part in text
    archive = zipfile.ZipFile(io.BytesIO(console.post(page, {"zip": ""}).getvalue()))
    assert {name: archive.read(name).decode() for name in archive.namelist()} == THEN
    assert "3 objects" in console.post(page).text
    console.post(page, {"object": "b", "confirmed": ""})
    turns.run_time_slice(CopyJob.objects.get())
    assert contents(s3) == NOW | {"b": "old b"}

    viewer = get_user_model().objects.create_user("viewer", is_staff=True)
    people.set_role(viewer, Role.VIEWER)
    console.force_login(viewer)
    assert view in console.get(page).text
    for action in ("zip", "confirmed"):
        assert console.post(page, {action: ""}).status_code == 403
    assert keep(console, days=0).status_code == 403


def test_history_setting_is_validated_audited_and_exported(api, console, bucket):
    assert keep(api, days=-1).status_code == keep(api, days=0, delete_older=True).status_code == 400
    console.post("/admin/buckets/setting/?bucket=photos&name=history", {"days": "7"})
    assert api.get("/api/buckets/photos/history/").json()["days"] == 7
    assert "history" in api.get("/api/audit/").text
    document = api.get("/api/config/?format=yaml").text
    body = {"configuration": document.replace("days: 7", "days: 9")}
    api.post("/api/config/apply/", body, content_type="application/json")
    assert api.get("/api/buckets/photos/history/").json()["days"] == 9
