"""A refused bucket is reported, blocks no other, and is copied once it is opened."""

import re
from datetime import timedelta
from pathlib import Path

import pytest

from replication.core.job_state import JobSpec
from replication.jobs import controls, turns
from replication.log.sending import drain, lanes, large_transfers, operator_actions
from replication.log.status import failures, member_progress, rpo_targets, rule_backlog, selectors
from replication.log.writes import bucket_writes, object_writes
from replication.models import (
    BucketReplicationConfig,
    CopyJob,
    Delivery,
    Lane,
    RefusedBucket,
    ReplicationEventRecord,
)
from replication.regions.copying import resending
from replication.regions.failover import lag_reports
from replication.regions.openings import selectors as incoming
from replication.regions.openings import services as openings
from replication.regions.region_endpoints import PERMISSION
from replication.regions.rules import destination_checks, rule_writes
from replication.regions.sending import lane_progress
from replication.regions.sync_status import canaries, rule_statuses, version_status
from replication.repair import log_and_tombstone_cleanup
from rs3gw.bodies.body_endpoints import WANTED_BODIES
from rs3gw.common import clock, process_state
from rs3gw.storage.models import ObjectVersion
from rs3gw.storage.selectors import find_bucket, find_entry
from tests.integration.replication.regions.region_pair import EAST, WEST, put, texts

MANUAL = Path(__file__).parents[5] / "docs/reference/connect-a-region.md"


@pytest.fixture
def archive(regions, west, monkeypatch):
    """Bob's bucket, with a rule to a bucket of that name that Alice has in the west."""
    monkeypatch.setattr(resending, "RECHECK_INTERVAL_SECONDS", 0)
    monkeypatch.setattr(large_transfers, "wake_streams", lambda streams: None)
    with regions.at(WEST):
        bucket_writes.create_bucket(name="archive", owner="alice")
    bucket = bucket_writes.create_bucket(name="archive", owner="bob")
    rule_writes.save_rule(name="archive", bucket="archive", region=west, rpo_seconds=60)
    return bucket


@pytest.fixture
def photos(west):
    bucket = bucket_writes.create_bucket(name="photos", owner="bob")
    rule_writes.save_rule(name="photos", bucket="photos", region=west, rpo_seconds=60)
    return bucket


def send():
    lanes.ensure_lanes()
    for lane in Lane.objects.all():
        drain.drain(lane.pk)
        large_transfers.send_all_streams(lane.pk, seconds_max=5)


def work():
    """Do what the worker does in a round."""
    resending.recheck_refused_buckets()
    for job in CopyJob.objects.filter(state="running"):
        turns.run_time_slice(job)
    send()


def open_archive(regions):
    with regions.at(WEST):
        openings.open_bucket(bucket=find_bucket("archive"), region=EAST, account="bob", author="")


def in_west(regions, name):
    with regions.at(WEST):
        return texts(name)


def state_of(name):
    return rule_statuses.of_rule(BucketReplicationConfig.objects.get(name=name).to_rule())


def status_of(bucket, key):
    process_state.reset()
    return version_status.replication_status(bucket, find_entry(bucket, key)).status


def test_refusal_is_shown_in_both_regions_until_bucket_is_opened(regions, archive):
    put(archive, "a")
    send()
    assert "is not opened to bob" in state_of("archive").refusal
    work()

    assert "s3:ReplicateObject" in state_of("archive").refusal
    assert "archive: eu-west-1 refuses" in " ".join(canaries.link_statuses()[0].truth.reasons)
    with regions.at(WEST):
        assert [one.can_be_opened for one in incoming.refused_changes()] == [True]

    open_archive(regions)
    work()

    assert in_west(regions, "archive") == {"a": "x"}
    assert (state_of("archive").refusal, failures.failures()) == ("", [])
    regions.requests.clear()
    assert not resending.recheck_refused_buckets()
    assert regions.requests == []


def test_refused_objects_arrive_after_rule_changes_destination(regions, west, old):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="photos", owner="alice")
    rule_writes.save_rule(name="photos", bucket="photos", region=west)
    work()
    assert "not opened" in state_of("photos").refusal

    rule_writes.save_rule(
        name="photos", bucket="photos", region=west, destination_bucket="copies", left="keep"
    )
    work()

    assert (len(in_west(regions, "copies")), state_of("photos").refusal) == (5, "")


def test_policy_from_manual_opens_bucket_to_replication(regions, archive):
    [policy] = re.findall(r"```json\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    put(archive, "a")
    put(archive, "b")
    work()

    with regions.at(WEST):
        bucket_writes.put_bucket_setting(bucket=find_bucket("archive"), name="policy", value=policy)
    work()
    object_writes.delete_object(bucket=archive, key="b")
    work()

    assert in_west(regions, "archive") == {"a": "x"}
    with regions.at(WEST):
        assert incoming.refused_changes() == []


def test_changes_still_denied_by_policy_are_not_resent_every_round(regions, archive):
    [policy] = re.findall(r"```json\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    with regions.at(WEST):
        policy = policy.replace("archive/*", "archive/in/*")
        bucket_writes.put_bucket_setting(bucket=find_bucket("archive"), name="policy", value=policy)
    put(archive, "in/a")
    put(archive, "out/a")
    work()
    work()
    regions.requests.clear()

    work()

    assert regions.requests == [PERMISSION.path]
    assert in_west(regions, "archive") == {"in/a": "x"}
    assert (status_of(archive, "in/a"), status_of(archive, "out/a")) == ("COMPLETED", "FAILED")


def test_refused_bucket_does_not_block_other_buckets(
    regions, archive, photos, settings, monkeypatch
):
    monkeypatch.setattr(lane_progress, "UNDELIVERED_MAX", 3)
    settings.RS3GW_REGION_OUTBOX_MAX_EVENTS = 3
    for number in range(6):
        put(archive, f"k{number}")
    put(photos, "p")
    send()
    work()
    an_hour_later = clock.utcnow() + timedelta(hours=1)
    monkeypatch.setattr(clock, "utcnow", lambda: an_hour_later)
    monkeypatch.setattr(clock, "now", an_hour_later.timestamp)
    log_and_tombstone_cleanup.enforce_limits()

    assert in_west(regions, "photos") == {"p": "x"}
    assert (status_of(photos, "p"), status_of(archive, "k5")) == ("COMPLETED", "FAILED")
    assert [(one.lane.state, one.lag_seconds) for one in selectors.lanes_overview()] == [
        ("running", 0)
    ]
    assert failures.blocked_links() == {}
    assert [late.rule for late in rpo_targets.missed_targets()] == ["archive"]
    assert [one.bucket for one in lag_reports.node_reports(WEST) if one.blocker] == ["archive"]


def test_large_objects_of_a_refused_bucket_are_not_sent(regions, archive, settings):
    work()
    regions.requests.clear()

    put(archive, "large", "x" * (settings.RS3GW_INLINE_BODY_MAX_BYTES + 1))
    send()

    assert WANTED_BODIES.path not in regions.requests
    assert failures.parked_failures()[0].cause == "not_allowed"


def test_job_over_all_buckets_skips_refused_bucket(regions, archive, photos, finish):
    put(archive, "a")
    put(photos, "p")

    job = finish(controls.start(JobSpec(kind="verify", region=WEST), "test").name)

    assert (job.state, job.is_equal, job.causes["refused"]) == ("done", False, 1)
    assert "archive was passed over" in job.last_error
    assert in_west(regions, "photos") == {"p": "x"}


def test_refused_changes_are_trimmed_from_log_and_backfilled_later(
    regions, archive, photos, settings
):
    settings.RS3GW_EVENT_RETENTION_SECONDS = settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS = 0
    put(archive, "a")
    put(photos, "p")
    object_writes.delete_object(bucket=photos, key="p")
    send()
    work()

    log_and_tombstone_cleanup.trim_log(before=clock.utcnow() + timedelta(seconds=1))
    log_and_tombstone_cleanup.purge_tombstones()

    assert member_progress.local_trimmed_frontiers() == selectors.frontiers()
    assert not ObjectVersion.objects.filter(bucket=photos).exists()
    assert state_of("archive").refusal
    assert next(one.blocker for one in lag_reports.node_reports(WEST) if one.bucket == "archive")
    open_archive(regions)
    work()
    assert in_west(regions, "archive") == {"a": "x"}


def test_changes_beyond_parked_limit_are_pending_until_backfilled(regions, archive, monkeypatch):
    monkeypatch.setattr(resending, "PARKED_MAX", 2)
    for key in "abcd":
        put(archive, key)
    send()
    work()
    assert (state_of("archive").progress.changes_parked, status_of(archive, "a")) == (2, "FAILED")

    open_archive(regions)
    resending.recheck_refused_buckets()
    assert status_of(archive, "a") == "PENDING"
    work()

    assert (len(in_west(regions, "archive")), status_of(archive, "a")) == (4, "COMPLETED")


def test_delete_refused_by_history_retention_is_not_reported_as_problem(regions, photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    put(find_bucket("photos"), "p")
    send()
    with regions.at(WEST):
        days = '{"days": 30, "since_ms": 0}'
        bucket_writes.put_bucket_setting(bucket=find_bucket("photos"), name="history", value=days)
    version = find_entry(photos, "p").version_id
    rule = BucketReplicationConfig.objects.get()
    rule_writes.save_rule(name="photos", bucket="photos", region=rule.region, version_deletes=True)

    object_writes.delete_object(bucket=find_bucket("photos"), key="p", version_id=version)
    send()

    with regions.at(WEST):
        assert [(one.cause, one.is_problem) for one in incoming.refused_changes()] == [
            ("locked", False)
        ]


def test_bucket_refusal_is_cleared_by_rule_deletion_but_not_by_outage(regions, archive):
    put(archive, "a")
    send()
    regions.is_down = True
    resending.recheck_refused_buckets()
    assert RefusedBucket.objects.exists()

    rule_writes.delete_rule(rule=BucketReplicationConfig.objects.get())
    resending.recheck_refused_buckets()

    assert (RefusedBucket.objects.exists(), failures.failures()) == (False, [])


def test_parked_changes_can_be_skipped_per_bucket(regions, archive, photos):
    with regions.at(WEST):
        bucket_writes.create_bucket(name="photos", owner="alice")
    for key in "abc":
        put(archive, key)
        put(photos, key)
    send()
    Delivery.objects.update(cause="locked")

    operator_actions.skip_failures(
        cause="locked", kind="region", destination=WEST, bucket="archive", reason="kept", author=""
    )

    assert state_of("archive").progress.changes_parked == 0
    assert "Skip the change" in state_of("photos").refusal


def test_preview_and_connection_test_warn_of_refused_bucket(regions, archive, photos):
    def warnings(name):
        rule = BucketReplicationConfig.objects.get(name=name).to_rule()
        return " ".join(destination_checks.destination_warnings(rule))

    assert warnings("photos") == ""
    assert "is not opened to bob" in warnings("archive")
    assert [check.verdict for check in destination_checks.check_region_buckets(WEST)] == ["warning"]

    open_archive(regions)

    assert "keeps its own policy" in warnings("archive")
    assert [check.verdict for check in destination_checks.check_region_buckets(WEST)] == ["ok"]


def pass_archive_to_carol(bucket, west):
    object_writes.delete_object(bucket=bucket, key="a")
    bucket_writes.delete_bucket(bucket=bucket)
    taken = bucket_writes.create_bucket(name="archive", owner="carol")
    options = {"destination_bucket": "of-carol", "rpo_seconds": 60}
    rule_writes.save_rule(name="of-carol", bucket="archive", region=west, **options)
    return taken


@pytest.mark.parametrize("cause", ["not_allowed", "locked"])
def test_former_bucket_owners_parked_changes_are_not_counted_for_new_owner(
    regions, west, archive, cause
):
    put(archive, "a")
    send()
    Delivery.objects.update(cause=cause)
    parked = state_of("archive").progress.changes_parked
    ReplicationEventRecord.objects.update(created_at=clock.utcnow() - timedelta(minutes=5))
    resending.recheck_refused_buckets()
    pass_archive_to_carol(archive, west)
    assert (
        state_of("archive").progress.changes_parked,
        state_of("of-carol").progress.changes_parked,
    ) == (parked, 0)

    regions.is_down = True
    resending.recheck_refused_buckets()
    assert (state_of("of-carol").progress.changes_parked, state_of("of-carol").refusal) == (0, "")
    assert rpo_targets.missed_targets() == []
    assert [one.blocker for one in lag_reports.node_reports(WEST)] == [""]


def test_large_backlog_is_attributed_to_rule_of_each_bucket_owner(west, archive, monkeypatch):
    monkeypatch.setattr(rule_backlog, "EVALUATED_EVENTS_MAX", 1)
    lanes.ensure_lanes()
    put(archive, "a")
    taken = pass_archive_to_carol(archive, west)
    before = rule_backlog.backlog_by_rule()
    put(taken, "b")
    after = rule_backlog.backlog_by_rule()
    assert [after[n].changes - before[n].changes for n in ("archive", "of-carol")] == [0, 1]


def test_former_owners_paused_copy_job_does_not_block_failover(west, archive):
    put(archive, "a")
    controls.pause(CopyJob.objects.get(), author="")
    pass_archive_to_carol(archive, west)
    turns.run_time_slice(CopyJob.objects.get(state="running"))
    assert not lag_reports.region_reports(WEST)["archive"].is_copying


def test_delete_refused_by_lock_is_skipped_when_rule_is_deleted(regions, photos):
    bucket_writes.put_bucket_setting(bucket=photos, name="versioning", value="Enabled")
    version_id = put(find_bucket("photos"), "a").version_id
    send()
    with regions.at(WEST):
        lock = {"mode": "COMPLIANCE", "until": "2200-01-01T00:00:00.000Z"}
        object_writes.set_attribute(
            bucket=find_bucket("photos"),
            key="a",
            version_id=None,
            name="retention",
            value=lambda _: lock,
        )
    object_writes.delete_object(bucket=find_bucket("photos"), key="a", version_id=version_id)
    send()
    resending.recheck_refused_buckets()
    assert Delivery.objects.get().state == "parked"
    rule_writes.delete_rule(rule=BucketReplicationConfig.objects.get())
    resending.recheck_refused_buckets()
    assert Delivery.objects.get().state == "skipped"
