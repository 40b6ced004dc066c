"""A copy looks like one on every page, and writes that exist only there are counted."""

import pytest

from replication.models import ReplicationRegion
from replication.regions.failover import bucket_copies
from replication.regions.rules import rule_writes
from rs3gw.storage import local_writes, selectors, usage
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.helpers.mirrors import activate_mirror, fail_over

SOURCE = "eu-west-1"
PAGES = (
    "buckets/",
    "buckets/browse/?bucket=photos",
    "buckets/object/?bucket=photos&key=copied",
    "buckets/settings/?bucket=photos",
    "buckets/history/?bucket=photos",
    "search/?q=photos",
    "search/?q=photos/cop",
    "storage/bucket/",
)
WRITE_BUTTONS = ("Upload<", "New folder", "Delete…", "Delete selected", "Rename or", "Save tags")


@pytest.fixture
def copy(bucket, region, put_object):
    """A bucket that the other region has made, with one of its objects."""
    put_object(bucket, "copied")
    ObjectVersion.objects.update(origin_region=SOURCE, listed_sum=None, entry_sum=None)
    Bucket.objects.update(region=SOURCE)
    return selectors.get_bucket("photos")


def status():
    return bucket_copies.copy_status(selectors.get_bucket("photos"))


def recount():
    usage.measure(seconds_max=60)


def test_source_bucket_is_not_reported_as_replica(bucket, region, put_object, api):
    put_object(bucket, "a")
    recount()
    assert api.get("/api/buckets/photos/").json()["copy"] is None
    assert api.get("/api/buckets/photos/unreturned-writes/").json()["keys"] == []


def test_standby_bucket_is_labelled_and_has_no_write_buttons(copy, console):
    activate_mirror(SOURCE, origin=SOURCE)
    for path in PAGES:
        text = console.get(f"/admin/{path}").text
        assert f"read-only copy of {SOURCE}" in text, path
        assert not [label for label in (*WRITE_BUTTONS, "Empty this") if label in text], path


@pytest.mark.parametrize("form", ["delete-objects", "move", "empty", "restore"])
def test_write_form_of_read_only_replica_bucket_redirects_with_reason(copy, console, form):
    activate_mirror(SOURCE, origin=SOURCE)
    page = console.get(f"/admin/buckets/{form}/?bucket=photos&key=copied", follow=True)
    assert page.redirect_chain
    assert "Nothing was stored" in page.text


def test_upload_link_for_read_only_replica_bucket_is_refused(copy, api):
    activate_mirror(SOURCE, origin=SOURCE)
    wish = {"key": "a", "method": "PUT", "is_for_this_address": True}
    response = api.post("/api/buckets/photos/presign/", wish, content_type="application/json")
    assert (response.status_code, response["x-rs3gw-main-site"]) == (503, SOURCE)


def test_local_write_to_one_way_replica_bucket_is_counted_and_listed(
    copy, put_object, console, api
):
    put_object(copy, "stray")
    assert status().unreturned_writes == 1
    recount()
    assert api.get("/api/buckets/").json()["results"][0]["copy"] == {
        "description": f"copy of {SOURCE}",
        "source_region": SOURCE,
        "is_read_only": False,
        "sends_writes_back": False,
        "unreturned_write_count": 1,
    }
    [listed] = api.get("/api/buckets/photos/unreturned-writes/").json()["keys"]
    assert listed["key"] == "stray"
    page = console.get("/admin/buckets/browse/?bucket=photos").text
    assert "never go back" in page
    assert "1 write exists only here" in page
    assert "key=stray" in console.get("/admin/buckets/unreturned-writes/?bucket=photos").text
    assert "1 write exists only in the copy of photos" in console.get("/admin/").text


def test_local_writes_to_replica_bucket_are_counted_and_listed_across_batches(
    copy, put_object, monkeypatch
):
    monkeypatch.setattr(usage, "STEP_ROWS", 2)
    for key in "abdef":
        put_object(copy, key)
    ObjectVersion.objects.filter(key="f").update(placing=STAND_IN + 1)
    recount()
    assert status().unreturned_writes == 4
    first = local_writes.list_local_keys(copy, limit=3)
    second = local_writes.list_local_keys(copy, start=first.next_start, limit=3)
    assert [one.key for one in (*first.keys, *second.keys)] == list("abde")
    assert not second.next_start


def test_reverse_rule_clears_warning_about_local_writes_to_replica_bucket(copy, region, put_object):
    put_object(copy, "stray")
    rule_writes.save_rule(name="back", bucket="photos", region=region)
    assert status().sends_writes_back
    assert not bucket_copies.writes_missing_at_source()


def test_locally_created_destination_bucket_counts_as_replica(copy, put_object, settings):
    Bucket.objects.update(region=settings.RS3GW_REGION)
    put_object(copy, "stray")
    recount()
    assert bucket_copies.writes_missing_at_source(SOURCE) == [
        bucket_copies.UnreturnedWrites("photos", SOURCE, 1)
    ]


def test_source_bucket_with_later_remote_writes_is_not_reported_as_replica(
    bucket, region, put_object
):
    put_object(bucket, "own")
    put_object(bucket, "theirs")
    ObjectVersion.objects.filter(key="theirs").update(origin_region=SOURCE)
    recount()
    assert status() is None


def test_replica_status_of_bucket_follows_failover_and_failback(copy, put_object, settings):
    activate_mirror(SOURCE, origin=SOURCE)
    fail_over(SOURCE, main=settings.RS3GW_REGION)
    assert status() is None
    put_object(selectors.get_bucket("photos"), "written as main")
    fail_over(SOURCE, main=SOURCE)
    assert status() == bucket_copies.CopyStatus(source=SOURCE, is_read_only=True)


def test_local_writes_to_replica_bucket_stay_counted_after_mirroring_starts(copy, put_object):
    put_object(copy, "stray")
    activate_mirror(SOURCE, origin=SOURCE)
    assert status().unreturned_writes == 1


def test_bucket_is_not_reported_as_replica_after_last_region_is_removed(copy):
    ReplicationRegion.objects.all().delete()
    assert status() is None
