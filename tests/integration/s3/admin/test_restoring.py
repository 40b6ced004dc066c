"""A job restores deleted objects, or a bucket to a point in time."""

import json
from datetime import timedelta

import pytest

from replication.jobs import turns
from replication.models import CopyJob
from rs3gw.common import clock
from tests.integration.s3.in_process import client_of_views
from tests.integration.s3.restore_jobs import restore


@pytest.fixture
def s3(api):
    client = client_of_views()
    client.create_bucket(Bucket="photos")
    enabled = {"Status": "Enabled"}
    client.put_bucket_versioning(Bucket="photos", VersioningConfiguration=enabled)
    return client


@pytest.fixture
def before(s3):
    """A moment at which `a` and `b` were there, and `c` was not; `a` was deleted later."""
    for key in ("a", "b"):
        s3.put_object(Bucket="photos", Key=key, Body=f"old {key}")
    clock.sleep(0.01)
    moment = clock.utcnow()
    clock.sleep(0.01)
    s3.delete_object(Bucket="photos", Key="a")
    s3.put_object(Bucket="photos", Key="b", Body="new b")
    s3.put_object(Bucket="photos", Key="c", Body="new c")
    return moment


def contents(s3):
    listed = s3.list_objects_v2(Bucket="photos").get("Contents", [])
    return {
        one["Key"]: s3.get_object(Bucket="photos", Key=one["Key"])["Body"].read().decode()
        for one in listed
    }


def test_objects_deleted_after_given_time_are_restored(api, s3, before):
    job = restore(api, since=before.isoformat())
    assert (job.state, job.sent_objects, job.percent) == ("done", 1, 100)
    assert contents(s3) == {"a": "old a", "b": "new b", "c": "new c"}


def test_objects_deleted_before_given_time_stay_deleted(api, s3, before):
    restore(api, since=clock.utcnow().isoformat())
    assert "a" not in contents(s3)


def test_every_object_is_restored_to_its_earlier_state(api, s3, before):
    assert restore(api, as_of=before.isoformat()).sent_objects == 2
    assert contents(s3) == {"a": "old a", "b": "old b", "c": "new c"}
    assert restore(api, as_of=before.isoformat()).sent_objects == 0


def test_restore_is_limited_to_given_folder(api, s3, before):
    restore(api, as_of=before.isoformat(), prefix="b")
    assert contents(s3) == {"b": "old b", "c": "new c"}


def test_invalid_restore_is_refused(api, s3):
    future = (clock.utcnow() + timedelta(days=1)).isoformat()
    assert "a moment in the past" in restore(api, since=future)
    assert "either since or as_of" in restore(api)
    s3.create_bucket(Bucket="plain")
    body = json.dumps({"since": "2026-01-01T00:00:00Z"})
    answer = api.post("/api/buckets/plain/restore/", body, content_type="application/json")
    assert "keeps no versions" in answer.content.decode()


def test_admin_starts_restore_job(console, s3, before):
    listing = console.get("/admin/buckets/browse/?bucket=photos&deleted=1").content.decode()
    assert "Restore many objects" in listing
    page = "/admin/buckets/restore/?bucket=photos"
    assert "Time zone" in console.get(page).content.decode()
    assert "This field is required" in console.post(page, {"what": "since"}).content.decode()
    given = {"what": "since", "moment": before.strftime("%Y-%m-%dT%H:%M")}
    assert "The job has started" in console.post(page, given, follow=True).content.decode()
    turns.run_time_slice(CopyJob.objects.get())
    assert "a" in contents(s3)
