"""The cost of many rules to one region, as a mirror makes them."""

import contextlib
import itertools

import pytest
from django.db import connection, transaction
from django.db.models.signals import post_init

from replication.core.filters import ReplicationFilter
from replication.log import event_log
from replication.log.sending import deliveries, drain, lanes, large_transfers, new_rules
from replication.log.status import rule_backlog, rule_index
from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig, CopyJob, Lane, ReplicationEventRecord
from replication.regions.copying import job_scheduler
from replication.regions.rules import rule_writes
from replication.regions.sending import lane_progress, region_routes
from replication.regions.sync_status import topology
from rs3gw.common import clock
from rs3gw.monitoring import running_work
from tests.integration.replication.regions.region_pair import WEST, put, texts


def add_rows(region, count):
    """Add rules for buckets that do not exist yet; saving them one by one takes too long."""
    first = BucketReplicationConfig.objects.count()
    BucketReplicationConfig.objects.bulk_create(
        BucketReplicationConfig(name=f"r{n}", bucket=f"bucket-{n}", region=region)
        for n in range(first, first + count)
    )


def add_rule(region, name, **options):
    bucket = bucket_writes.create_bucket(name=name)
    rule_writes.save_rule(name=name, bucket=name, region=region, **options)
    return bucket


def cost_of(action):
    """Return the number of queries of an action, and of the rules and jobs that it loads."""
    queries, loaded = [], []

    def count_query(execute, sql, *arguments):
        queries.append(sql)
        return execute(sql, *arguments)

    def count_row(**_):
        loaded.append(1)

    with connection.execute_wrapper(count_query), contextlib.ExitStack() as stack:
        for model in (BucketReplicationConfig, CopyJob):
            post_init.connect(count_row, model)
            stack.callback(post_init.disconnect, count_row, model)
        action()
    return len(queries), len(loaded)


def lowest_cost_of(action):
    """Return the cost of the cheapest of several runs: caches expire on a slow machine."""
    return min(cost_of(action) for _ in range(4))


def test_saving_a_rule_takes_constant_queries_and_no_remote_requests(regions, west):
    add_rule(west, "first")
    names = (f"new-{number}" for number in itertools.count())
    few = lowest_cost_of(lambda: add_rule(west, next(names)))
    add_rows(west, 100)
    queries, loaded = lowest_cost_of(lambda: add_rule(west, next(names)))
    assert queries <= few[0] + 2  # a cached value may have expired
    assert loaded == few[1]
    assert regions.requests == []


@pytest.mark.parametrize(
    "action",
    [
        lanes.ensure_lanes,
        job_scheduler.start_due_comparisons,
        job_scheduler.start_shared_rule_backfills,
        lane_progress.SECTION.produce,
        rule_backlog.backlog_by_rule,
        topology.local_edges,
        lambda: topology.links_response(WEST),
        lambda: region_routes.region_route(WEST),
    ],
)
def test_periodic_task_query_count_is_independent_of_rule_count(west, settings, action):
    settings.RS3GW_COMPARE_INTERVAL_SECONDS = 3600
    put(add_rule(west, "photos"), "k")
    lanes.ensure_lanes()
    costs = []
    for count in (25, 75):
        add_rows(west, count)
        costs.append(lowest_cost_of(action))
    assert costs[1][0] <= costs[0][0] + 2  # a cached value may have expired
    assert costs[1][1] == costs[0][1]


def test_new_rule_does_not_parse_the_others_again(west):
    add_rows(west, 100)
    region_routes.region_route(WEST)
    add_rule(west, "photos")
    assert cost_of(lambda: region_routes.region_route(WEST))[1] == 1
    BucketReplicationConfig.objects.filter(name="photos").update(is_enabled=False)
    assert "photos" not in rule_index.rules_to_region(WEST).by_bucket


def test_per_rule_backlog_is_unaffected_by_unrelated_rules(west, monkeypatch):
    monkeypatch.setattr(rule_backlog, "EVALUATED_EVENTS_MAX", 1)
    only_logs = ReplicationFilter.from_json({"prefix": "logs/"})
    for bucket in (add_rule(west, "plain"), add_rule(west, "filtered", filter=only_logs)):
        put(bucket, "logs/1")
        put(bucket, "other")
    put(bucket_writes.create_bucket(name="no-rule"), "k")
    lanes.ensure_lanes()
    few = rule_backlog.backlog_by_rule()
    assert {name: backlog.changes for name, backlog in few.items()} == {"plain": 3, "filtered": 2}
    add_rows(west, 30)
    assert rule_backlog.backlog_by_rule() == few


def test_new_rule_sends_old_changes_without_rewinding_the_lane(regions, west, monkeypatch):
    monkeypatch.setattr(new_rules, "REREAD_EVENTS_MAX", 0)
    put(bucket_writes.create_bucket(name="quiet"), "k", "old")
    put(add_rule(west, "busy"), "k")
    lanes.ensure_lanes()
    lane = Lane.objects.get()
    Lane.objects.update(cursor=event_log.last_position(0))
    rule_writes.save_rule(name="quiet", bucket="quiet", region=west)
    assert drain.drain(lane.pk) == 2
    with regions.at(WEST):
        assert (texts("quiet"), texts("busy")) == ({"k": "old"}, {})


@pytest.mark.parametrize("is_edit", [False, True])
def test_rule_for_a_bucket_with_many_changes_gives_others_no_lag(
    regions, west, monkeypatch, is_edit
):
    monkeypatch.setattr(new_rules, "QUEUED_EVENTS_MAX", 2)
    monkeypatch.setattr(new_rules, "REREAD_EVENTS_MAX", 2)
    scans, busy = bucket_writes.create_bucket(name="scans"), add_rule(west, "busy")
    rule = {"name": "scans", "bucket": "scans", "region": west}
    if is_edit:
        rule_writes.save_rule(**rule, filter=ReplicationFilter.prefix("2026/none"))
    for key in ("2025/a", "2026/a", "2026/b"):
        put(scans, key)
        put(busy, key)
    lanes.ensure_lanes()
    lane = Lane.objects.get()
    drain.drain(lane.pk)

    rule_writes.save_rule(**rule, filter=ReplicationFilter.prefix("2026/"))
    assert rule_backlog.backlog_by_rule()["busy"].changes == 0
    put(busy, "new")
    drain.drain(lane.pk)
    with regions.at(WEST):
        assert "new" in texts("busy")
        assert texts("scans") == {}
    large_transfers.send_all_streams(lane.pk, seconds_max=600)
    assert not lanes.has_pending_events()
    with regions.at(WEST):
        assert set(texts("scans")) == {"2026/a", "2026/b"}


def test_running_stream_keeps_what_an_edit_of_its_rule_queues(regions, west, monkeypatch):
    monkeypatch.setattr(new_rules, "REREAD_EVENTS_MAX", 0)
    put(add_rule(west, "scans", filter=ReplicationFilter.prefix("a/b")), "k")
    lanes.ensure_lanes()
    lane, connect = Lane.objects.get(), deliveries.connect
    drain.drain(lane.pk)
    rule = {"name": "scans", "bucket": "scans", "region": west}
    rule_writes.save_rule(**rule, filter=ReplicationFilter.prefix("a/"))

    def edit_and_connect(*arguments):
        monkeypatch.setattr(deliveries, "connect", connect)
        rule_writes.save_rule(**rule, filter=ReplicationFilter())
        return connect(*arguments)

    monkeypatch.setattr(deliveries, "connect", edit_and_connect)
    for _ in range(2):
        large_transfers.send_all_streams(lane.pk, seconds_max=600)
    with regions.at(WEST):
        assert texts("scans") == {"k": "x"}


def test_rule_added_while_lane_is_leased_takes_effect_immediately(regions, west):
    add_rule(west, "first")
    lanes.ensure_lanes()
    leased = drain.LeasedLane(lanes.take_lease(Lane.objects.get().pk, clock.utcnow()))
    route = region_routes.region_route(WEST)
    pipeline = drain.BatchPipeline(leased, route, route.connect())
    put(add_rule(west, "second"), "k", "new")
    pipeline.send_all(clock.monotonic() + 30)
    leased.save()
    with regions.at(WEST):
        assert texts("second") == {"k": "new"}


def test_region_outage_limits_failed_job_attempts_per_scheduler_round(regions, west):
    for number in range(8):
        add_rule(west, f"bucket-{number}")
    regions.is_down = True
    before = ReplicationEventRecord.objects.count()
    job_scheduler.run_job_round()
    assert ReplicationEventRecord.objects.count() - before == job_scheduler.FAILED_TURNS_MAX
    titles = [job.title for job in running_work.unfinished_jobs()]
    assert titles[running_work.RULE_JOBS_MAX :] == ["Copy the objects of 3 more rules"]


def test_rule_index_forgets_an_added_rule_that_was_rolled_back(west):
    add_rule(west, "first")
    with transaction.atomic():
        BucketReplicationConfig.objects.create(name="undone", bucket="undone", region=west)
        assert "undone" in rule_index.rules_to_region(WEST).by_name
        transaction.set_rollback(True)
    BucketReplicationConfig.objects.create(name="kept", bucket="kept", region=west)
    assert set(rule_index.rules_to_region(WEST).by_name) == {"first", "kept"}
