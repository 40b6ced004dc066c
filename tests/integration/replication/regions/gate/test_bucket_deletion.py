"""Operations on a whole bucket in one region delete nothing in another region."""

import json

import pytest

from replication.core.events import EventKind
from replication.core.job_state import JobSpec
from replication.core.rules import OnDeselect
from replication.jobs import controls
from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.sending.event_transport import bucket_records
from replication.log.writes import bucket_writes, object_writes
from replication.models import ReplicationEventRecord, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.storage.core.siblings import conflicting_values
from rs3gw.storage.models import Bucket, InlineBody, ObjectState, ObjectVersion
from rs3gw.storage.rows import read_siblings
from tests.integration.replication.regions.region_pair import EAST, WEST, deliver, put, texts

LIFECYCLE = json.dumps({"rules": [], "minimum": "all_storage_classes_128K"})


@pytest.fixture(params=["", "Enabled"], ids=["plain", "versions"])
def photos(regions, west, request):
    """Two objects that are copied by a rule that carries no deletes."""
    bucket_writes.create_bucket(name="photos")
    if request.param:
        put_setting("versioning", request.param)
    save_rule(west)
    bucket = Bucket.objects.get(name="photos")
    put(bucket, "a", "old a")
    put(bucket, "b", "old b")
    deliver(WEST)
    return bucket


def save_rule(region, bucket="photos", **options):
    deletes = {"delete_markers": False, "version_deletes": False}
    rule_writes.save_rule(name=bucket, bucket=bucket, region=region, **(deletes | options))


def put_setting(name, value):
    bucket = Bucket.objects.get(name="photos", state="live")
    bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=value)


def delete_bucket(name="photos"):
    """Delete a bucket as its owner does: every version of every object first."""
    bucket = Bucket.objects.get(name=name, state="live")
    for row in ObjectVersion.objects.filter(bucket=bucket, state=ObjectState.LIVE):
        object_writes.delete_object(bucket=bucket, key=row.key, version_id=row.version_id)
    bucket_writes.delete_bucket(bucket=bucket)


def compare(finish):
    """Compare a bucket with its copy, and mend what differs."""
    order = JobSpec(kind="verify", region=WEST, bucket="photos")
    job = finish(controls.start(order, "asked for", author="olga").name)
    deliver(WEST)
    return job


def test_copies_survive_deletion_of_source_bucket(regions, photos):
    with regions.at(WEST):
        put(Bucket.objects.get(name="photos"), "theirs")
    delete_bucket()
    assert deliver(WEST) == ["superseded"] * 2, "only notices of the deletes"
    with regions.at(WEST):
        assert texts("photos") == {"a": "old a", "b": "old b", "theirs": "x"}


def test_deleting_one_of_two_source_buckets_keeps_shared_destination(regions, west, photos):
    save_rule(west, destination_bucket="all", left=OnDeselect.KEEP)
    put(photos, "c")
    put(bucket_writes.create_bucket(name="films"), "f")
    save_rule(west, "films", destination_bucket="all")
    deliver(WEST)
    delete_bucket("films")
    deliver(WEST)
    with regions.at(WEST):
        assert texts("all").keys() >= {"c", "f"}


def test_recreated_source_bucket_reuses_existing_copies(regions, west, photos, finish):
    """Finds: old copies mistaken for purged deletes by a comparison, and new ones in conflict."""
    delete_bucket()
    bucket_writes.create_bucket(name="photos")
    if photos.versioning:
        put_setting("versioning", photos.versioning)
    again = Bucket.objects.get(name="photos", state="live")
    put(again, "a", "new a")
    deliver(WEST)
    # The log knows nothing of the old bucket any more, and the rule carries deletes from now on.
    ReplicationEventRecord.objects.all().delete()
    save_rule(west, delete_markers=True, version_deletes=True)
    assert (compare(finish).differing, compare(finish).last_error) == (0, "")
    with regions.at(WEST):
        assert texts("photos") == {"a": "new a", "b": "old b"}
        copy = Bucket.objects.get(name="photos", state="live")
        assert conflicting_values(read_siblings(copy.pk, "a")) == ()
    object_writes.delete_object(bucket=again, key="a")
    deliver(WEST)
    with regions.at(WEST):
        assert "a" not in texts("photos")


def test_two_way_replication_recreates_deleted_bucket_with_only_new_objects(regions, photos):
    delete_bucket()
    deliver(WEST)
    with regions.at(WEST):
        save_rule(ReplicationRegion.objects.get(name=EAST))
        put(Bucket.objects.get(name="photos"), "c", "theirs")
        deliver(EAST)
        assert sorted(texts("photos")) == ["a", "b", "c"]
    assert texts("photos") == {"c": "theirs"}


def test_deleted_destination_is_recreated_with_only_new_objects(regions, photos, finish):
    """Finds: a comparison that keeps reporting deliberately deleted copies as missing."""
    with regions.at(WEST):
        delete_bucket()
    assert compare(finish).differing == 0
    put(photos, "c", "new")
    deliver(WEST)
    with regions.at(WEST):
        assert texts("photos") == {"c": "new"}
    assert compare(finish).differing == 0
    assert texts("photos") == {"a": "old a", "b": "old b", "c": "new"}


def test_pending_put_of_deleted_bucket_is_delivered_without_its_body(regions, photos):
    put(photos, "late", "never sent")
    delete_bucket()
    InlineBody.objects.all().delete()
    assert "need_body" not in deliver(WEST)


def event_of(kind):
    """Return the newest event of a kind in the log."""
    (entry,) = [e for e in event_log.read_after(0, 0, 500) if e.event.kind == kind][-1:]
    return entry.event


@pytest.mark.parametrize("region", [EAST, WEST])
def test_bucket_delete_from_earlier_release_is_ignored_in_other_region(regions, photos, region):
    """It still sends such a change; a member of that release passes it on inside its region."""
    delete_bucket()
    event = event_of(EventKind.DELETE_BUCKET)
    batch = Batch(
        sender_node="old",
        sender_region=region,
        cluster_id="c",
        events=(event,),
        bucket_records=bucket_records({event.bucket_incarnation}),
    )
    with regions.at(WEST):
        ReplicationEventRecord.objects.all().delete()
        (result,) = apply_batch(batch, Sender(node_id="old", region=region))
        assert result.code == "superseded"
        assert texts("photos") == {"a": "old a", "b": "old b"}
        assert not ReplicationEventRecord.objects.exists()


def test_settings_that_delete_or_expose_objects_are_not_replicated(regions, photos):
    with regions.at(WEST):
        put_setting("versioning", "Enabled")
        put_setting("delete_guard", '{"count": 1}')
    put_setting("lifecycle", LIFECYCLE)
    put_setting("delete_guard", '{"count": 0}')
    put_setting("versioning", "Suspended")
    put_setting("policy", "{}")
    assert deliver(WEST) == ["applied"]
    with regions.at(WEST):
        copy = Bucket.objects.get(name="photos")
        found = bucket_writes.get_bucket_settings(copy)
        assert copy.versioning == "Enabled"
        assert (found["delete_guard"], found["policy"]) == ('{"count": 1}', "{}")
        assert "lifecycle" not in found


def test_bucket_with_object_lock_ignores_versioning_suspension(regions, photos):
    put_setting("object_lock", "<ObjectLockConfiguration/>")
    put_setting("versioning", "Suspended")
    assert Bucket.objects.get(name="photos").versioning == "Enabled"


def test_removing_region_and_its_rules_keeps_the_copies(regions, west, photos):
    region_writes.delete_region(region=west, rules=["photos"], author="olga")
    delete_bucket()
    with regions.at(WEST):
        assert texts("photos") == {"a": "old a", "b": "old b"}
