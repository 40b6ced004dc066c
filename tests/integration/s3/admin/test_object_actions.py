"""Selected objects are moved, renamed, deleted, downloaded and previewed."""

import io
import zipfile

import pytest

from replication.jobs import turns
from replication.log.writes import bucket_writes, object_writes
from replication.models import CopyJob
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.admin import deleting
from rs3gw.storage.errors import StorageBusy
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def s3(bucket):
    client = client_of_views()
    for key in ("a", "a/1", "a/2", "ab", "b/2"):
        client.put_object(Bucket="photos", Key=key, Body=key.encode(), Tagging="t=1")
    return client


def contents(s3, bucket="photos"):
    keys = [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode() for key in keys}


def start(api, what, **order):
    return api.post(f"/api/buckets/photos/{what}/", order, content_type="application/json")


def finish():
    """Run the job one key per turn, as if it were interrupted repeatedly."""
    job = CopyJob.objects.get(state="running")
    for _ in range(10):
        turns.run_time_slice(job, seconds_max=0)
    assert job.state == "done", job.last_error
    return job


def test_move_job_skips_keys_that_exist_at_destination(api, s3):
    start(api, "move", prefix="a/", to_prefix="b/")
    job = finish()
    assert contents(s3) == {"a": "a", "a/2": "a/2", "ab": "ab", "b/1": "a/1", "b/2": "b/2"}
    assert (job.done_objects, job.total_objects, job.sample[0]["key"]) == (1, 2, "a/2")
    assert s3.get_object_tagging(Bucket="photos", Key="b/1")["TagSet"][0]["Key"] == "t"


def test_move_resumes_after_failure_between_copy_and_delete(api, s3, monkeypatch):
    def fail(*_):
        raise StorageBusy

    start(api, "move", names=["a/", "a"], to_prefix="c/")
    with monkeypatch.context() as patch:
        patch.setattr(object_writes, "delete_objects", fail)
        turns.run_time_slice(CopyJob.objects.get())
    assert finish().last_error == ""
    assert list(contents(s3)) == ["ab", "b/2", "c/a", "c/a/1", "c/a/2"]


def test_move_applies_encryption_and_quota_of_destination_bucket(api, s3):
    safe = bucket_writes.create_bucket(name="safe")
    bucket_writes.put_bucket_setting(bucket=safe, name="encryption", value="AES256 false")
    api.patch("/api/buckets/safe/", {"quota_objects": 1}, content_type="application/json")
    start(api, "move", prefix="a/", to_prefix="", to_bucket="safe")
    assert finish().causes == {"over the quota": 1}
    assert contents(s3, "safe") == {"1": "a/1"} and "a/2" in contents(s3)
    assert s3.head_object(Bucket="safe", Key="1")["ServerSideEncryption"] == "AES256"


def test_move_stops_when_another_account_owns_the_destination_name(api, s3):
    safe, before = bucket_writes.create_bucket(name="safe"), contents(s3)
    start(api, "move", prefix="a/", to_prefix="", to_bucket="safe")
    bucket_writes.delete_bucket(bucket=safe)
    bucket_writes.create_bucket(name="safe", owner="bob")
    assert "another team has its name" in finish().last_error
    assert contents(s3) == before


def test_invalid_job_specs_are_refused(api, s3):
    assert start(api, "move", prefix="a/", to_prefix="a/in/").status_code == 400
    assert start(api, "move", to_prefix="", to_bucket="missing").status_code == 404
    assert start(api, "delete-objects").status_code == 400
    assert start(api, "delete-objects", prefix="a", names=[]).status_code == 400
    assert start(api, "empty", prefix="a", delete_bucket=True).status_code == 400
    assert not CopyJob.objects.exists()


def test_admin_renames_an_object_and_a_folder(console, s3):
    page, to = "/admin/buckets/move/?bucket=photos", {"to_bucket": "photos"}
    assert "ab already exists" in console.post(page + "&key=a", {**to, "name": "ab"}).text
    console.post(page + "&key=a", {**to, "name": "a2"})
    console.post(page, {**to, "folder": "a%2F", "name": "x", "to_folder": "/old"})
    console.post(page, {**to, "name": "nothing-selected"})
    assert list(contents(s3)) == ["a2", "ab", "b/2", "old/x/1", "old/x/2"]


def test_large_folder_is_deleted_by_a_job_and_restored(console, s3, monkeypatch):
    monkeypatch.setattr(deleting, "INLINE_DELETES_MAX", 1)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    before, page = contents(s3), "/admin/buckets/delete-objects/?bucket=photos"
    console.post(page, {"confirmed": "yes"})
    console.post(page, {"folder": "a%2F", "confirmed": "yes"})
    finish()
    assert list(contents(s3)) == ["a", "ab", "b/2"]
    page, since = "/admin/buckets/restore/?bucket=photos", {"moment": "24.12.2020 18:00"}
    assert "2 objects would" in console.post(page, {**since, "what": "since", "count": ""}).text
    console.post(page, {**since, "what": "since"})
    finish()
    assert contents(s3) == before


def test_zip_file_unpacks_into_its_own_folder(api, s3, bucket, put_object):
    for key in ("a/../../up", "a//root", "a/C:\\x"):
        put_object(bucket, key)
    put_object(bucket, "a/empty/", b"")
    answer = api.get("/api/buckets/photos/object/content/zip/?prefix=a/")
    archive = zipfile.ZipFile(io.BytesIO(answer.getvalue()))
    assert archive.namelist() == ["%2E%2E/%2E%2E/up", "%2F/root", "1", "2", "C%3A%5Cx", "empty/"]
    assert archive.read("2") == b"a/2"


def test_only_media_are_served_for_previews(console, s3):
    for stored, served in (
        ("text/html", "application/octet-stream"),
        ("video/x+xml", "application/octet-stream"),
        ("image/svg+xml", "image/svg+xml"),
        ("binary/octet-stream", "image/png"),
    ):
        s3.put_object(Bucket="photos", Key="p.png", Body=b"<script>1</script>", ContentType=stored)
        answer = console.get("/api/buckets/photos/object/content/?key=p.png&preview=true")
        assert answer["Content-Type"] == served
        assert answer["Content-Security-Policy"].startswith("sandbox;")
        assert "<script>1" not in console.get("/admin/buckets/object/?bucket=photos&key=p.png").text


def test_viewer_cannot_download_or_move_objects(client, s3):
    client.force_login(people.make_person(username="vera", role=Role.VIEWER))
    assert "Preview" not in client.get("/admin/buckets/object/?bucket=photos&key=a").text
    assert client.get("/api/buckets/photos/object/content/zip/").status_code == 403
    for page in ("download", "move"):
        assert client.get(f"/admin/buckets/{page}/?bucket=photos&key=a").status_code == 403
    assert start(client, "move", to_prefix="x").status_code == 403
