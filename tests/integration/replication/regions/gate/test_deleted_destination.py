"""A destination bucket is deleted, and perhaps recreated."""

import pytest

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log import event_log
from replication.log.core.batch_encoding import Batch
from replication.log.receiving.applier import Sender, apply_batch
from replication.log.writes import bucket_writes, object_writes
from replication.models import BucketReplicationConfig, ReplicationEventRecord
from replication.regions.rules import rule_writes
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.models import Bucket, InlineBody, ObjectVersion
from rs3gw.storage.selectors import find_bucket, find_entry, get_bucket
from tests.integration.replication.lock_settings import DEFAULT, configure
from tests.integration.replication.regions.region_pair import WEST, deliver, put, texts

ALL = {"a": "one", "b": "two"}


@pytest.fixture
def photos(regions, west, finish):
    """A bucket with versions, whose copy was emptied and deleted. Its log is gone."""
    bucket = bucket_writes.create_bucket(name="photos")
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    for key, text in ALL.items():
        put(get_bucket("photos"), key, text)
    object_writes.set_attribute(
        bucket=bucket, key="b", version_id=None, name=TAGGING, value=lambda _: {"tier": "hot"}
    )
    ReplicationEventRecord.objects.all().delete()
    rule_writes.save_rule(name="dr", bucket="photos", region=west)
    finish("backfill:dr")
    with regions.at(WEST):
        copy = get_bucket("photos")
        for key, version_id in ObjectVersion.objects.values_list("key", "version_id"):
            object_writes.delete_object(bucket=copy, key=key, version_id=version_id)
        bucket_writes.delete_bucket(bucket=copy)
    return get_bucket("photos")


@pytest.fixture
def run(finish):
    def job(kind, **options):
        order = JobSpec(kind=kind, region=WEST, bucket="photos", **options)
        return finish(controls.start(order, "asked for", restart=True).name)

    return job


def test_new_rule_refills_deleted_destination(regions, west, photos, finish, run):
    rule_writes.delete_rule(rule=BucketReplicationConfig.objects.get())
    rule_writes.save_rule(name="again", bucket="photos", region=west)
    job = finish("backfill:again")
    assert (job.repaired, job.left, job.last_error) == (2, 0, "")
    assert run("backfill", rule="again").differing == 0
    with regions.at(WEST):
        assert texts("photos") == ALL
        assert find_entry(get_bucket("photos"), "b").headers.tags == {"tier": "hot"}


def test_failover_resync_restores_objects_of_deleted_destination(regions, photos, run):
    put(photos, "c")
    deliver(WEST)
    assert run("resync", options={"failover": 0}, is_dry_run=True).differing == 2
    assert run("resync", options={"failover": 1}).left == 0
    with regions.at(WEST):
        assert texts("photos") == ALL | {"c": "x"}


def test_refill_of_deleted_destination_reaches_its_members(regions, photos, run):
    with regions.at(WEST):
        tombstones = list(ObjectVersion.objects.all())
        position = event_log.last_position(0)
    run("backfill", rule="dr")
    with regions.at(WEST):
        events = tuple(entry.event for entry in event_log.read_after(0, position, 99))
        # Go back to the state of a member that has only applied the deletion.
        ObjectVersion.objects.all().delete()
        ObjectVersion.objects.bulk_create(tombstones)
        Bucket.objects.update(state="deleted")
        assert find_bucket("photos") is None
        batch = Batch(sender_node="m", sender_region=WEST, cluster_id="c", events=events)
        apply_batch(batch, Sender(node_id="m", region=WEST))
        assert texts("photos") == ALL


def test_manually_recreated_destination_receives_versioning_and_tags(regions, photos, run):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="photos")
    job = run("verify")
    assert (job.repaired, job.last_error) == (2, "")
    bucket_writes.put_bucket_setting(bucket=photos, name="tagging", value="{}")
    deliver(WEST)
    with regions.at(WEST):
        settings = bucket_writes.get_bucket_settings(get_bucket("photos"))
        assert settings == {"versioning": "Enabled", "tagging": "{}"}


def test_recreated_destination_applies_its_default_retention(regions, photos, run):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="photos")
        configure("photos", DEFAULT)
    put(photos, "c")
    deliver(WEST)
    run("verify")
    with regions.at(WEST):
        locks = [find_entry(get_bucket("photos"), key).headers.lock for key in "abc"]
        assert [lock.get("mode") for lock in locks] == ["GOVERNANCE"] * 3


def test_version_is_not_restored_without_its_body(regions, photos, run, monkeypatch):
    monkeypatch.setattr("replication.regions.copying.job_sender.RETRY_SECONDS", 0)
    with regions.at(WEST):
        bucket_writes.create_bucket(name="photos")
        InlineBody.objects.all().delete()
    InlineBody.objects.all().delete()
    assert run("verify").left == 2
    with regions.at(WEST):
        assert find_entry(get_bucket("photos"), "a") is None
