"""A job empties a bucket or a folder of it, and leaves what is locked."""

import html
import json
from datetime import timedelta

import pytest

from replication.jobs import turns
from replication.models import CopyJob
from replication.regions import tasks
from rs3gw.common import clock
from rs3gw.s3.objects import bulk_jobs
from rs3gw.storage import listing
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def s3(api):
    client = client_of_views()
    client.create_bucket(Bucket="photos")
    return client


def empty(api, **fields):
    body = json.dumps(fields)
    answer = api.post("/api/buckets/photos/empty/", body, content_type="application/json")
    assert answer.status_code == 201, answer.content
    job = CopyJob.objects.get(name=answer.json()["name"])
    while job.state == "running":
        turns.run_time_slice(job)
    return job


def put(s3, *keys, bucket="photos"):
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=b"12345")


def versions_of(s3, bucket="photos"):
    return s3.list_object_versions(Bucket=bucket).get("Versions", [])


def test_bucket_is_emptied_and_can_be_deleted(api, s3):
    put(s3, "a", "b/1", "b/2")
    s3.create_multipart_upload(Bucket="photos", Key="m")
    job = empty(api)
    assert (job.state, job.percent, job.done_objects, job.done_bytes) == ("done", 100, 3, 15)
    assert str(job) == "Empty a bucket: photos"
    s3.delete_bucket(Bucket="photos")


def test_folder_is_emptied(api, s3):
    put(s3, "a", "b", "b/1", "b/2", "c")
    empty(api, prefix="b/")
    assert [found["Key"] for found in versions_of(s3)] == ["a", "b", "c"]


def test_emptying_deletes_noncurrent_versions_and_keeps_locked_ones(api, s3):
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    until = clock.utcnow() + timedelta(days=1)
    put(s3, "a", "a", "b", bucket="locked")
    kept = s3.put_object(
        Bucket="locked",
        Key="a",
        Body=b"kept",
        ObjectLockMode="COMPLIANCE",
        ObjectLockRetainUntilDate=until,
    )
    s3.delete_object(Bucket="locked", Key="b")
    answer = api.post("/api/buckets/locked/empty/", "{}", content_type="application/json")
    job = CopyJob.objects.get(name=answer.json()["name"])
    turns.run_time_slice(job)
    assert (job.state, job.left, job.last_error) == ("done", 1, "1 locked version stays.")
    assert job.sample == [{"bucket": "locked", "key": "a", "cause": "locked"}]
    left = s3.list_object_versions(Bucket="locked")
    assert [found["VersionId"] for found in left["Versions"]] == [kept["VersionId"]]
    assert "DeleteMarkers" not in left


def test_objects_written_after_job_start_are_kept(api, s3, monkeypatch):
    put(s3, "a")
    answer = api.post("/api/buckets/photos/empty/", "{}", content_type="application/json")
    put(s3, "b")
    twice = api.post("/api/buckets/photos/empty/", "{}", content_type="application/json")
    assert "already running" in twice.content.decode()
    job = CopyJob.objects.get(name=answer.json()["name"])
    turns.run_time_slice(job)
    assert [found["Key"] for found in versions_of(s3)] == ["b"]


def test_generic_jobs_endpoint_refuses_bucket_emptying_job(api, s3):
    order = json.dumps({"kind": "empty", "bucket": "photos"})
    answer = api.post("/api/jobs/", order, content_type="application/json")
    assert answer.status_code == 400
    assert "/api/buckets/{name}/empty/" in answer.content.decode()


def test_admin_previews_deletions_and_starts_the_job(console, s3):
    put(s3, "b/1", "b/2", "c")
    page = "/admin/buckets/empty/?bucket=photos&prefix=b/"
    assert "2 objects" in console.get(page).content.decode()
    assert page in html.unescape(
        console.get("/admin/buckets/browse/?bucket=photos&prefix=b/").content.decode()
    ).replace("%2F", "/")
    answer = console.post(page, follow=True)
    assert "The job has started." in answer.content.decode()
    turns.run_time_slice(CopyJob.objects.get())
    assert [found["Key"] for found in versions_of(s3)] == ["c"]


def test_versions_beyond_one_page_are_counted_and_deleted(api, s3, monkeypatch):
    monkeypatch.setattr(listing, "PAGE_ROWS", 2)
    monkeypatch.setattr(bulk_jobs, "BATCH", 1)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    put(s3, *"aaaaabbbc")
    s3.delete_object(Bucket="photos", Key="c")
    assert api.get("/api/buckets/photos/empty/").json() == {"version_count": 10, "size_bytes": 45}
    assert empty(api, delete_bucket=True).done_objects == 10
    assert s3.list_buckets()["Buckets"] == []


def test_bucket_deletion_needs_typed_name_and_spares_new_writes(console, s3):
    put(s3, "a")
    page = "/admin/buckets/empty/?bucket=photos&delete=1"
    assert "Type photos to confirm." in console.post(page, {"name": "videos"}).text
    shown = console.post(page, {"name": "photos"})["Location"]
    put(s3, "b")
    tasks.work_on_jobs()
    assert "The bucket was not deleted. Clients have written" in console.get(shown).text
