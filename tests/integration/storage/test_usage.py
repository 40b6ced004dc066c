"""Buckets are counted when something in them has changed, and not otherwise."""

from datetime import timedelta

import pytest

from rs3gw.common import clock, process_state
from rs3gw.storage import usage
from rs3gw.storage.models import BucketUsage


def measure():
    """Count without the limit on a turn, which a busy machine may reach."""
    return usage.measure(seconds_max=60)


@pytest.fixture
def counted(put, bucket):
    """A bucket with one object whose usage is up to date."""
    put("a")
    while measure():
        pass
    return bucket


def test_unchanged_bucket_is_not_recounted(counted):
    assert BucketUsage.objects.get().object_count == 1
    assert measure() == 0


def test_bucket_of_an_empty_node_is_counted_again_only_with_its_first_object(bucket, put):
    assert [measure(), measure()] == [1, 0]
    put("a")
    assert measure() == 1
    assert BucketUsage.objects.get().object_count == 1


def test_bucket_is_recounted_after_write(counted, put):
    put("b")
    assert measure() == 1
    assert BucketUsage.objects.get().object_count == 2


def test_write_committed_out_of_order_is_counted(counted, put):
    put("b")
    measure()
    # As if this row had been invisible until now: it is no newer than what was counted.
    BucketUsage.objects.update(object_count=1)
    measure()
    assert BucketUsage.objects.get().object_count == 2


def test_writes_during_worker_downtime_are_counted(counted, put):
    process_state.reset()
    assert measure() == 0
    put("b")
    process_state.reset()
    assert measure() == 1


def test_stale_usage_is_recounted(counted):
    long_ago = clock.utcnow() - usage.RECOUNT_AFTER - timedelta(seconds=1)
    BucketUsage.objects.update(measured_at=long_ago)
    assert measure() == 1
