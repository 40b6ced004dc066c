"""Verify jobs compare and repair an S3 region, and spare third-party objects."""

import json
from io import StringIO

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.core.rule_options import OnExit
from replication.core.rules import OnDeselect
from replication.jobs import controls, turns
from replication.log.writes import bucket_writes, object_writes
from replication.models import (
    CopyJob,
    DeleteHold,
    Lane,
    ReplicationEventRecord,
    ReplicationRegion,
)
from replication.regions.copying import compare_and_copy, job_scheduler
from replication.regions.delete_guard import held_deletes
from replication.regions.rules import rule_writes
from replication.regions.s3_endpoints import endpoint_connection, listing_comparison
from replication.regions.sync_status import canaries
from rs3gw.start.core.evidence import StartCommand
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.models import ClockShard, ObjectVersion
from tests.helpers import starts
from tests.helpers.command_lines import call_rs3gw
from tests.integration.replication.verify_jobs import verify, work

KEYS = ("a", "b", "c", "d")


@pytest.fixture
def copied(far, settings, monkeypatch):
    """A bucket of four objects with its copy; what was written just now is compared too."""
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    monkeypatch.setattr(compare_and_copy, "RECHECK_DELAY_SECONDS", 0)
    for key in KEYS:
        far.put(key, f"text {key}".encode())
    assert work("backfill:out").state == "done"
    return far


@pytest.fixture
def asked(copied):
    """Count the requests of a kind that are sent to the server from now on."""
    region = ReplicationRegion.objects.get(name="far")
    names = []
    client = endpoint_connection.connect(region, "x").client
    client.meta.events.register("before-call.s3", lambda model, **_: names.append(model.name))
    return names


def texts(far, bucket=""):
    name = bucket or far.bucket.name
    found = far.client.list_objects_v2(Bucket=name).get("Contents", [])
    return {
        row["Key"]: far.client.get_object(Bucket=name, Key=row["Key"])["Body"].read().decode()
        for row in found
    }


ALL = {key: f"text {key}" for key in KEYS}


def test_verify_of_equal_buckets_lists_once_and_sends_nothing(copied, asked):
    job = verify(repairs=True)
    assert (job.is_equal, job.differing, job.done_objects, job.sent_objects) == (True, 0, 4, 0)
    assert asked == ["HeadBucket", "ListObjectsV2"]
    assert texts(copied) == ALL


def test_missing_remote_object_is_detected_and_resent(copied, asked):
    copied.client.delete_object(Bucket=copied.bucket.name, Key="b")
    looked = verify()
    assert (looked.causes, looked.left, looked.is_equal) == ({"missing_there": 1}, 1, False)
    assert looked.sample == [{"bucket": copied.bucket.name, "key": "b", "cause": "missing_there"}]
    assert "PutObject" not in asked
    mended = verify(repairs=True)
    assert (mended.repaired, mended.left) == (1, 0)
    assert asked.count("PutObject") == 1
    assert texts(copied) == ALL
    assert verify().is_equal


def test_overwritten_replica_is_repaired(copied):
    copied.client.put_object(Bucket=copied.bucket.name, Key="c", Body=b"theirs")
    assert verify().sample[0]["key"] == "c"
    assert verify(repairs=True).repaired == 1
    assert texts(copied) == ALL


def test_outdated_replica_is_distinguished_from_missing_one(copied):
    copied.put("d", b"new d")
    ReplicationEventRecord.objects.all().delete()
    assert verify().causes == {"older_there": 1}
    assert verify(repairs=True).repaired == 1
    assert texts(copied) == {**ALL, "d": "new d"}


def test_third_party_objects_are_kept_even_with_copied_metadata(copied):
    name = copied.bucket.name
    copied.client.put_object(Bucket=name, Key="aa", Body=b"theirs")
    # A server copies metadata along: this says that it is a copy of "a", and is somebody's own.
    copied.client.copy_object(Bucket=name, Key="kept", CopySource={"Bucket": name, "Key": "a"})
    copied.put("a", b"new a")
    copied.send()
    job = verify(repairs=True)
    assert (job.differing, job.is_equal) == (0, True)
    copied.send()
    assert texts(copied) == {**ALL, "a": "new a", "aa": "theirs", "kept": "text a"}


def test_replicas_from_another_source_bucket_are_kept(copied):
    name = copied.bucket.name
    copied.bucket = bucket_writes.create_bucket(name=f"{name}-more")
    region = ReplicationRegion.objects.get(name="far")
    rule_writes.save_rule(
        name="more", bucket=copied.bucket.name, region=region, destination_bucket=name
    )
    copied.put("film", b"old")
    assert work("backfill:more").sent_objects == 1
    # The copy is of a version that no bucket here has any more.
    copied.put("film", b"new")
    order = JobSpec(kind="verify", region="far", bucket=name)
    assert work(controls.start(order, "asked for").name).is_equal
    assert texts(copied, name) == {**ALL, "film": "old"}


def delete_without_tombstone(key):
    """Delete a key here so long ago that nothing tells of it."""
    ObjectVersion.objects.filter(key=key).delete()
    ReplicationEventRecord.objects.all().delete()


def test_repair_deletes_replica_after_tombstone_expired(copied):
    delete_without_tombstone("b")
    assert verify().causes == {"deleted_here": 1}
    assert verify(repairs=True).repaired == 1
    copied.send()
    assert copied.waiting() == []
    assert texts(copied) == {key: text for key, text in ALL.items() if key != "b"}
    assert verify().is_equal


def test_old_database_neither_deletes_nor_replaces_later_copies(copied):
    old_rows = {model: list(model.objects.all()) for model in (ObjectVersion, ClockShard)}
    copied.put("a", b"later a"), copied.put("later", b"later")
    ReplicationEventRecord.objects.all().delete()
    assert verify(repairs=True).repaired == 2
    for model, rows in old_rows.items():
        model.objects.all().delete(), model.objects.bulk_create(rows)
    ClockShard.objects.update(position=1000)
    ReplicationEventRecord.objects.all().delete()
    starts.start(StartCommand.WORK)
    for _ in range(10):
        copied.put("b", b"new b")
    delete_without_tombstone("c")

    verify(repairs=True), copied.send()
    assert texts(copied) == {"a": "later a", "b": "new b", "d": "text d", "later": "later"}


def test_archive_retaining_deleted_objects_verifies_as_equal(copied):
    region = ReplicationRegion.objects.get(name="far")
    rule_writes.save_rule(
        name="out", bucket=copied.bucket.name, region=region, delete_markers=False
    )
    delete_without_tombstone("b")
    assert verify(repairs=True).is_equal
    assert texts(copied) == ALL


def test_missed_delete_is_repaired(copied):
    object_writes.delete_object(bucket=copied.bucket, key="a")
    ReplicationEventRecord.objects.all().delete()
    assert verify(repairs=True).repaired == 1
    assert "a" not in texts(copied)
    assert verify().is_equal


def test_missed_tag_change_is_repaired(copied):
    object_writes.set_attribute(
        bucket=copied.bucket, key="a", version_id=None, name=TAGGING, value=lambda _: {"x": "1"}
    )
    ReplicationEventRecord.objects.all().delete()
    assert verify(repairs=True).causes == {"attribute": 1}
    tags = copied.client.get_object_tagging(Bucket=copied.bucket.name, Key="a")["TagSet"]
    assert tags == [{"Key": "x", "Value": "1"}]
    assert verify().is_equal


def test_renamed_and_transformed_replicas_are_matched_to_source(copied, asked):
    for number in range(3):
        copied.put(f"raw/{number}", b"text " * 100)
    steps = (
        {"kind": "prefix", "from": "raw/", "to": "kept/"},
        {"kind": "recompress", "encoding": "gzip"},
    )
    other = f"{copied.bucket.name}-copy"
    rule_writes.save_rule(
        name="out",
        bucket=copied.bucket.name,
        region=ReplicationRegion.objects.get(name="far"),
        destination_bucket=other,
        filter=ReplicationFilter.prefix("raw/"),
        transforms=steps,
        left=OnDeselect.KEEP,
    )
    assert work("backfill:out").state == "done"
    copied.client.put_object(Bucket=other, Key="kept/9", Body=b"theirs")
    asked.clear()
    assert verify(repairs=True).is_equal
    assert asked == ["HeadBucket", "ListObjectsV2", *["HeadObject"] * 3]
    copied.client.delete_object(Bucket=other, Key="kept/1")
    job = verify(repairs=True)
    assert (job.sample[0]["key"], job.repaired) == ("kept/1", 1)
    found = copied.client.list_objects_v2(Bucket=other)["Contents"]
    assert [row["Key"] for row in found] == ["kept/0", "kept/1", "kept/2", "kept/9"]


def test_large_bucket_is_compared_in_bounded_listings(copied, monkeypatch):
    monkeypatch.setattr(listing_comparison, "LISTED_MAX", 2)
    monkeypatch.setattr(compare_and_copy, "PAGE_ROWS", 3)
    for number in range(5):
        copied.client.put_object(Bucket=copied.bucket.name, Key=f"b{number}", Body=b"theirs")
    copied.client.delete_object(Bucket=copied.bucket.name, Key="d")
    delete_without_tombstone("c")
    job = verify(repairs=True)
    assert (job.causes, job.done_objects) == ({"deleted_here": 1, "missing_there": 1}, 3)
    copied.send()
    assert {"a", "b", "d"} == texts(copied).keys() & set(KEYS)


def test_keys_that_only_the_endpoint_has_count_for_the_budget(copied, asked, settings, monkeypatch):
    monkeypatch.setattr(listing_comparison, "LISTED_MAX", 2)
    for number in range(12):
        copied.client.put_object(Bucket=copied.bucket.name, Key=f"e{number}", Body=b"theirs")
    settings.RS3GW_COMPARE_VERSIONS_MAX = 8
    for heads in (4, 12):
        settings.RS3GW_COMPARE_INTERVAL_SECONDS = 1e-6
        job_scheduler.start_due_comparisons()
        settings.RS3GW_COMPARE_INTERVAL_SECONDS = 0
        assert (work("verify:far").state, asked.count("HeadObject")) == ("done", heads)


def test_permanently_deleted_version_is_repaired_only_once(versioned, settings):
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    versioned.put("k", b"old")
    versioned.send()
    newest = versioned.put("k", b"new")
    versioned.send()
    object_writes.delete_object(bucket=versioned.bucket, key="k", version_id=newest.version_id)
    ReplicationEventRecord.objects.all().delete()
    assert verify(repairs=True).repaired == 1
    assert versioned.read("k") == b"old"
    assert verify().is_equal


def test_scheduled_verify_marks_region_in_sync(copied, settings):
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 3600
    job_scheduler.start_due_comparisons()
    assert work("verify:far").is_equal
    copied.send()
    assert Lane.objects.filter(destination="far").exists()
    [link] = [link for link in canaries.link_statuses() if link.destination == "far"]
    assert link.evidence.is_equal and link.evidence.compared_age_seconds is not None


def test_command_verifies_and_repairs_s3_region(copied, monkeypatch):
    monkeypatch.setattr("rs3gw.command_line.invocation.POLL_SECONDS", 0)
    monkeypatch.setattr("rs3gw.common.clock.sleep", lambda seconds: seconds or work("verify:far"))
    copied.client.delete_object(Bucket=copied.bucket.name, Key="a")
    out = StringIO()
    call_rs3gw("compare", "--region", "far", "--repair", "--json", stdout=out)
    told = json.loads(out.getvalue())
    assert told["causes"] == {"missing_there": 1}
    assert texts(copied) == ALL


def edit(far, wanted, left=None, **options):
    region = ReplicationRegion.objects.get(name="far")
    name = far.bucket.name
    rule_writes.save_rule(
        name="out", bucket=name, region=region, filter=wanted, left=left, **options
    )


def test_only_own_replicas_are_removed_when_rule_stops_matching(copied):
    """Catches deleting by key an object that was written or copied over a replica."""
    name = copied.bucket.name
    copied.client.put_object(Bucket=name, Key="c", Body=b"theirs")
    copied.client.copy_object(Bucket=name, Key="d", CopySource={"Bucket": name, "Key": "a"})
    edit(copied, ReplicationFilter.prefix("a"), OnDeselect.REMOVE)
    job = work(f"leave:out:far:{name}")
    assert (job.state, job.repaired, job.left) == ("done", 3, 0)
    assert texts(copied) == {"a": "text a", "c": "theirs", "d": "text a"}
    edit(copied, ReplicationFilter())
    assert work("backfill:out").state == "done"
    assert texts(copied) == ALL


def test_retained_replicas_survive_log_replay(copied):
    copied.put("b", b"second b")
    copied.send()
    edit(copied, ReplicationFilter.prefix("a"), OnDeselect.KEEP, on_exit=OnExit.REMOVE)
    copied.send()
    assert texts(copied) == {**ALL, "b": "second b"}
    copied.put("b", b"third b")
    copied.send()
    assert "b" not in texts(copied)


def test_removals_over_safety_limit_wait_for_release(copied, settings):
    settings.RS3GW_DELETE_GUARD_COUNT = 2
    settings.RS3GW_DELETE_GUARD_PERCENT = 0
    ReplicationEventRecord.objects.all().delete()
    edit(copied, ReplicationFilter.prefix("a"), OnDeselect.REMOVE)
    job = CopyJob.objects.get(name=f"leave:out:far:{copied.bucket.name}")
    turns.run_time_slice(job)
    assert "more deletes than the safety limit" in job.last_error
    assert (job.state, texts(copied)) == ("running", ALL)
    held_deletes.release_deletes(DeleteHold.objects.get(), author="olga")
    assert work(job.name).state == "done"
    assert texts(copied) == {"a": "text a"}
