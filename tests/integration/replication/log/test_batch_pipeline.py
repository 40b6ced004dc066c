"""A lane sends its batches in order, and goes on at the one that failed."""

import pytest

from cluster import transport as cluster_transport
from replication.log import event_log
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.batch_size_and_backoff import Window
from replication.log.sending import drain, lanes
from replication.models import Delivery, Lane
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from replication.regions.sending import region_routes

pytestmark = pytest.mark.usefixtures("one_shard")
BATCH_EVENTS, WHOLE_BATCH_EVENTS = 2, 500


class Member:
    """A destination that takes one batch at a time.

    Attributes:
        batches: The keys that came with each request.
        refuses: Which request it does not take, counted from 0.
        parks: Keys that it cannot apply.
    """

    def __init__(self):
        self.batches = []
        self.refuses, self.parks = None, set()

    def send(self, parcels):
        events = [parcel.event for parcel in parcels]
        self.batches.append([event.key for event in events])
        if self.refuses == len(self.batches) - 1:
            raise cluster_transport.PeerUnreachable("It has gone.")
        codes = ["parked" if event.key in self.parks else "applied" for event in events]
        return 100, [
            ItemResult(actor=event.actor, seq=event.seq, code=code)
            for event, code in zip(events, codes, strict=True)
        ]


@pytest.fixture
def member(region, bucket, monkeypatch):
    made = Member()
    monkeypatch.setattr(region_routes, "connect_to", lambda _: made)
    share = BATCH_EVENTS / WHOLE_BATCH_EVENTS
    monkeypatch.setattr(drain.deliveries, "window", lambda _: Window(share=share))
    eu = region_writes.save_region(name="eu", endpoints=["127.0.0.2:9"], pairing_key="k" * 40)
    rule_writes.save_rule(name="photos-to-eu", bucket="photos", region=eu)
    lanes.ensure_lanes()
    for number in range(5):
        region.put(bucket, f"k{number}")
    return made


def lane():
    return Lane.objects.get(destination="eu")


def sent(member):
    return [key for batch in member.batches for key in batch if key]


def test_pipelined_batches_arrive_once_and_in_order(member):
    drain.drain(lane().pk)
    assert sent(member) == [f"k{number}" for number in range(5)]
    assert all(len(batch) <= BATCH_EVENTS for batch in member.batches)
    assert lane().cursor == event_log.last_position(0)
    assert lane().events_delivered == 6


def test_events_after_failed_batch_are_resent_in_order(member):
    member.refuses = 1
    drain.drain(lane().pk)
    assert len(member.batches) == 2
    member.refuses, first = None, member.batches[0]
    Lane.objects.update(next_attempt_at=None)
    drain.drain(lane().pk)
    again = member.batches[2:]
    assert [key for batch in [first, *again] for key in batch if key] == [
        f"k{number}" for number in range(5)
    ]


def test_parked_event_is_recorded_even_if_next_batch_fails(member):
    member.parks, member.refuses = {"k0"}, 2
    drain.drain(lane().pk)
    assert [delivery.state for delivery in Delivery.objects.all()] == ["parked"]
