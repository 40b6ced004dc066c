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


SELECTED = "/admin/buckets/restore/?bucket=photos&selected=1"


@pytest.fixture
def deleted(s3):
    for key in ("trip/a", "trip/raw/b", "trip2/a", "work/gone", "note", "note2"):
        s3.put_object(Bucket="photos", Key=key, Body=key)
        s3.delete_object(Bucket="photos", Key=key)
    s3.put_object(Bucket="photos", Key="work/kept", Body="work/kept")


def test_selected_deleted_folder_and_file_are_restored_and_no_others(console, s3, deleted):
    listing = console.get("/admin/buckets/browse/?bucket=photos&deleted=1").text
    assert "Restore selected" in listing and 'name="object" value="note"' in listing
    assert "folder work as ZIP" in listing and "folder trip as ZIP" not in listing
    ticked = {"folder": "trip%2F", "object": "note"}
    assert "3 objects would be restored" in console.post(SELECTED, ticked).text
    assert not CopyJob.objects.exists()

    console.post(SELECTED, ticked | {"confirmed": ""})
    turns.run_time_slice(CopyJob.objects.get())

    assert contents(s3) == {key: key for key in ("note", "trip/a", "trip/raw/b", "work/kept")}


def test_selection_without_deleted_objects_starts_no_job(console, deleted):
    later = {"folder": "trip%2F", "since": "in 1 h", "confirmed": ""}
    assert "0 objects would be restored" in console.post(SELECTED, later).text
    assert "Select at least one" in console.post(SELECTED, {"confirmed": ""}, follow=True).text
    assert not CopyJob.objects.exists()


@pytest.mark.parametrize("action", ["move", "delete-objects"])
def test_deleted_folder_is_not_reported_as_moved_or_deleted(console, deleted, action):
    form = {"folder": "trip%2F", "name": "tour", "to_bucket": "photos", "confirmed": ""}
    page = console.post(f"/admin/buckets/{action}/?bucket=photos", form, follow=True)
    assert "is deleted already" in page.text


def test_folder_is_not_renamed_to_a_slash(console, s3, deleted):
    form = {"folder": "work%2F", "name": "/", "to_folder": "old", "to_bucket": "photos"}
    assert "more than slashes" in console.post("/admin/buckets/move/?bucket=photos", form).text
    assert list(contents(s3)) == ["work/kept"]
