"""The doorbell finds the lanes to wake for each change, cheaply and correctly."""

from datetime import timedelta

import pytest

from replication.log.sending import lanes
from replication.models import Eviction, Lane, LaneState
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.common import clock, identity

pytestmark = pytest.mark.usefixtures("one_shard")


@pytest.fixture
def grown(region, bucket):
    """Return a lane to another region for which something new was written."""
    eu = region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"], pairing_key="k" * 40)
    rule_writes.save_rule(name="photos-to-eu", bucket="photos", region=eu)
    lanes.ensure_lanes()
    region.put(bucket, "one")
    return Lane.objects.get(destination="eu")


def change(lane, **fields):
    Lane.objects.filter(pk=lane.pk).update(**fields)
    return lanes.waiting_lane_ids([lane.shard])


def in_seconds(seconds):
    return clock.utcnow() + timedelta(seconds=seconds)


def test_lane_with_new_events_is_woken(grown):
    assert lanes.waiting_lane_ids([grown.shard]) == [grown.pk]
    assert lanes.waiting_lane_ids([grown.shard + 1]) == []


def test_leased_paused_or_backing_off_lane_is_not_woken(grown):
    assert change(grown, lease_until=in_seconds(30)) == []
    assert change(grown, lease_until=in_seconds(-1), next_attempt_at=in_seconds(30)) == []
    assert change(grown, next_attempt_at=in_seconds(-1)) == [grown.pk]
    assert change(grown, state=LaneState.PAUSED) == []


def test_retry_time_from_wrong_clock_does_not_block_wakeup(grown):
    assert change(grown, next_attempt_at=in_seconds(86400)) == [grown.pk]


def test_member_lanes_are_not_woken_while_node_rejoins(grown):
    assert change(grown, destination_kind="member") == [grown.pk]
    assert lanes.waiting_lane_ids([grown.shard], for_members=False) == []
    Eviction.objects.create(
        node_id=identity.load().node_id, actor=1, incarnation=1, evicted_at=clock.utcnow()
    )
    assert lanes.waiting_lane_ids([grown.shard]) == []
