"""What a job sends counts against every bandwidth limit that applies to it."""

from collections import Counter

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log.sending import lanes, throttling
from replication.log.writes import bandwidth_limits, bucket_writes
from replication.models import CopyJob, CopyKind
from replication.regions.copying import job_scheduler
from replication.regions.rules import rule_writes
from tests.integration.replication.regions.region_pair import WEST, put, texts

RATE = 10**9
SIZE_BYTES = 5000


@pytest.fixture
def counted(monkeypatch):
    """The bytes that were counted against each limit."""
    sizes, take = Counter(), throttling.meter.take

    def count(bounds, traffic, size_bytes):
        sizes.update({bound.name: size_bytes for bound in bounds})
        return take(bounds, traffic, size_bytes)

    monkeypatch.setattr(throttling.meter, "take", count)
    return sizes


def test_repair_keeps_the_limits_of_a_bucket_with_two_rules(regions, west, old, finish, counted):
    for key in ("a", "logs/a", "z"):
        put(old, key, "x" * SIZE_BYTES)
    route = {"bucket": "photos", "region": west, "compression": False}
    logs = {
        "filter": ReplicationFilter.from_json({"prefix": "logs/"}),
        "bandwidth_bytes_per_second": RATE,
    }
    rule_writes.save_rule(name="all", **route)
    rule_writes.save_rule(name="logs", priority=2, **route, **logs)
    bandwidth_limits.save_limit(scope="bucket", name="photos", bytes_per_second=RATE)
    lanes.ensure_lanes()

    job = controls.start(JobSpec(kind=CopyKind.VERIFY, region=WEST, bucket="photos"), "test")

    assert finish(job.name).sent_objects == 8
    assert counted["bucket/photos"] >= 3 * SIZE_BYTES
    assert SIZE_BYTES <= counted["rule/logs"] < 2 * SIZE_BYTES
    with regions.at(WEST):
        assert len(texts("photos")) == 8


def test_first_copy_keeps_its_limit_before_the_region_has_lanes(west, old, finish, counted):
    put(old, "large", "x" * SIZE_BYTES)
    options = {"bandwidth_bytes_per_second": RATE, "compression": False}
    rule_writes.save_rule(name="out", bucket="photos", region=west, **options)
    assert finish("backfill:out").sent_objects == 6
    assert counted["rule/out"] >= SIZE_BYTES


def test_job_under_a_limit_runs_apart_from_other_jobs(regions, west, old):
    put(bucket_writes.create_bucket(name="films"), "film")
    rule_writes.save_rule(name="slow", bucket="films", region=west, bandwidth_bytes_per_second=RATE)
    rule_writes.save_rule(name="fast", bucket="photos", region=west)
    groups = []
    job_scheduler.run_job_round(groups.append)
    unlimited, limited = groups
    job_scheduler.run_group(unlimited)
    assert dict(CopyJob.objects.values_list("rule", "state")) == {"fast": "done", "slow": "running"}
    job_scheduler.run_group(limited)
    with regions.at(WEST):
        assert set(texts("films")) == {"film"}
