"""A listing of a bucket that is being imported from an S3 server is whole, or refused."""

import pytest
from botocore.exceptions import ClientError

from replication.jobs import controls
from replication.log.writes import bucket_writes
from rs3gw.importing.buckets import import_jobs, source_listings
from rs3gw.importing.core.import_plan import Options
from tests.helpers.fixtures.s3_endpoint import Far
from tests.integration.importing.listings import KEYS, all_listings, keys, pages
from tests.integration.replication.import_steps import run_import
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def old(node, server, request):
    far = Far(server)
    far.save()
    far.name = f"l{abs(hash(request.node.nodeid)) % 10**12}"
    far.client.create_bucket(Bucket=far.name)
    for key in KEYS:
        far.client.put_object(Bucket=far.name, Key=key, Body=b"old")
    return far


@pytest.fixture
def s3(node):
    return client_of_views()


def start(source, **options):
    return import_jobs.start(bucket="here", region="far", options=Options(source=source, **options))


def refused():
    return pytest.raises(ClientError, match="ServiceUnavailable")


def test_listings_equal_those_of_the_source_from_the_first_moment(old, s3):
    s3.create_bucket(Bucket="here")
    assert keys(s3, "here") == []
    job = start(old.name)
    assert keys(s3, "here") == KEYS

    controls.pause(job, author="ann")
    s3.get_object(Bucket="here", Key="b/2")
    assert s3.get_object(Bucket="here", Key="z", VersionId="null")["Body"].read() == b"old"
    assert all_listings(s3, "here", size=2) == all_listings(old.client, old.name)
    assert keys(s3, "here", Delimiter="|") == [key.replace("|1", "|") for key in KEYS]
    assert keys(s3, "here", Prefix="b/", StartAfter="c") == []

    controls.resume(job, author="ann")
    assert run_import(job).phase == "ready"
    old.client.put_object(Bucket=old.name, Key="late/1", Body=b"new")
    assert all_listings(s3, "here") == all_listings(old.client, old.name)


def test_listing_shows_what_clients_have_changed_here(old, s3):
    start(old.name)
    s3.put_object(Bucket="here", Key="a", Body=b"longer")
    s3.put_object(Bucket="here", Key="c/new", Body=b"")
    for key in ("b/1", "f/1", "z"):
        s3.delete_object(Bucket="here", Key=key)
    s3.delete_object(Bucket="here", Key="b0", VersionId="null")

    objects, groups = pages(s3, "list_objects_v2", "here", size=1, Delimiter="/")

    assert [(key, size) for key, _, size, _ in objects] == [("a", 6), ("a-1", 3), ("g|1", 3)]
    assert groups == ["b/", "c/", "d/", "e/"]


def test_slow_source_shortens_pages_and_loses_no_key(old, s3, monkeypatch):
    start(old.name)
    monkeypatch.setattr(source_listings, "LISTED_MAX", 4)
    asked = []

    def allow_one_request(listing):
        if listing in asked:
            raise source_listings.SourceTooSlow
        asked.append(listing)

    monkeypatch.setattr(source_listings._ServerListing, "_require_time", allow_one_request)

    assert s3.list_objects_v2(Bucket="here")["IsTruncated"]
    assert keys(s3, "here") == KEYS


def test_listing_is_refused_while_the_source_fails_until_the_import_is_cancelled(old, s3):
    job = start("no-such-bucket")
    for operation in ("list_objects", "list_objects_v2", "list_object_versions"):
        with refused():
            pages(s3, operation, "here")

    controls.cancel(job, author="ann")
    assert keys(s3, "here") == []


@pytest.mark.parametrize(
    ("options", "operation"),
    [({"reads_through": False}, "list_objects"), ({"has_versions": True}, "list_object_versions")],
)
def test_listing_that_the_source_cannot_complete_waits_for_the_copy(old, s3, options, operation):
    job = start(old.name, **options)
    with refused():
        pages(s3, operation, "here")

    run_import(job)
    controls.pause(job, author="ann")
    assert len(pages(s3, operation, "here", size=3)[0]) == len(KEYS)


def test_admin_and_rest_list_everything_and_refuse_work_on_a_part(old, s3, admin_client):
    start(old.name)

    listed = admin_client.get("/api/buckets/here/objects/").json()["objects"]
    assert [one["key"] for one in listed] == KEYS
    assert len(admin_client.get("/api/buckets/here/versions/").json()["versions"]) == len(KEYS)
    assert "a-1" in admin_client.get("/admin/buckets/browse/?bucket=here").text
    assert admin_client.get("/api/buckets/here/object/?key=z").json()["size_bytes"] == 3

    assert admin_client.get("/api/buckets/here/object/content/zip/").status_code == 503
    page = admin_client.get("/admin/buckets/empty/?bucket=here")
    assert (page.status_code, "is being imported" in page.text) == (503, True)


def test_bucket_is_not_empty_while_its_objects_are_at_the_source(old, s3):
    start(old.name)
    with pytest.raises(ClientError, match="BucketNotEmpty"):
        s3.delete_bucket(Bucket="here")


@pytest.mark.parametrize("name", ["amazon", "GCS"])
def test_source_that_ignores_delimiter_and_page_size_is_listed_whole(connect, s3, name):
    far = connect(name)
    for key in KEYS:
        far.put(key)
    far.send()
    bucket_writes.create_bucket(name="here")
    start("photos")

    assert keys(s3, "here", Delimiter="/", size=2) == keys(s3, "photos", Delimiter="/")
