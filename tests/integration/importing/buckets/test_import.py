"""Importing a bucket from any S3 server while clients use it."""

import hashlib
from io import StringIO
from unittest.mock import patch

import pytest
from botocore.exceptions import ClientError

from replication.jobs import controls, turns
from replication.log.errors import ControlError, KeyClaimed
from replication.log.writes import bucket_writes
from replication.models import ReplicationRegion
from replication.regions.connections import region_writes
from rs3gw.importing.buckets import fetch_on_read, import_jobs
from rs3gw.importing.core.import_plan import Options
from rs3gw.storage import selectors
from rs3gw.storage.models import ObjectVersion
from tests.helpers.command_lines import call_rs3gw
from tests.helpers.fixtures.s3_endpoint import Far
from tests.integration.replication.import_steps import (
    entry_of,
    put_large,
    read,
    run_import,
)
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def origin(node, server, request):
    """Return a server with a bucket that is to come here."""
    far = Far(server)
    far.save()
    far.name = f"i{abs(hash(request.node.nodeid)) % 10**12}"
    far.client.create_bucket(Bucket=far.name)
    far.put = lambda key, data, **more: far.client.put_object(
        Bucket=far.name, Key=key, Body=data, **more
    )
    return far


def start_import(origin, **options):
    wanted = Options(source=origin.name, **options)
    return import_jobs.start(bucket="here", region="far", options=wanted, author="ann")


def use_early(origin):
    """Read, write and delete here before anything has come."""
    s3 = client_of_views()
    fetch_on_read.forget()
    # Nothing has come yet: what is read is fetched, what is written or deleted stays so.
    assert s3.head_object(Bucket="here", Key="late")["ContentLength"] == 3
    assert entry_of("late") is None
    assert s3.get_object(Bucket="here", Key="late")["Body"].read() == b"old"
    assert read("late") == b"old"
    s3.put_object(Bucket="here", Key="overwritten", Body=b"new")
    s3.delete_object(Bucket="here", Key="deleted")
    for key in ("deleted", "never there"):
        with pytest.raises(ClientError, match="NoSuchKey"):
            s3.get_object(Bucket="here", Key=key)
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.put_object(Bucket="here", Key="changed", Body=b"x", IfNoneMatch="*")
    return s3


def test_bucket_is_usable_during_import(origin):
    origin.put(
        "a/ä b+c",
        b"hello",
        ContentType="text/plain",
        CacheControl="no-store",
        Metadata={"color": "blue"},
        Tagging="team=red",
    )
    for key in ("changed", "deleted", "late", "overwritten"):
        origin.put(key, b"old")
    large, tag = put_large(origin, "large")
    job = start_import(origin)
    with pytest.raises(ControlError, match="already running"):
        start_import(origin)
    s3 = use_early(origin)

    job = run_import(job)
    assert (job.state, job.phase) == ("running", "ready")
    assert "finish" in import_jobs.operator_advice(job)
    assert job.total_objects == job.done_objects == 6
    assert job.total_bytes == job.done_bytes == 5 + 4 * 3 + len(large)
    first = entry_of("a/ä b+c")
    assert read(first.key) == b"hello"
    assert first.etag == hashlib.md5(b"hello").hexdigest()
    assert (first.headers.content_type, first.headers.cache_control) == ("text/plain", "no-store")
    assert (first.headers.metadata, first.headers.tags) == ({"color": "blue"}, {"team": "red"})
    assert read("large") == large and entry_of("large").etag == tag
    assert (read("overwritten"), read("deleted")) == (b"new", None)

    # Somebody still writes there; then the last clients move, and the import is finished.
    origin.put("changed", b"newer")
    origin.put("added", b"added")
    origin.client.delete_object(Bucket=origin.name, Key="late")
    import_jobs.finish(job, author="ann")
    job = run_import(job)
    assert job.state == "done"
    assert (read("changed"), read("added"), read("late")) == (b"newer", b"added", b"old")
    assert (read("overwritten"), read("deleted")) == (b"new", None)
    assert job.causes == {"written here": 1, "deleted here": 1, "deleted at the source": 1}
    assert (job.repaired, job.left) == (2, 0)
    origin.put("too late", b"x")
    fetch_on_read.forget()
    with pytest.raises(ClientError, match="NoSuchKey"):
        s3.get_object(Bucket="here", Key="too late")


def test_read_succeeds_during_concurrent_import_of_same_object(origin, monkeypatch):
    def is_busy(*_):
        raise KeyClaimed

    origin.put("wanted", b"old")
    start_import(origin)
    monkeypatch.setattr(fetch_on_read, "import_version", is_busy)
    fetch_on_read.forget()

    assert client_of_views().get_object(Bucket="here", Key="wanted")["Body"].read() == b"old"
    assert entry_of("wanted") is None


def test_versions_are_imported_once_in_order_with_bucket_encryption(origin):
    s3 = client_of_views()
    s3.create_bucket(Bucket="here")
    by_default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(
        Bucket="here", ServerSideEncryptionConfiguration={"Rules": [by_default]}
    )
    origin.client.put_bucket_versioning(
        Bucket=origin.name, VersioningConfiguration={"Status": "Enabled"}
    )
    for data in (b"one", b"two"):
        origin.put("k", data)
    origin.client.delete_object(Bucket=origin.name, Key="k")
    origin.put("other", b"x")
    large, tag = put_large(origin, "large")
    job = run_import(start_import(origin, has_versions=True, bytes_per_second=10**9))
    assert read("k") is None
    import_jobs.finish(job, author="ann")
    assert run_import(job).state == "done"
    assert (read("other"), read("large"), entry_of("large").etag) == (b"x", large, tag)
    assert {entry_of(key).headers.encryption["alg"] for key in ("other", "large")} == {"AES256"}
    found = ObjectVersion.objects.filter(key="k").order_by("hlc")
    assert list(found.values_list("state", "size_bytes")) == [
        ("live", 3),
        ("live", 3),
        ("marker", 3),
    ]
    assert job.causes == {}


def test_import_can_be_paused_resumed_and_cancelled(origin):
    origin.put("k", b"x")
    job = start_import(origin)
    controls.pause(job, author="ann")
    assert run_import(job).state == "paused" and read("k") is None
    controls.resume(job, author="ann")
    origin.client.delete_object(Bucket=origin.name, Key="k")
    origin.client.delete_bucket(Bucket=origin.name)
    turns.run_time_slice(job)
    job.refresh_from_db()
    assert "has no bucket" in job.last_error
    with pytest.raises(ControlError, match="here is being imported"):
        region_writes.delete_region(region=ReplicationRegion.objects.get(name="far"))
    controls.cancel(job, author="ann")
    assert run_import(job).state == "cancelled"


def test_imports_are_controlled_by_rest_and_command_line(origin, admin_client, tmp_path):
    origin.put("k", b"x")
    asked = {"bucket": "here", "region": "far", "source_bucket": origin.name}
    answer = admin_client.post("/api/imports/", asked, content_type="application/json")
    assert answer.status_code == 201, answer.content
    assert answer.json()["options"]["reads_through"] is True
    job = run_import(import_jobs.find("here"))
    assert "finish" in admin_client.get("/api/imports/here/").json()["advice"]
    [work] = [one for one in admin_client.get("/api/work/").json() if "here" in one["title"]]
    assert work["actions"] == ["finish", "pause", "cancel"]
    page = admin_client.post("/admin/work/finish/", {"work": work["work_id"]}, follow=True)
    assert "last differences" in page.content.decode()
    assert admin_client.post("/api/imports/here/finish/").status_code == 200
    assert run_import(job).state == "done"
    secret = tmp_path / "secret"
    secret.write_text("another secret")
    said = StringIO()
    words = ["start", "there", "--from", "minio", "--endpoint", origin.server.url]
    words += ["--access-key", "k", "--secret-key-file", str(secret), "--limit", "1MiB", "--json"]
    call_rs3gw("import_bucket", *words, stdout=said)
    assert '"bytes_per_second": 1048576' in said.getvalue()
    assert "another secret" not in said.getvalue()


def delete_unaware_of_import():
    """Delete the bucket as a node does that has not heard of the import yet."""
    with patch.object(import_jobs, "check_deletion"):
        bucket_writes.delete_bucket(bucket=selectors.get_bucket("here"))


def test_import_ignores_bucket_recreated_by_another_account(origin):
    origin.put("private", b"of the first owner")
    job = start_import(origin)
    for owner, is_served in (("root", True), ("bob", False)):
        delete_unaware_of_import()
        assert import_jobs.operator_advice(job).endswith("was deleted. Cancel the import.")
        bucket = bucket_writes.create_bucket(name="here", owner=owner)
        fetch_on_read.forget()
        assert bool(fetch_on_read.find_at_source(bucket, "private", is_stored=False)) == is_served
    turns.run_jobs([job])
    assert (job.state, selectors.is_bucket_empty(bucket)) == ("cancelled", True)
    assert "another team has its name" in job.last_error


def test_import_into_deleted_bucket_removes_source_region(origin):
    start_import(origin)
    delete_unaware_of_import()
    region_writes.delete_region(region=ReplicationRegion.objects.get(name="far"))
    assert not ReplicationRegion.objects.exists()
