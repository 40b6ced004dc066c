"""A few changes do not make a node count a large bucket every half minute."""

from datetime import timedelta

import pytest

from rs3gw.common import clock
from rs3gw.storage import quota_usage, tasks
from rs3gw.storage.models import BucketUsage
from tests.large_data import add_buckets, add_objects


@pytest.mark.parametrize(
    ("changes", "minutes", "quotas", "is_counted"),
    [(1, 1, {}, False), (200, 1, {}, True), (1, 16, {}, True), (1, 1, {"root": "{}"}, True)],
)
def test_large_bucket_waits_for_changes_or_time_unless_it_has_a_quota(
    db, monkeypatch, changes, minutes, quotas, is_counted
):
    monkeypatch.setattr(quota_usage, "account_quotas", lambda: quotas)
    (bucket,) = add_buckets(["large"])
    add_objects(bucket, ["first"])
    tasks.measure_buckets.run()
    BucketUsage.objects.update(
        version_count=100_000, measured_at=clock.utcnow() - timedelta(minutes=minutes)
    )
    add_objects(bucket, map(str, range(changes)))
    next_run = tasks.measure_buckets.run()
    assert BucketUsage.objects.get(bucket=bucket).object_count == 1 + changes * is_counted
    assert is_counted or next_run.idle_seconds <= 840
