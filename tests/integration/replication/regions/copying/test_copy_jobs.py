"""Jobs that copy a bucket to another region, verify the copy, and repair it."""

import pytest

from cluster import reports
from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.jobs import controls, turns
from replication.log.errors import ControlError
from replication.log.sending import lanes, operator_actions
from replication.log.writes import bucket_writes, object_writes
from replication.models import CopyJob, Lane, ReplicationEventRecord
from replication.regions.copying import compare_and_copy, job_scheduler, unchanged_copies
from replication.regions.rules import rule_writes
from replication.regions.sync_status import canaries
from replication.repair import index_repair
from replication.repair.anti_entropy import index_fingerprint
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.models import Bucket, ObjectVersion
from tests.integration.replication.regions.region_pair import WEST, deliver, put, texts

ALL = {f"k{number}": f"text {number}" for number in range(5)}


def test_new_rule_backfills_objects_trimmed_from_log(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    job = finish("backfill:out")
    assert (job.state, job.last_error, job.sent_objects) == ("done", "", 5)
    with regions.at(WEST):
        assert texts("photos") == ALL


def test_backfill_skips_objects_already_at_destination(regions, west, old, finish):
    rule = {"name": "out", "bucket": "photos", "region": west}
    rule_writes.save_rule(**rule)
    finish("backfill:out")
    regions.requests.clear()
    rule_writes.save_rule(**rule, destination_bucket="photos", is_enabled=False)
    rule_writes.save_rule(**rule, is_enabled=True)
    job = finish("backfill:out")
    assert (job.run, job.state, job.sent_objects, job.done_objects) == (2, "done", 0, 5)
    # The bucket itself, and one sum that says that the rest is there.
    assert regions.requests == ["/_cluster/events", "/_cluster/copies"]


def test_backfill_preserves_version_identity_tags_and_settings(regions, west, old, finish):
    object_writes.set_attribute(
        bucket=old, key="k1", version_id=None, name=TAGGING, value=lambda _: {"a": "1"}
    )
    object_writes.delete_object(bucket=old, key="k2")
    bucket_writes.put_bucket_setting(bucket=old, name="tagging", value="<Tagging/>")
    ReplicationEventRecord.objects.all().delete()
    written = index()
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    assert finish("backfill:out").state == "done"
    with regions.at(WEST):
        # A delete of what never was there has nothing to say.
        assert index() == [row for row in written if row[0] != "k2"]
        assert ObjectVersion.objects.get(key="k1").tags == {"a": "1"}
        copy = Bucket.objects.get(name="photos")
        assert bucket_writes.get_bucket_setting(copy, "tagging") == "<Tagging/>"
        # The node there tells its own region's others, under the same dots.
        told = ReplicationEventRecord.objects.exclude(key="").values_list("actor", "seq")
        assert {row[1:] for row in index()} <= set(told)


def index():
    return list(ObjectVersion.objects.order_by("key").values_list("key", "actor", "seq"))


def test_verify_keeps_newer_writes_at_destination(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    with regions.at(WEST):
        put(Bucket.objects.get(name="photos"), "k1", "theirs")
    job = verify(finish)
    assert (job.state, job.differing) == ("done", 0)
    with regions.at(WEST):
        assert texts("photos") == {**ALL, "k1": "theirs"}


def verify(finish, *, repairs=False):
    order = JobSpec(kind="verify", region=WEST, bucket="photos", is_dry_run=not repairs)
    return finish(controls.start(order, "asked for", author="olga").name)


def test_verify_detects_and_repairs_object_lost_at_destination(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    with regions.at(WEST):
        ObjectVersion.objects.filter(key="k3").delete()
    looked = verify(finish)
    assert (looked.state, looked.causes, looked.left) == ("done", {"missing_there": 1}, 1)
    assert looked.sample == [{"bucket": "photos", "key": "k3", "cause": "missing_there"}]
    with regions.at(WEST):
        assert "k3" not in texts("photos")
    mended = verify(finish, repairs=True)
    assert (mended.repaired, mended.left) == (1, 0)
    with regions.at(WEST):
        assert texts("photos") == ALL
    assert verify(finish).differing == 0


def test_verify_repairs_pages_that_it_asked_about_early(regions, west, old, finish, monkeypatch):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    with regions.at(WEST):
        ObjectVersion.objects.filter(key__in=["k2", "k4"]).delete()
    monkeypatch.setattr(compare_and_copy, "PAGE_ROWS", 2)
    job = verify(finish, repairs=True)
    assert (job.done_objects, job.repaired, job.left) == (5, 2, 0)
    with regions.at(WEST):
        assert texts("photos") == ALL


def test_repair_deletes_copy_of_object_purged_at_source(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    ObjectVersion.objects.filter(key="k4").delete()
    ReplicationEventRecord.objects.all().delete()
    assert verify(finish).causes == {"deleted_here": 1}
    assert verify(finish, repairs=True).repaired == 1
    assert deliver(WEST) == ["applied"]
    with regions.at(WEST):
        assert "k4" not in texts("photos")
    assert verify(finish).differing == 0


def test_repair_keeps_the_copy_of_an_entry_that_was_lost_to_damage(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    ObjectVersion.objects.filter(key="k4").update(etag="rotten")
    index_repair.repair_rows(ObjectVersion.objects.get(key="k4").pk)
    assert index_repair.delete_unrepairable_rows() == 1
    assert verify(finish, repairs=True).repaired == 0
    deliver(WEST)
    with regions.at(WEST):
        assert texts("photos") == ALL


def test_repair_keeps_objects_from_another_source_bucket(regions, west, old, finish):
    films = bucket_writes.create_bucket(name="films")
    put(films, "f", "film")
    for name in ("photos", "films"):
        rule_writes.save_rule(name=name, bucket=name, region=west, destination_bucket="all")
        assert finish(f"backfill:{name}").state == "done"
    assert verify(finish, repairs=True).differing == 0
    with regions.at(WEST):
        assert texts("all") == {**ALL, "f": "film"}


def test_repair_from_empty_source_deletes_nothing(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    ObjectVersion.objects.all().delete()
    job = verify(finish, repairs=True)
    assert (job.repaired, job.left) == (0, 5)
    assert "Nothing was deleted there" in job.last_error
    assert deliver(WEST) == []


def test_copy_job_saves_its_cursor_when_interrupted(regions, west, old, finish, monkeypatch):
    monkeypatch.setattr(compare_and_copy, "PAGE_ROWS", 2)
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    job = CopyJob.objects.get(name="backfill:out")
    turns.run_time_slice(job, seconds_max=0)
    assert (job.state, job.done_objects) == ("running", 0)
    monkeypatch.setattr(turns.Turn, "should_continue", once())
    turns.run_time_slice(job)
    assert (job.state, job.cursor_key, job.done_objects) == ("running", "k0", 1)
    monkeypatch.undo()


def once():
    answers = iter([True, False])
    return lambda _: next(answers, False)


def test_jobs_are_paused_resumed_and_cancelled(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    job = CopyJob.objects.get(name="backfill:out")
    controls.pause(job, author="olga")
    assert (job.state, job.changed_by) == ("paused", "olga")
    job_scheduler.run_job_round()
    assert finish(job.name).sent_objects == 0
    with pytest.raises(ControlError):
        controls.pause(job, author="olga")
    controls.resume(job, author="olga")
    job_scheduler.run_job_round()
    job.refresh_from_db()
    assert (job.state, job.sent_objects) == ("done", 5)
    with pytest.raises(ControlError):
        controls.cancel(job, author="olga")


def test_copy_job_waits_for_unreachable_region(regions, west, old, finish):
    regions.is_down = True
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    job = finish("backfill:out")
    assert (job.state, job.last_error) == ("running", "The region is down.")
    regions.is_down = False
    assert finish("backfill:out").state == "done"


@pytest.fixture
def missed_change(regions, west, old, finish):
    """The log has lost a change that the other region lacks."""
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    lanes.ensure_lanes()
    put(old, "missed")
    ReplicationEventRecord.objects.all().delete()
    Lane.objects.update(state="resync")


def test_region_marked_for_resync_gets_resync_job(regions, missed_change, finish):
    job_scheduler.start_due_resyncs(WEST)
    assert set(Lane.objects.values_list("state", flat=True)) == {"running"}
    assert finish("resync:eu-west-1").sent_objects == 1
    with regions.at(WEST):
        assert "missed" in texts("photos")


def test_pause_of_a_lane_does_not_drop_the_copy_that_it_needs(missed_change, finish):
    operator_actions.pause_lane(Lane.objects.get())
    assert Lane.objects.get().state == "paused"
    operator_actions.resume_lane(Lane.objects.get())
    job_scheduler.start_due_resyncs(WEST)
    assert finish("resync:eu-west-1").sent_objects == 1


def test_copies_are_verified_periodically(regions, west, old, finish, settings):
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 3600
    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    job_scheduler.start_due_comparisons()
    job_scheduler.start_due_comparisons()
    job = finish("verify:eu-west-1")
    assert (job.run, job.state, job.is_equal) == (1, "done", True)
    lanes.ensure_lanes()
    assert {link.evidence.is_equal for link in canaries.link_statuses()} == {True}


def test_unchanged_copies_are_confirmed_without_a_job(regions, west, old, finish, settings):
    def confirm_after_a_report():
        with regions.at(WEST):
            entries = index_fingerprint.entries_hash()
        reports.receive_all([unchanged_copies.SECTION], WEST, {"entries": entries})
        unchanged_copies.confirm_comparisons()

    rule_writes.save_rule(name="out", bucket="photos", region=west)
    finish("backfill:out")
    confirm_after_a_report()
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 3600
    job_scheduler.start_due_comparisons()
    job = finish("verify:eu-west-1")
    confirm_after_a_report()
    confirmed_at = unchanged_copies.confirmed_at(job)
    assert confirmed_at is not None

    with regions.at(WEST):
        ObjectVersion.objects.all().delete()
    for _ in range(2):
        confirm_after_a_report()
    assert unchanged_copies.confirmed_at(job) == confirmed_at


def test_verify_repairs_copy_with_renamed_bucket_and_keys(regions, west, old, finish):
    put(old, "raw/1", "one")
    step = {"kind": "prefix", "from": "raw/", "to": "kept/"}
    rule_writes.save_rule(
        name="out",
        bucket="photos",
        region=west,
        destination_bucket="copies",
        filter=ReplicationFilter.prefix("raw/"),
        transforms=(step,),
    )
    assert finish("backfill:out").sent_objects == 1
    with regions.at(WEST):
        assert texts("copies") == {"kept/1": "one"}
        ObjectVersion.objects.filter(key="kept/1").delete()
    assert verify(finish, repairs=True).sample[0]["key"] == "kept/1"
    with regions.at(WEST):
        assert texts("copies") == {"kept/1": "one"}


def test_rule_that_excludes_existing_objects_sends_only_new_ones(regions, west, old, finish):
    rule_writes.save_rule(name="out", bucket="photos", region=west, copies_existing=False)
    put(old, "later")
    assert finish("backfill:out").sent_objects == 1
    with regions.at(WEST):
        assert texts("photos") == {"later": "x"}
    rule = rule_writes.save_rule(name="out", bucket="photos", region=west, priority=2)
    assert rule.since_hlc
    rule_writes.save_rule(name="out", bucket="photos", region=west, copies_existing=True)
    assert finish("backfill:out").sent_objects == 5
