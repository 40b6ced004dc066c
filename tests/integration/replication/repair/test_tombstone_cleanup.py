"""Garbage collection purges unneeded rows and keeps those that a peer may still need."""

from datetime import timedelta

import pytest

from cluster.models import Node
from replication.log.sending import operator_actions
from replication.log.status import member_progress
from replication.log.writes import bucket_writes
from replication.models import (
    AppliedActor,
    Delivery,
    DeliveryState,
    DestinationKind,
    Lane,
    ReplicationEventRecord,
    UpkeepCount,
)
from replication.models.register import Register, RegisterRevision
from replication.regions.conflicts.resolving import save_strategy
from replication.repair import eviction, log_and_tombstone_cleanup
from rs3gw.common import clock
from rs3gw.storage import commit, conflicts
from rs3gw.storage import selectors as storage_selectors
from rs3gw.storage.clock_shards import shard_of
from rs3gw.storage.core.attribute_merging import TAGGING, Attribute
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import (
    Bucket,
    ClockShard,
    ConflictRecord,
    KeptBody,
    ObjectState,
    ObjectVersion,
    VersionAttribute,
)
from rs3gw.storage.version_attributes import VersionDot, write

PEER = 7 << 8
THIRD = 9 << 8
LATER = timedelta(seconds=5)


def tombstones():
    return ObjectVersion.objects.filter(state=ObjectState.TOMBSTONE).count()


def trim():
    return log_and_tombstone_cleanup.trim_log(before=clock.utcnow() + LATER)


def upkeep():
    """Trim the log, then forget; as the worker does."""
    trim()
    return log_and_tombstone_cleanup.purge_tombstones()


def put_and_delete(region, bucket, key="k"):
    region.put(bucket, key)
    region.delete(bucket, key)


def finish_lanes():
    """Let every lane have passed all of the log."""
    positions = dict(ClockShard.objects.values_list("shard", "position"))
    for lane in Lane.objects.all():
        Lane.objects.filter(pk=lane.pk).update(cursor=positions[lane.shard])


def test_single_node_purges_its_tombstones(region, bucket):
    put_and_delete(region, bucket)
    assert tombstones() == 1
    assert upkeep() == 1
    assert tombstones() == 0
    assert not ReplicationEventRecord.objects.exists()
    assert UpkeepCount.objects.get(name="tombstones").removed == 1


def test_node_that_has_not_joined_keeps_its_events(region, bucket):
    region.put(bucket, "k")
    Node.objects.filter(is_self=True).update(state="starting", is_member=False)
    assert trim() == 0


def test_tombstone_below_minimum_age_is_kept(region, bucket, settings):
    settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS = 3600
    put_and_delete(region, bucket)
    assert upkeep() == 0
    assert tombstones() == 1


@pytest.mark.parametrize("liveness", ["alive", "failed"])
def test_log_and_tombstone_are_kept_until_member_confirms(region, bucket, liveness):
    region.add("node-2", PEER, liveness=liveness)
    put_and_delete(region, bucket)
    finish_lanes()
    assert upkeep() == 0
    assert ReplicationEventRecord.objects.exists()
    region.say("node-2", frontiers={})
    assert upkeep() == 0
    region.say("node-2")
    assert upkeep() == 1
    assert not ReplicationEventRecord.objects.exists()


def test_frontier_report_from_replaced_disk_is_ignored(region, bucket):
    peer = region.add("node-2", PEER)
    put_and_delete(region, bucket)
    region.say("node-2")
    peer.actor = THIRD
    peer.save()
    assert upkeep() == 0
    assert log_and_tombstone_cleanup.member_progress.forget_former_members() == 1


def test_tombstones_are_kept_while_a_node_joins(region, bucket):
    joiner = region.add("node-2", PEER, state="joining", is_member=False)
    put_and_delete(region, bucket)
    assert upkeep() == 0
    assert member_progress.region_progress().blocked_because == "node-2 is joining"
    joiner.delete()
    assert upkeep() == 1


def test_tombstone_is_kept_while_changes_are_in_flight(region, bucket):
    region.add("node-2", PEER)
    put_and_delete(region, bucket)
    region.say("node-2", frontiers={**_own(), PEER: 4})
    assert upkeep() == 0
    assert "node-2 are on their way" in member_progress.region_progress().blocked_because


def _own():
    return dict(ClockShard.objects.values_list("actor", "seq"))


def test_tombstone_is_kept_while_replaced_write_is_in_a_log(region, bucket):
    region.add("node-2", PEER)
    region.arrive(bucket, "k", PEER, 1)
    region.delete(bucket, "k")
    told = {**_own(), PEER: 1}
    region.say("node-2", frontiers=told)
    assert upkeep() == 0
    region.say("node-2", frontiers=told, settled={PEER: 1})
    assert upkeep() == 1


def test_tombstone_and_losing_version_are_purged_together(region, bucket):
    region.add("node-2", PEER)
    put_and_delete(region, bucket)
    region.arrive(bucket, "k", PEER, 1, ms=clock.now_ms() - 5000)
    told = {**_own(), PEER: 1}
    region.say("node-2", frontiers=told, settled={PEER: 0})
    assert upkeep() == 0
    assert storage_selectors.find_entry(bucket, "k") is None
    region.say("node-2", frontiers=told, settled={PEER: 1})
    assert upkeep() == 2
    assert not ObjectVersion.objects.exists()


def test_late_write_does_not_resurrect_key_after_tombstone_purge(region, bucket):
    region.add("node-2", PEER)
    region.arrive(bucket, "k", PEER, 1)
    region.delete(bucket, "k")
    region.say("node-2", frontiers={**_own(), PEER: 1}, settled={PEER: 1})
    assert upkeep() == 1
    assert region.arrive(bucket, "k", PEER, 1) == "duplicate"
    assert not ObjectVersion.objects.exists()


def test_purge_handles_several_pages_of_tombstones(region, bucket, monkeypatch):
    monkeypatch.setattr(log_and_tombstone_cleanup, "BATCH_ROWS", 3)
    for number in range(10):
        put_and_delete(region, bucket, f"k{number}")
    region.put(bucket, "stays")
    assert upkeep() == 10
    assert [v.key for v in ObjectVersion.objects.all()] == ["stays"]


def test_purge_resumes_after_reaching_scan_limit(region, bucket, monkeypatch):
    monkeypatch.setattr(log_and_tombstone_cleanup, "BATCH_ROWS", 2)
    monkeypatch.setattr(log_and_tombstone_cleanup, "TOMBSTONES_SCANNED_MAX", 4)
    for number in range(6):
        put_and_delete(region, bucket, f"k{number}")
    assert [upkeep(), upkeep()] == [4, 2]


def test_running_job_can_block_tombstone_purge(region, bucket, monkeypatch):
    monkeypatch.setattr(
        member_progress, "tombstone_retention_reason", lambda: "indexes are compared"
    )
    put_and_delete(region, bucket)
    assert upkeep() == 0
    assert member_progress.region_progress().blocked_because == "indexes are compared"


def test_tombstone_is_kept_until_region_lane_passes_it(region, bucket):
    region.add("node-2", PEER)
    put_and_delete(region, bucket)
    region.say("node-2")
    lane = Lane.objects.create(
        destination_kind=DestinationKind.REGION,
        destination="eu-west-1",
        shard=shard_of(bucket.name, "k"),
    )
    assert upkeep() == 0
    lane.state = "resync"
    lane.save()
    assert upkeep() == 1


def test_attributes_of_removed_versions_are_purged(region, bucket):
    entry = region.put(bucket, "k")
    kept = Attribute(TAGGING, {"a": "1"}, Stamp(1, 1, 1))
    write(VersionDot(entry.actor, entry.seq), kept)
    write(VersionDot(PEER, 5), kept)
    AppliedActor.objects.create(actor=THIRD, frontier=9)
    write(VersionDot(THIRD, 5), kept)
    log_and_tombstone_cleanup.purge_obsolete_rows()
    left = set(VersionAttribute.objects.values_list("actor", "seq"))
    assert left == {(entry.actor, entry.seq), (PEER, 5)}


def test_old_register_revisions_are_purged(region, bucket, monkeypatch):
    monkeypatch.setattr(log_and_tombstone_cleanup, "REVISIONS_KEPT", 3)
    for number in range(6):
        bucket_writes.put_bucket_setting(bucket=bucket, name="cors", value=str(number))
    register = Register.objects.get(name="cors")
    log_and_tombstone_cleanup.purge_obsolete_rows()
    left = RegisterRevision.objects.filter(register=register).order_by("pk")
    assert [row.value["text"] for row in left] == ["3", "4", "5"]


def test_done_deliveries_are_purged_and_parked_ones_kept(region, bucket):
    region.put(bucket, "k")
    lane = Lane.objects.create(destination_kind=DestinationKind.MEMBER, destination="n", shard=0)
    event = ReplicationEventRecord.objects.order_by("pk").last()
    for state in (DeliveryState.DONE, DeliveryState.PARKED):
        Delivery.objects.all().delete()
        row = Delivery.objects.create(
            lane=lane,
            event=event,
            state=state,
            created_at=clock.utcnow() - LATER,
            settled_at=clock.utcnow() - LATER,
        )
        log_and_tombstone_cleanup.purge_obsolete_rows()
        assert Delivery.objects.filter(pk=row.pk).exists() == (state == DeliveryState.PARKED)


def test_deleted_bucket_is_purged_in_stages(region, bucket):
    region.add("node-2", PEER)
    put_and_delete(region, bucket)
    bucket_writes.put_bucket_setting(bucket=bucket, name="cors", value="x")
    region.say("node-2")
    upkeep()
    bucket_writes.delete_bucket(bucket=bucket)
    region.say("node-2")
    for step in range(3):
        assert Bucket.objects.filter(pk=bucket.pk).exists(), step
        trim()
        region.say("node-2")
        log_and_tombstone_cleanup.purge_obsolete_rows()
    assert not Bucket.objects.exists()
    assert not Register.objects.filter(scope__startswith="bucket:").exists()
    again = bucket_writes.create_bucket(name="photos")
    assert again.incarnation != bucket.incarnation


def test_deleted_bucket_stays_while_a_member_lacks_the_delete(region, bucket):
    region.add("node-2", PEER)
    region.say("node-2")
    bucket_writes.delete_bucket(bucket=bucket)
    for _ in range(4):
        trim()
        log_and_tombstone_cleanup.purge_obsolete_rows()
    assert Bucket.objects.filter(pk=bucket.pk).exists()


def test_objects_that_0_4_0_left_in_a_deleted_bucket_are_freed(region, bucket):
    region.put(bucket, "k")
    left = ObjectVersion.objects.get()
    seen = {str(left.actor): left.seq + 1}
    Bucket.objects.update(state="deleted", delete_hlc=left.hlc + 2, delete_context=seen)
    log_and_tombstone_cleanup.purge_obsolete_rows()
    assert (Bucket.objects.count(), ObjectVersion.objects.count()) == (1, 0)


def test_remote_writers_sequence_gaps_close_once_no_member_awaits_them(region, bucket):
    region.add("node-2", PEER)
    remote = 11 << 8
    AppliedActor.objects.create(
        actor=remote, frontier=2, islands=[[5, 6], [9, 9]], is_remote=True, settled=8
    )
    region.say("node-2", settled={remote: 7})
    log_and_tombstone_cleanup.purge_obsolete_rows()
    row = AppliedActor.objects.get(actor=remote)
    assert (row.frontier, row.islands) == (7, [[9, 9]])


def test_skipped_event_is_gossiped_until_member_closes_gap(region, bucket):
    region.add("node-2", PEER)
    region.put(bucket, "k")
    lane = Lane.objects.create(
        destination_kind=DestinationKind.MEMBER, destination="node-2", shard=0
    )
    event = ReplicationEventRecord.objects.order_by("pk").last()
    delivery = Delivery.objects.create(
        lane=lane, event=event, state=DeliveryState.PARKED, created_at=clock.utcnow()
    )
    operator_actions.skip_parked([delivery], reason="olga: broken")
    assert eviction.SECTION.produce()["skipped"] == {
        "node-2": [[event.actor, event.seq, event.seq]]
    }
    region.say("node-2")
    trim()
    assert "skipped" not in eviction.SECTION.produce()


def delete_beside_a_write_of_a_lost_writer(region, bucket):
    """Let a delete meet a write whose writer is gone, and whose earlier changes never arrive."""
    put_and_delete(region, bucket)
    assert region.arrive(bucket, "k", THIRD, 73, ms=clock.now_ms() - 5000) == "applied"
    assert ConflictRecord.objects.get().is_standing


@pytest.mark.parametrize("strategy", ["last_write_wins", "vector_clock_merge"])
def test_write_of_a_lost_writer_goes_after_it_lost_to_a_delete(region, bucket, strategy):
    save_strategy(bucket=bucket, kind=strategy)
    delete_beside_a_write_of_a_lost_writer(region, bucket)
    upkeep()
    assert not ConflictRecord.objects.get().is_standing
    upkeep()
    assert not ObjectVersion.objects.exists()


@pytest.mark.parametrize("strategy", [("first_write_wins", ""), ("custom", "newest")])
def test_write_of_a_lost_writer_stays_if_it_won_over_a_delete(region, bucket, strategy):
    save_strategy(bucket=bucket, kind=strategy[0], resolver=strategy[1])
    delete_beside_a_write_of_a_lost_writer(region, bucket)
    upkeep()
    assert storage_selectors.find_entry(bucket, "k").actor == THIRD
    assert not ConflictRecord.objects.get().is_standing


def test_body_that_lost_to_the_delete_of_a_lost_writer_is_released(region, bucket, settings):
    settings.RS3GW_CONFLICT_RETENTION_SECONDS = 0
    region.put(bucket, "k")
    region.arrive(bucket, "k", THIRD, 73, is_delete=True, ms=clock.now_ms() + 1)
    assert KeptBody.objects.exists()
    upkeep()
    commit.run(conflicts.delete_expired)
    assert not KeptBody.objects.exists()
    # The tombstone is not settled, so it stays and beats the write if that arrives again.
    assert [row.state for row in ObjectVersion.objects.all()] == [ObjectState.TOMBSTONE]


def test_losing_write_stays_until_every_member_has_the_delete(region, bucket):
    region.add("node-2", PEER)
    delete_beside_a_write_of_a_lost_writer(region, bucket)
    finish_lanes()
    region.say("node-2", frontiers={})
    upkeep()
    assert ConflictRecord.objects.get().is_standing
    region.say("node-2")
    upkeep()
    assert not ConflictRecord.objects.get().is_standing
