"""A leaving node delivers its pending changes to the members and reports its progress."""

from types import SimpleNamespace

import pytest

from cluster.services.leave_progress import LeaveCancelled
from replication.log.errors import ControlError
from replication.log.sending import drain, lanes
from replication.log.writes import bucket_writes
from replication.models import Delivery, DeliveryState, Lane, ReplicationEventRecord
from rs3gw.common import clock
from rs3gw.storage import clock_shards


class Reports:
    def __init__(self, limit=None):
        self.said = []
        self.limit = limit

    def report(self, step, done, total, **_):
        self.said.append((done, total))
        if self.limit is not None and len(self.said) > self.limit:
            raise LeaveCancelled


@pytest.fixture
def lane(transactional_db, monkeypatch):
    # One shard on either database: all changes wait in one lane.
    monkeypatch.setattr(clock_shards, "POSTGRESQL_SHARDS", 1)
    clock_shards.init_clock()
    for name in ("one", "two", "three"):
        bucket_writes.create_bucket(name=name, owner="root")
    return Lane.objects.create(destination_kind="member", destination="node-2", shard=0)


@pytest.fixture
def hands_over(monkeypatch):
    """Let each drain of the lane deliver one change."""

    def deliver(lane_id, **_):
        lane = Lane.objects.get(pk=lane_id)
        lane.cursor += 1
        lane.save()

    monkeypatch.setattr(drain, "drain", deliver)
    monkeypatch.setattr(drain, "FINISH_PAUSE_SECONDS", 0)


@pytest.mark.usefixtures("lane", "hands_over")
def test_drain_before_leaving_reports_progress():
    reports = Reports()

    drain.flush_member_lanes(reports)

    assert reports.said == [(0, 3), (1, 3), (2, 3), (3, 3)]


@pytest.mark.usefixtures("lane", "hands_over")
def test_drain_before_leaving_can_be_cancelled():
    with pytest.raises(LeaveCancelled):
        drain.flush_member_lanes(Reports(limit=2))


@pytest.mark.usefixtures("hands_over")
def test_drain_before_leaving_ends_although_clients_keep_writing(lane):
    reports = Reports(limit=10)

    def write(*figures):
        reports.report(*figures)
        bucket_writes.create_bucket(name=f"late-{len(reports.said)}", owner="root")
        event = ReplicationEventRecord.objects.latest("position")
        lane.deliveries.create(event=event, state=DeliveryState.RETRY, created_at=clock.utcnow())

    drain.flush_member_lanes(SimpleNamespace(report=write))

    assert reports.said[-1] == (3, 3)


def test_retries_count_as_unfinished_but_parked_events_do_not(lane):
    Lane.objects.update(cursor=3)
    first, second, _ = ReplicationEventRecord.objects.order_by("position")
    for event, state in ((first, DeliveryState.RETRY), (second, DeliveryState.PARKED)):
        Delivery.objects.create(lane=lane, event=event, state=state, created_at=clock.utcnow())

    assert {lane.destination: n for lane, n in lanes.unfinished_member_lanes().items()} == {
        "node-2": 1
    }


def test_drain_before_leaving_fails_on_stalled_lane(lane, monkeypatch):
    monkeypatch.setattr(drain, "drain", lambda *_, **__: 0)
    monkeypatch.setattr(drain, "FINISH_STALL_SECONDS_MAX", 0)
    monkeypatch.setattr(drain, "FINISH_PAUSE_SECONDS", 0.01)

    with pytest.raises(ControlError, match="node-2"):
        drain.flush_member_lanes(Reports())
