"""Batches to a distant peer overlap, unless their order matters."""

import threading
from types import SimpleNamespace

import pytest

from cluster import round_trips, transport
from replication.core.events import ReplicationEvent
from replication.log.sending import link_breakers
from replication.log.sending.batches_in_flight import BatchesInFlight
from replication.log.sending.event_transport import PeerSender
from rs3gw.common import clock

DELETE_A = ReplicationEvent.delete_object(bucket="photos", key="a")
DELETE_B = ReplicationEvent.delete_object(bucket="photos", key="b")
CREATE = ReplicationEvent.create_bucket(bucket="photos")


@pytest.fixture
def in_flight():
    round_trips.record("far:1", clock.monotonic() - 0.2)
    sender = PeerSender(SimpleNamespace(address="far:1"))
    return BatchesInFlight(sender, link_breakers.region_key("far"), is_ordered=True)


def send_two(in_flight, events, answered, *, seconds, limit=float("inf"), error=None):
    """Return whether the second batch left while the first, which waits for that, was under way."""
    has_left, overlaps = threading.Event(), []

    def first():
        overlaps.append(has_left.wait(seconds))
        if error:
            raise error
        return 1, []

    def second():
        has_left.set()
        return 2, []

    with in_flight:
        for event, send in zip(events, (first, second), strict=True):
            parcels = [SimpleNamespace(event=event)]
            in_flight.wait_for_room(parcels, limit)
            in_flight.start(parcels, send, lambda number, _: answered.append(number))
    return overlaps[0]


def test_changes_of_different_keys_overlap_and_are_recorded_in_order(in_flight):
    assert send_two(in_flight, (DELETE_A, DELETE_B), answered := [], seconds=60)
    assert answered == [1, 2]


@pytest.mark.parametrize("events", [(DELETE_A, DELETE_A), (CREATE, DELETE_A), (DELETE_A, CREATE)])
def test_changes_of_one_key_or_of_a_bucket_keep_their_order(in_flight, events):
    assert not send_two(in_flight, events, [], seconds=0.4)


def test_batches_do_not_overlap_beyond_a_bandwidth_limit(in_flight):
    assert not send_two(in_flight, (DELETE_A, DELETE_B), [], seconds=0.4, limit=600)


def test_lane_does_not_pass_a_batch_that_failed(in_flight):
    answered, error = [], transport.PeerUnreachable()
    with pytest.raises(transport.PeerUnreachable):
        send_two(in_flight, (DELETE_A, DELETE_B), answered, seconds=60, error=error)
    assert answered == []
