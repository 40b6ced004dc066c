"""The lane leases of a killed worker are freed for the next worker."""

from datetime import timedelta

import pytest
from django.db import OperationalError

from replication.log.sending import lanes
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


def test_first_lease_cleanup_frees_lease_of_dead_worker(lane):
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None
    Lane.objects.update(lease_token="of another process")
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None


def test_lease_cleanup_keeps_lease_of_lane_being_drained(lane):
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is not None
    sweep()
    assert lanes.take_lease(lane.pk, clock.utcnow()) is None


def test_lease_cleanup_frees_lease_whose_release_failed(lane, monkeypatch):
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
def test_timestamp_from_fast_clock_does_not_block_lease(lane, field):
    now = clock.utcnow()
    Lane.objects.filter(pk=lane.pk).update(**{field: now + timedelta(days=1)})
    assert lanes.take_lease(lane.pk, now) is not None


@pytest.mark.parametrize("field", ["next_attempt_at", "lease_until"])
def test_lane_that_is_leased_or_in_backoff_cannot_be_leased(lane, field):
    now = clock.utcnow()
    Lane.objects.filter(pk=lane.pk).update(**{field: now + timedelta(seconds=5)})
    assert lanes.take_lease(lane.pk, now) is None


def test_stale_timestamp_does_not_steal_active_lease(lane):
    looked_at = clock.utcnow()
    assert lanes.take_lease(lane.pk, looked_at + timedelta(seconds=2)) is not None
    assert lanes.take_lease(lane.pk, looked_at) is None
