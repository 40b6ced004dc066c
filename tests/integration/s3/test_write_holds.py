"""A bucket whose main site is another region serves reads and refuses writes."""

from uuid import uuid4

import pytest
from botocore.exceptions import ClientError

from replication.log import bucket_state, write_holds
from replication.log.errors import WritesHeld
from replication.log.writes import object_writes
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import mirror_terms
from rs3gw.common import clock, hlc
from rs3gw.storage import clock_shards, selectors
from rs3gw.storage.core.siblings import Stamp
from tests.helpers.mirrors import activate_mirror, fail_over
from tests.integration.s3.in_process import client_of_views

MAIN = "eu-west-1"


@pytest.fixture
def s3(db):
    clock_shards.init_clock()
    client = client_of_views()
    client.create_bucket(Bucket="held")
    client.put_object(Bucket="held", Key="a", Body=b"text")
    return client


def hold(bucket="held"):
    write_register(write_holds.HOLDS, bucket, {"region": "eu-west-1"})


@pytest.mark.parametrize(
    ("operation", "more"),
    [
        ("put_object", {"Body": b"new"}),
        ("delete_object", {}),
        ("create_multipart_upload", {}),
        ("put_object_tagging", {"Tagging": {"TagSet": []}}),
    ],
)
def test_write_is_refused_until_write_hold_is_removed(s3, operation, more):
    hold()
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*main region is eu-west-1"):
        getattr(s3, operation)(Bucket="held", Key="a", **more)
    assert s3.get_object(Bucket="held", Key="a")["Body"].read() == b"text"
    write_register(write_holds.HOLDS, "held", None)
    getattr(s3, operation)(Bucket="held", Key="a", **more)


def test_write_started_before_write_hold_is_not_committed(s3):
    bucket = selectors.get_bucket("held")
    entry = selectors.find_entry(bucket, "a")
    hold()
    with pytest.raises(WritesHeld):
        object_writes.copy_object(bucket=bucket, key="b", source=entry, headers=entry.headers)
    with pytest.raises(WritesHeld):
        object_writes.write_entries(bucket, "a", lambda _: [entry], None)
    assert selectors.find_entry(bucket, "b") is None


def test_write_hold_applies_to_bucket_created_later(s3):
    hold("later")
    s3.create_bucket(Bucket="later")
    assert selectors.get_bucket("later").writes_held_for == "eu-west-1"


def receive_copy(name):
    stamp = Stamp(256, 1, hlc.pack(clock.now_ms()))
    bucket_state.apply_create(
        name=name, incarnation=str(uuid4()), owner="root", region=MAIN, stamp=stamp
    )


def held():
    return {one.name for one in selectors.list_buckets("root") if one.writes_held_for == MAIN}


def test_standby_region_refuses_writes_only_to_mirrored_buckets(s3):
    receive_copy("earlier")
    activate_mirror(MAIN, origin=MAIN, exclude=("tmp-*",), since_ms=clock.now_ms() + 1)
    receive_copy("later")
    receive_copy("tmp-left-out")
    assert held() == {"earlier", "later"}
    with pytest.raises(ClientError, match="ServiceUnavailable") as refusal:
        s3.put_object(Bucket="later", Key="a", Body=b"")
    assert refusal.value.response["ResponseMetadata"]["HTTPHeaders"]["x-rs3gw-main-site"] == MAIN
    s3.put_object(Bucket="held", Key="own", Body=b"")


def test_standby_region_creates_only_buckets_excluded_from_mirroring(s3):
    activate_mirror(MAIN, origin=MAIN, exclude=("tmp-*",))
    with pytest.raises(ClientError, match=f"Create photos in {MAIN}.*exclude"):
        s3.create_bucket(Bucket="photos")
    s3.create_bucket(Bucket="tmp-photos")


@pytest.mark.parametrize(
    ("operation", "more"),
    [
        ("delete_bucket", {}),
        ("delete_bucket_lifecycle", {}),
        ("put_bucket_versioning", {"VersioningConfiguration": {"Status": "Suspended"}}),
    ],
)
def test_s3_client_cannot_change_or_delete_mirrored_bucket_in_standby_region(s3, operation, more):
    activate_mirror(MAIN, origin=MAIN)
    receive_copy("copy")
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        getattr(s3, operation)(Bucket="copy", **more)


@pytest.mark.parametrize(
    "change",
    [
        lambda: write_register(mirror_terms.MIRRORS, MAIN, None),
        lambda: activate_mirror(MAIN, origin=MAIN, exclude=("copy", "new")),
        lambda: activate_mirror(MAIN, origin=MAIN, writes="both"),
        lambda: fail_over(MAIN, main="us-east-1"),
    ],
    ids=["ended", "left out", "both", "failed over"],
)
def test_writes_are_accepted_once_region_is_no_longer_standby(s3, change):
    activate_mirror(MAIN, origin=MAIN)
    receive_copy("copy")
    change()
    s3.put_object(Bucket="copy", Key="a", Body=b"")
    s3.create_bucket(Bucket="new")
    assert held() == set()


def test_former_main_region_refuses_writes_after_failover(s3):
    mirror = activate_mirror(MAIN, origin="us-east-1")
    fail_over(MAIN, main=MAIN)
    assert (mirror_terms.main_region(mirror), held()) == (MAIN, {"held"})


def test_creating_mirrored_bucket_on_standby_fails_and_names_main_region(s3, admin_client):
    activate_mirror(MAIN, origin=MAIN)
    fields = {"name": "photos", "owner": "root"}
    page = admin_client.post("/admin/storage/bucket/add/", fields, follow=True)
    rest = admin_client.post("/api/buckets/", fields, content_type="application/json")
    assert (page.status_code, rest.status_code) == (200, 503)
    assert all(f"Create photos in {MAIN}" in response.text for response in (page, rest))
