"""Large bodies and low bandwidth limits block no other changes, and nothing is lost."""

import pytest

from replication.log.core.bandwidth_shares import Traffic
from replication.log.core.batch_encoding import ItemResult
from replication.log.sending import drain, lanes, large_transfers, region_traffic, throttling
from replication.log.sending.throttling import meter
from replication.log.status import selectors
from replication.log.writes import bandwidth_limits, bucket_writes
from replication.models import Delivery, DeliveryState, Lane
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from replication.regions.sending import region_routes
from replication.repair import log_and_tombstone_cleanup
from rs3gw.common import clock, process_state, stopping

LARGE = "x" * (2 * 2**20)
MEDIUM = "x" * 100_000
RULE = "photos-to-eu"


class Taker:
    """A destination that takes everything, and knows what came."""

    def __init__(self):
        self.keys = []

    def ping(self):
        pass

    def send(self, parcels):
        sent = 0
        for parcel in parcels:
            for piece in throttling.throttle_chunks([b"x" * parcel.event.body_size_bytes]):
                sent += len(piece)
        self.keys += [parcel.event.key for parcel in parcels if parcel.event.key]
        events = [parcel.event for parcel in parcels]
        return sent + 100, [ItemResult(actor=e.actor, seq=e.seq, code="applied") for e in events]


@pytest.fixture
def taker(bucket, monkeypatch):
    made = Taker()
    monkeypatch.setattr(region_routes, "connect_to", lambda _: made)
    region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"], pairing_key="k" * 40)
    save_rule()
    lanes.ensure_lanes()
    drain_all()
    return made


def save_rule(name=RULE, bucket="photos", **options):
    eu = region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"])
    return rule_writes.save_rule(name=name, bucket=bucket, region=eu, **options).to_rule()


def drain_all():
    for lane in Lane.objects.filter(destination="eu"):
        drain.drain(lane.pk)


def carry_all():
    for lane_id, stream in large_transfers.due_streams():
        large_transfers.send_stream(lane_id, stream)


def waiting():
    return sum(status.pending for status in selectors.lanes_overview())


def test_small_changes_overtake_large_transfers(region, bucket, taker):
    region.put(bucket, "large", LARGE)
    region.put(bucket, "medium", MEDIUM)
    region.put(bucket, "small")
    region.delete(bucket, "small")
    drain_all()
    assert taker.keys == ["small", "small"]
    assert waiting() == 2
    assert [stream[:5] for _, stream in large_transfers.due_streams()] == ["large", "mediu"]
    carry_all()
    assert sorted(taker.keys[2:]) == ["large", "medium"]
    assert waiting() == 0
    assert not Delivery.objects.exists()
    assert sum(lane.bytes_delivered for lane in Lane.objects.all()) > len(LARGE) + len(MEDIUM)


def test_log_keeps_events_of_pending_large_transfers(region, bucket, taker):
    region.put(bucket, "large", LARGE)
    drain_all()
    log_and_tombstone_cleanup.trim_log(before=clock.utcnow())
    assert Delivery.objects.get().event.key == "large"
    carry_all()
    assert taker.keys == ["large"]


def test_large_object_deleted_before_transfer_is_not_sent(region, bucket, taker):
    region.put(bucket, "k", LARGE)
    drain_all()
    region.delete(bucket, "k")
    carry_all()
    assert taker.keys == []
    assert not Delivery.objects.exists()


def test_throttled_rule_does_not_block_other_rules(region, bucket, taker):
    other = bucket_writes.create_bucket(name="other")
    save_rule("other-to-eu", "other")
    narrow = save_rule(bandwidth_bytes_per_second=1024)
    drain_all()
    meter.take(throttling.rule_limits(narrow), Traffic.CHANGES, 100_000)
    region.put(bucket, "late")
    region.put(other, "now")
    drain_all()
    assert taker.keys == ["now"]
    bandwidth_limits.lift_limit(scope="rule", name=RULE, seconds=60)
    carry_all()
    assert taker.keys == ["now", "late"]


def test_backlog_of_small_objects_does_not_pass_a_rule_limit_in_one_batch(region, bucket, taker):
    save_rule(bandwidth_bytes_per_second=20_000)
    for number in range(20):
        region.put(bucket, f"small-{number}", "x" * 4000)
    drain_all()
    assert 1 <= len(taker.keys) <= 4
    backlog = region_traffic.read(backlog_of="photos").backlog[RULE]
    assert backlog.size_bytes == (20 - len(taker.keys)) * 4000
    bandwidth_limits.lift_limit(scope="rule", name=RULE, seconds=60)
    carry_all()
    assert len(taker.keys) == 20


def test_backlog_shrinks_while_a_large_object_is_sent(region, bucket, taker, monkeypatch):
    def waiting_bytes():
        return region_traffic.read(backlog_of="photos").backlog[RULE].size_bytes

    def send(parcels):
        for _ in throttling.throttle_chunks([b"x" * 2**20] * 2):
            seen.append(waiting_bytes())
        return whole(parcels)

    region.put(bucket, "large", LARGE)
    drain_all()
    seen, whole = [], taker.send
    monkeypatch.setattr(taker, "send", send)
    carry_all()
    assert seen == [2 * 2**20, 2**20]
    region.put(bucket, "next", LARGE)
    assert waiting_bytes() == len(LARGE)


def test_paused_rule_sends_only_after_resume(region, bucket, taker):
    save_rule(is_paused=True)
    region.put(bucket, "k")
    drain_all()
    carry_all()
    assert taker.keys == []
    save_rule()
    drain_all()
    carry_all()
    assert taker.keys == ["k"]


def test_stopping_worker_leaves_large_transfer_for_retry(region, bucket, taker):
    region.put(bucket, "large", LARGE)
    drain_all()
    stopping.begin()
    carry_all()
    process_state.reset()
    assert taker.keys == []
    assert Delivery.objects.get().state == DeliveryState.RETRY
    carry_all()
    assert taker.keys == ["large"]
