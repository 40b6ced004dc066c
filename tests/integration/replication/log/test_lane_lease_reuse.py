"""A worker keeps its lane lease across consecutive changes, without losing any."""

import threading
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from cluster import transport as cluster_transport
from replication.log.core.batch_encoding import EVENTS_MAX, ItemResult
from replication.log.sending import drain, lanes, link_breakers, throttling, worker_wakeup
from replication.log.sending.event_transport import PeerSender
from replication.models import BandwidthLimit, BucketReplicationConfig, Lane, LaneState
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from replication.regions.sending import region_routes
from rs3gw.common import clock, process_state
from tests.integration.replication.fake_clock import Clock

pytestmark = pytest.mark.usefixtures("one_shard")
WAIT_SECONDS = 30


class Taker(PeerSender):
    """A destination that takes everything, and knows what came."""

    def __init__(self):
        super().__init__(SimpleNamespace(address="there:1"))
        self.keys = []

    def prepare(self, parcels, attached=()):
        return lambda: self.send(parcels)

    def send(self, parcels):
        self.keys += [parcel.event.key for parcel in parcels if parcel.event.key]
        events = [parcel.event for parcel in parcels]
        return 100, [ItemResult(actor=e.actor, seq=e.seq, code="applied") for e in events]


@pytest.fixture
def taker(bucket, monkeypatch):
    made = Taker()
    monkeypatch.setattr(region_routes, "connect_to", lambda _: made)
    eu = region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"], pairing_key="k" * 40)
    rule_writes.save_rule(name="photos-to-eu", bucket="photos", region=eu)
    lanes.ensure_lanes()
    return made


@pytest.fixture
def meanwhile(monkeypatch):
    """Let one thing after the other happen while the worker waits at its lane."""
    Clock(monkeypatch)
    steps = []

    def wait_until(has_grown, *_):
        while steps and not has_grown():
            steps.pop(0)()
        return has_grown()

    monkeypatch.setattr(worker_wakeup, "wait_for_log_growth", wait_until)
    return steps


def lane():
    return Lane.objects.get(destination="eu")


def drain_and_stay():
    return drain.drain(lane().pk, linger=True)


def test_consecutive_changes_do_not_each_update_lane_row(region, bucket, taker, meanwhile):
    region.put(bucket, "one")
    meanwhile += [lambda: region.put(bucket, "two"), lambda: region.put(bucket, "three")]
    with CaptureQueriesContext(connection) as queries:
        assert drain_and_stay() == 4
    assert taker.keys == ["one", "two", "three"]
    told = [q["sql"] for q in queries if q["sql"].startswith('UPDATE "replication_lane"')]
    assert len(told) == 2
    assert (lane().events_delivered, lane().lease_token) == (4, "")
    assert lanes.due_lane_ids() == []


def test_changes_written_during_a_batch_follow_it_in_order(region, bucket, taker, monkeypatch):
    send, later = taker.send, ["two", "three"]

    def write_meanwhile(parcels):
        if later:
            region.put(bucket, later.pop(0))
        return send(parcels)

    monkeypatch.setattr(taker, "send", write_meanwhile)
    region.put(bucket, "one")
    assert drain.drain(lane().pk) == 4
    assert taker.keys == ["one", "two", "three"]
    assert (lane().events_delivered, lanes.due_lane_ids()) == (4, [])


def test_lane_paused_during_a_batch_sends_no_further_one(region, bucket, taker, monkeypatch):
    send = taker.send

    def pause_meanwhile(parcels):
        Lane.objects.update(state=LaneState.PAUSED)
        region.put(bucket, "two")
        return send(parcels)

    monkeypatch.setattr(taker, "send", pause_meanwhile)
    region.put(bucket, "one")
    drain_and_stay()
    assert taker.keys == ["one"]


def test_region_limit_holds_for_changes_that_are_sent_one_by_one(
    region, bucket, taker, meanwhile, monkeypatch
):
    BandwidthLimit.objects.create(scope="region", name="eu", bytes_per_second=20_000)
    throttling.clear_limit_cache()
    send = taker.send
    monkeypatch.setattr(taker, "send", lambda parcels: (16_000, send(parcels)[1]))
    region.put(bucket, "first")
    meanwhile += [partial(region.put, bucket, f"k{number}") for number in range(10)]
    drain_and_stay()
    assert len(taker.keys) < 5
    assert lane().next_attempt_at > clock.utcnow()


def test_region_connection_is_reused_until_rules_change(
    region, bucket, taker, meanwhile, monkeypatch
):
    connections = []
    monkeypatch.setattr(region_routes, "connect_to", lambda _: connections.append(1) or taker)
    meanwhile += [
        lambda: region.put(bucket, "one"),
        lambda: region.put(bucket, "two"),
        lambda: BucketReplicationConfig.objects.all().delete(),
        lambda: region.put(bucket, "three"),
    ]
    drain_and_stay()
    assert (taker.keys, len(connections)) == (["one", "two"], 2)


def test_retries_count_towards_the_size_of_a_batch(region, bucket, taker, monkeypatch):
    small = replace(region_routes.region_route("eu"), events_max=5)
    monkeypatch.setattr(drain, "route_of", lambda _: small)
    sizes = []
    monkeypatch.setattr(taker, "send", lambda parcels: sizes.append(len(parcels)) or (0, []))
    drain.drain(lane().pk)
    assert lane().deliveries.update(next_attempt_at=clock.utcnow())
    for number in range(6):
        region.put(bucket, f"k{number}")
    drain.drain(lane().pk)
    assert max(sizes) == 5


def test_batch_size_is_halved_when_rule_filters_by_tag(taker):
    assert region_routes.region_route("eu").events_max == EVENTS_MAX
    BucketReplicationConfig.objects.update(filter={"tags": {"copy": "yes"}})
    assert 2 * region_routes.region_route("eu").events_max <= EVENTS_MAX


def test_busy_response_does_not_restore_cleared_lane_error(
    region, bucket, taker, meanwhile, monkeypatch
):
    def is_busy(_):
        raise cluster_transport.PeerRefused("127.0.0.2:9", 429, b"", retry_after_seconds=1)

    def then():
        region.put(bucket, "two")
        monkeypatch.setattr(taker, "send", is_busy)

    region.put(bucket, "one")
    Lane.objects.filter(pk=lane().pk).update(attempts=3, last_error="the cable was out")
    monkeypatch.setattr(drain, "SAVE_SECONDS", 0)
    meanwhile.append(then)
    drain_and_stay()
    assert taker.keys == ["one"]
    assert (lane().attempts, lane().last_error) == (0, "")


def test_unsaved_progress_of_killed_worker_is_resent(region, bucket, taker, meanwhile, monkeypatch):
    region.put(bucket, "one")
    with monkeypatch.context() as killed:
        killed.setattr(drain.LeasedLane, "close", lambda _: None)
        drain_and_stay()
    assert lane().cursor == 0
    Lane.objects.exclude(lease_token="").update(lease_token="of another process")
    process_state.reset()
    lanes.free_abandoned_lanes()
    drain_and_stay()
    assert taker.keys == ["one", "one"]


def test_lane_paused_while_leased_resumes_at_its_cursor(region, bucket, taker, meanwhile):
    def pause():
        Lane.objects.update(state=LaneState.PAUSED)
        region.put(bucket, "two")

    region.put(bucket, "one")
    meanwhile.append(pause)
    drain_and_stay()
    assert taker.keys == ["one"]
    Lane.objects.update(state=LaneState.RUNNING)
    drain_and_stay()
    assert taker.keys == ["one", "two"]


def test_lane_restarted_while_leased_resends_from_start(region, bucket, taker, meanwhile):
    def rejoin_as_new():
        lanes.interrupt_region_lanes("eu").update(cursor=0)
        region.put(bucket, "two")

    region.put(bucket, "one")
    meanwhile.append(rejoin_as_new)
    drain_and_stay()
    assert taker.keys == ["one", "one", "two"]


@pytest.fixture
def held(transactional_db, monkeypatch):
    monkeypatch.setattr(drain, "SAVE_SECONDS", 0)
    made = Lane.objects.create(destination_kind="region", destination="eu", shard=0)
    hold = drain.LeasedLane(lanes.take_lease(made.pk, clock.utcnow()))
    yield hold
    hold.close()


def test_sending_continues_while_lane_row_update_is_blocked(held, monkeypatch):
    others_are_done, write = threading.Event(), lanes.update_leased

    def write_late(*words, **fields):
        assert others_are_done.wait(WAIT_SECONDS)
        return write(*words, **fields)

    monkeypatch.setattr(lanes, "update_leased", write_late)
    held.advance(1, 1)
    held.advance(2, 1)
    assert lane().cursor == 0
    others_are_done.set()
    held.save()
    assert (lane().cursor, lane().events_delivered) == (2, 2)


def test_lost_lease_stops_sending(held):
    lanes.interrupt_region_lanes("eu").update(cursor=0)
    held.advance(1, 1)
    with pytest.raises(link_breakers.RequestNotSent):
        held.save()
    assert lane().cursor == 0
