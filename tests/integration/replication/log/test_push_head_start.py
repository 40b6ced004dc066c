"""A lane to a member waits only for the changes that their writers push themselves."""

import pytest

from replication.core.events import ReplicationEvent
from replication.log import event_log
from replication.log.core.batch_encoding import ItemResult
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.sending import drain, lane_routes, lanes
from replication.log.writes import bucket_writes, register_writes
from replication.models import Lane
from rs3gw.common import clock, hlc
from rs3gw.common.vector_clock import VectorClock
from rs3gw.notifications import targets
from rs3gw.storage import rows, selectors

pytestmark = pytest.mark.usefixtures("one_shard")
HEAD_START_SECONDS = 600


class Member:
    """Takes every change, and notes its key."""

    def __init__(self):
        self.keys = []

    def send(self, parcels):
        events = [parcel.event for parcel in parcels]
        self.keys += [event.key for event in events]
        return 100, [ItemResult(actor=e.actor, seq=e.seq, code="applied") for e in events]


@pytest.fixture
def fast(region):
    """An `async` bucket."""
    made = bucket_writes.create_bucket(name="fast")
    bucket_writes.save_consistency(bucket=made, wanted=make_consistency("async"))
    return selectors.get_bucket("fast")


@pytest.fixture(params=["quorum", "sync"])
def send(request, region, bucket, fast, settings, monkeypatch):
    """Return a function that drains the lane in that write mode, and returns the keys sent."""
    member = Member()
    monkeypatch.setattr(lane_routes, "PeerSender", lambda _: member)
    monkeypatch.setattr(lane_routes, "PUSH_HEAD_START_SECONDS", HEAD_START_SECONDS)
    region.add("node-2", 512)
    lanes.ensure_lanes()
    Lane.objects.update(cursor=event_log.last_position(0))

    def drain_lane():
        settings.RS3GW_REPLICATION_MODE = request.param
        drain.drain(Lane.objects.get().pk)
        return member.keys

    return drain_lane


def test_change_of_another_region_is_sent_at_once(send, bucket):
    event = ReplicationEvent.delete_object(bucket=bucket.name, key="from afar")
    event = event.stamped(actor=1024, seq=1, hlc=hlc.pack(clock.now_ms()), context=VectorClock())
    event_log.append(event.forwarded("west-1"), shard=0, position=rows.allocate_position(0))

    assert send() == ["from afar"]


def test_change_of_an_async_bucket_is_sent_at_once(send, region, bucket, fast):
    region.put(fast, "not pushed")
    region.put(bucket, "pushed")

    assert send() == ["not pushed"]


def test_change_of_a_register_is_sent_at_once(send):
    event = register_writes.write_register(targets.TARGETS, "hook", None)

    assert send() == [event.key]


def test_pushed_change_is_sent_only_after_its_head_start(send, region, bucket, monkeypatch):
    region.put(bucket, "pushed")
    assert send() == []

    later_ms = clock.now_ms() + (HEAD_START_SECONDS + 1) * 1000
    monkeypatch.setattr(clock, "now_ms", lambda: later_ms)
    assert send() == ["pushed"]
