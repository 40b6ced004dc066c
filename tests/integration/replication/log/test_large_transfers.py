"""Large bodies and low bandwidth limits block no other changes, and nothing is lost."""

import itertools

import pytest

from replication.log.core.bandwidth_shares import Traffic
from replication.log.core.batch_encoding import ItemResult
from replication.log.sending import drain, lanes, large_transfers, region_traffic, throttling
from replication.log.sending.throttling import meter
from replication.log.status import selectors
from replication.log.writes import bandwidth_limits, bucket_writes
from replication.models import Delivery, DeliveryState, Lane, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.pauses import region_pauses
from replication.regions.rules import rule_writes
from replication.regions.sending import region_routes
from replication.repair import log_and_tombstone_cleanup
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, process_state, stopping
from tests.integration.replication.fake_clock import Clock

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
    backlog = region_traffic.read(backlog_of="photos").unsent[RULE].waiting
    assert backlog.size_bytes == (20 - len(taker.keys)) * 4000
    bandwidth_limits.lift_limit(scope="rule", name=RULE, seconds=60)
    carry_all()
    assert len(taker.keys) == 20


def test_backlog_shrinks_while_a_large_object_is_sent(region, bucket, taker, monkeypatch):
    def waiting_bytes():
        return region_traffic.read(backlog_of="photos").unsent[RULE].waiting.size_bytes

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
    save_rule(is_paused=False)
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


def limit_rule(rate):
    save_rule(bandwidth_bytes_per_second=rate)


def limit_scope(scope, name):
    return lambda rate: bandwidth_limits.save_limit(scope=scope, name=name, bytes_per_second=rate)


def send_with_change(taker, monkeypatch, change):
    """Send endless bytes, with a change after three seconds; return when each piece left."""
    began, pieces = clock.monotonic(), []

    def send(_):
        pending = [change]
        for piece in throttling.throttle_chunks(itertools.repeat(bytes(2**20)), is_whole=True):
            # The line takes 10 MB a second.
            clock.sleep(len(piece) / 10**7)
            pieces.append((clock.monotonic() - began, len(piece)))
            if pieces[-1][0] > 3 and pending:
                pending.pop()()
            if pieces[-1][0] > 23:
                break
        raise TransferInterrupted

    monkeypatch.setattr(taker, "send", send)
    carry_all()
    return pieces


@pytest.mark.parametrize(
    "set_limit", [limit_rule, limit_scope("bucket", "photos"), limit_scope("region", "eu")]
)
@pytest.mark.parametrize(("before", "after"), [(0, 20_000), (10**6, 20_000), (20_000, 10**6)])
def test_changed_limit_holds_in_the_middle_of_an_object(
    region, bucket, taker, monkeypatch, set_limit, before, after
):
    set_limit(before)
    region.put(bucket, "large", LARGE)
    drain_all()
    Clock(monkeypatch)
    pieces = send_with_change(taker, monkeypatch, lambda: set_limit(after))
    later_bytes = sum(size for at, size in pieces if 13 < at <= 23)
    assert later_bytes / 10 == pytest.approx(after, rel=0.1)


@pytest.mark.parametrize(
    "stop",
    [
        lambda: save_rule(is_paused=True),
        lambda: save_rule(is_enabled=False),
        lambda: region_pauses.pause(ReplicationRegion.objects.all(), author="test"),
    ],
)
def test_pause_holds_in_the_middle_of_an_object(region, bucket, taker, monkeypatch, stop):
    region.put(bucket, "large", LARGE)
    drain_all()
    Clock(monkeypatch)
    last_at, _ = send_with_change(taker, monkeypatch, stop)[-1]
    assert 3 < last_at < 10


def test_streams_wait_only_for_streams_without_a_limit_to_their_destination(
    region, bucket, taker, monkeypatch, settings
):
    settings.RS3GW_CARRY_THREADS = 1
    us = region_writes.save_region(name="us", endpoints=["127.0.0.3:9"], pairing_key="u" * 40)
    eu = ReplicationRegion.objects.get(name="eu")
    rules = {"slow-1": (eu, 10**8), "slow-2": (eu, 10**8), "eu-1": (eu, 0), "eu-2": (eu, 0)}
    for name, (to, rate) in (rules | {"us-1": (us, 0)}).items():
        made = bucket_writes.create_bucket(name=name)
        rule_writes.save_rule(name=name, bucket=name, region=to, bandwidth_bytes_per_second=rate)
        region.put(made, name, LARGE)
    lanes.ensure_lanes()
    for lane in Lane.objects.filter(destination_kind="region"):
        drain.drain(lane.pk)
    due = sorted(large_transfers.due_streams(), key=lambda key: key[1].partition("/")[2])
    whole, woken = taker.send, []

    def send_while_the_others_begin(parcels):
        while due:
            large_transfers.take_turn(*due.pop(0))
        return whole(parcels)

    monkeypatch.setattr(taker, "send", send_while_the_others_begin)
    monkeypatch.setattr(large_transfers, "wake_streams", woken.extend)
    large_transfers.take_turn(*due.pop(0))
    assert sorted(taker.keys) == ["eu-1", "slow-1", "slow-2", "us-1"]
    [waited] = woken
    large_transfers.take_turn(*waited)
    assert taker.keys[-1] == "eu-2"


def test_lane_in_debt_goes_on_soon_after_its_limit_is_lifted(region, bucket, taker):
    bandwidth_limits.save_limit(scope="region", name="eu", bytes_per_second=1024)
    meter.take(throttling.region_limits("eu"), Traffic.CHANGES, 10**6)
    region.put(bucket, "first", "")
    drain_all()
    region.put(bucket, "first", "")
    waits_until = max(filter(None, Lane.objects.values_list("next_attempt_at", flat=True)))
    assert (waits_until - clock.utcnow()).total_seconds() < 5
    Lane.objects.update(next_attempt_at=None)
    drain_all()
    assert taker.keys == ["first"]
    bandwidth_limits.lift_limit(scope="region", name="eu", seconds=60)
    Lane.objects.update(next_attempt_at=None)
    drain_all()
    assert taker.keys == ["first", "first"]
