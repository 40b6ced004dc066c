"""Pages of buckets and objects: content, permissions and query counts."""

import html
from urllib.parse import quote

import pytest
from django.urls import reverse

from replication.log.writes import bucket_writes, object_writes
from replication.regions.rules import rule_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role
from rs3gw.s3.accounts import access_keys
from rs3gw.storage import listing, selectors, usage
from rs3gw.storage.models import BucketUsage

EVIL = "a/\"><img src=x onerror='alert(1)'>\r\n\u202e .txt"


def at(page, **query):
    found = "&".join(f"{name}={quote(text, safe='')}" for name, text in query.items())
    return f"{reverse(f'admin:{page}')}?{found}"


@pytest.fixture
def versioned(bucket):
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    bucket.refresh_from_db()
    return bucket


def test_bucket_usage_is_shown_by_rest_and_metrics(bucket, put_object, console):
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    bucket.refresh_from_db()
    for key in ("a", "b", "b", "b", "b", "c"):
        put_object(bucket, key, b"12345")
    object_writes.delete_object(bucket=bucket, key="c")
    assert "counting" in console.get(reverse("admin:buckets")).content.decode()
    usage.measure()
    counted = BucketUsage.objects.get()
    assert (counted.object_count, counted.version_count, counted.size_bytes) == (2, 7, 30)
    assert console.get("/api/buckets/photos/").json()["usage"]["object_count"] == 2
    metrics = console.get("/metrics").content.decode()
    assert 'rs3gw_bucket_size_bytes{bucket="photos"} 30.0' in metrics


@pytest.mark.usefixtures("lasting_caches")
def test_page_query_count_is_constant(
    bucket, region, put_object, console, django_assert_max_num_queries
):
    rule_writes.save_rule(name="copy", bucket="photos", region=region)
    for number in range(30):
        put_object(bucket, f"{number:02}.jpg")
    for number in range(25):
        bucket_writes.create_bucket(name=f"bucket-{number}", owner="root")
    usage.measure()
    with django_assert_max_num_queries(22):
        assert "eu-west-1" in console.get(reverse("admin:buckets")).content.decode()
    with django_assert_max_num_queries(38):
        page = console.get(at("browse", bucket="photos")).content.decode()
    assert page.count("eu-west-1 waiting") == 30


def test_folder_page_lists_and_searches_its_direct_children(bucket, put_object, console):
    for key in ("top", "2026/a.jpg", "2026/b.jpg", "2026//odd", EVIL):
        put_object(bucket, key)
    page = console.get(at("browse", bucket="photos", prefix="2026/")).content.decode()
    assert "a.jpg" in page and "b.jpg" in page and "no name" in page and ">top<" not in page
    found = console.get(f"{at('browse', bucket='photos', find='b')}&in=2026%2F").content.decode()
    assert "b.jpg" in found and "a.jpg" not in found
    evil = console.get(at("browse", bucket="photos", prefix="a/")).content.decode()
    assert "<img src=x" not in evil and "U+202E" in evil
    assert console.get(at("browse", bucket="nowhere")).status_code == 404


def test_object_with_any_key_is_tagged_shared_and_deleted(bucket, put_object, console):
    access_keys.create_access_key()
    put_object(bucket, EVIL)
    page = at("object", bucket="photos", key=EVIL)
    tags = {"action": "tags", "name": ["tier", "", "b"], "value": ["gold", "lost", "2"]}
    assert console.post(page, tags).status_code == 302
    assert selectors.find_entry(bucket, EVIL).headers.tags == {"tier": "gold", "b": "2"}
    shared = console.post(page, {"action": "share", "lifetime": "86400"})
    assert "X-Amz-Expires=86400" in html.unescape(shared.content.decode())
    assert "no-store" in shared["Cache-Control"]
    question = console.post(
        at("delete-objects", bucket="photos", prefix="a/"), {"object": quote(EVIL, safe="")}
    )
    assert "This cannot be undone" in question.content.decode()
    assert selectors.find_entry(bucket, EVIL) is not None
    console.post(
        at("delete-objects", bucket="photos", prefix="a/"),
        {"object": quote(EVIL, safe=""), "confirmed": "yes"},
    )
    assert selectors.find_entry(bucket, EVIL) is None
    log = [row.changes[0] for row in AuditEntry.objects.order_by("number") if row.changes]
    assert [change["what"] for change in log] == ["object", "link", "object"]
    assert {change["name"] for change in log} == {f"photos/{EVIL}"}


def test_folder_is_created_and_deleted_recursively(versioned, put_object, console):
    console.post(at("new-folder", bucket="photos", prefix="2026/"), {"name": "may"})
    put_object(versioned, "2026/may/a.jpg")
    again = console.post(at("new-folder", bucket="photos", prefix="2026/"), {"name": "may"})
    assert "This folder already exists" in console.get(again["Location"]).content.decode()
    question = console.post(at("delete-objects", bucket="photos"), {"folder": "2026%2F"})
    assert "2 objects" in question.content.decode()
    chosen = {"object": ["2026%2Fmay%2F", "2026%2Fmay%2Fa.jpg"], "confirmed": "yes"}
    console.post(at("delete-objects", bucket="photos"), chosen)
    assert listing.list_keys(bucket=versioned).entries == []
    deleted = console.get(at("browse", bucket="photos", prefix="2026/may/", deleted="1"))
    assert "a.jpg" in deleted.content.decode()
    old = listing.list_versions(bucket=versioned, prefix="2026/may/a.jpg").entries[1]
    back = {"action": "restore", "version": old.version_id}
    console.post(at("object", bucket="photos", key="2026/may/a.jpg"), back)
    assert selectors.find_entry(versioned, "2026/may/a.jpg").sha256 == old.sha256


def test_page_permissions_match_rest_permissions(bucket, put_object, client):
    put_object(bucket, "a.jpg")
    content = "/api/buckets/photos/object/content/?key=a.jpg"
    client.force_login(people.make_person(username="vera", role=Role.VIEWER))
    page = client.get(at("browse", bucket="photos")).content.decode()
    assert "a.jpg" in page and "Upload" not in page and content not in page
    assert client.get(content).status_code == 403
    share = {"action": "share"}
    assert client.post(at("object", bucket="photos", key="a.jpg"), share).status_code == 403
    assert client.get(at("delete-objects", bucket="photos", key="a.jpg")).status_code == 403
    client.force_login(people.make_person(username="otto", role=Role.OPERATOR))
    assert "Upload" in client.get(at("browse", bucket="photos")).content.decode()
    assert client.get(content).status_code == 200
    assert client.get(at("delete-objects", bucket="photos", key="a.jpg")).status_code == 200
    assert client.post(at("access-user", user="root"), {"action": "new-key"}).status_code == 403
