"""A worker that was killed does not keep its lanes from the next one."""

from datetime import timedelta

import pytest
from django.db import OperationalError

from replication.log import lanes
from replication.models import DestinationKind, Lane
from replication.tasks import sweep
from rs3gw.common import clock, identity, process_state
from rs3gw.storage import clock_shards

pytestmark = pytest.mark.django_db


@pytest.fixture
def lane(db):
    identity.ensure()
    clock_shards.init_clock()
    process_state.reset()
    return Lane.objects.create(destination_kind=DestinationKind.REGION, destination="west", shard=0)


def test_a_lane_that_a_dead_worker_held_is_free_after_the_first_sweep(lane):
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None
    Lane.objects.update(lease_token="of another process")
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None


def test_a_lane_that_is_drained_now_stays_held(lane):
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is None


def test_a_lane_that_could_not_be_given_back_is_free_after_the_next_sweep(lane, monkeypatch):
    sweep()
    held = lanes.take_lease(lane.pk, clock.utcnow())

    def fail(*_, **__):
        raise OperationalError("disk full")

    with monkeypatch.context() as broken, pytest.raises(OperationalError):
        broken.setattr(lanes, "update_leased", fail)
        lanes.release(held)
    assert lanes.take_lease(lane.pk, clock.utcnow()) is None
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None


@pytest.mark.parametrize("field", ["next_attempt_at", "lease_until"])
def test_what_was_noted_while_the_clock_was_ahead_does_not_stop_a_lane(lane, field):
    now = clock.utcnow()
    Lane.objects.filter(pk=lane.pk).update(**{field: now + timedelta(days=1)})
    assert lanes.take_lease(lane.pk, now) is not None


@pytest.mark.parametrize("field", ["next_attempt_at", "lease_until"])
def test_a_lane_that_rests_or_is_held_is_left_alone(lane, field):
    now = clock.utcnow()
    Lane.objects.filter(pk=lane.pk).update(**{field: now + timedelta(seconds=5)})
    assert lanes.take_lease(lane.pk, now) is None


def test_who_had_to_wait_for_the_database_takes_no_lane_that_is_drained(lane):
    looked_at = clock.utcnow()
    assert lanes.take_lease(lane.pk, looked_at + timedelta(seconds=2)) is not None
    assert lanes.take_lease(lane.pk, looked_at) is None
