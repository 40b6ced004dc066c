"""Limits that the nodes share: a node's share, what it lends, and what stored limits mean."""

import pytest
from django.core.management import call_command
from django.db import connection
from django.db.migrations.executor import MigrationExecutor

from cluster import selectors as cluster_selectors
from cluster.models import Node
from replication.log.core.link_report_format import NodeLinks, ReportedLimit
from replication.log.sending import limit_overview, throttling
from replication.log.status import link_reports
from replication.log.writes import bandwidth_limits
from replication.models import BandwidthLimit, BucketReplicationConfig, Lane
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.common import clock, identity
from tests.integration.replication.fake_clock import Clock
from tests.integration.replication.repair.healing.region import create_row

LIMIT = 300_000
NAME = "rule/out"


@pytest.fixture
def rule(bucket, settings):
    eu = region_writes.save_region(name="eu", endpoints=["127.0.0.1:9"], pairing_key="k" * 40)
    row = rule_writes.save_rule(
        name="out", bucket="photos", region=eu, bandwidth_bytes_per_second=LIMIT
    )
    Node.objects.all().delete()
    create_row(identity.load().node_id, is_self=True)
    create_row("node-b")
    create_row("node-c")
    Node.objects.update(address="127.0.0.1:9")
    cluster_selectors.invalidate_cache()
    return row.to_rule()


@pytest.fixture
def time(rule, monkeypatch):
    return Clock(monkeypatch)


def hear(node_id, **fields):
    report = NodeLinks([], {NAME: ReportedLimit(**fields)}, clock.now_ms())
    link_reports.SECTION.receive(node_id, report.to_json())


def own_report():
    return link_reports.SECTION.codec.decode(link_reports.SECTION.produce()).limits


def allowed(rule):
    return [round(bound.bytes_per_second) for bound in throttling.rule_limits(rule)]


def test_node_has_its_part_of_a_shared_limit_and_all_of_a_limit_for_each_node(rule):
    bandwidth_limits.save_limit(
        scope="bucket", name="photos", bytes_per_second=LIMIT, per_node=True
    )
    always = {"days": ["mon", "tue", "wed", "thu", "fri", "sat", "sun"], "from": "00:00"}
    schedule = [{**always, "to": "00:00", "bytes_per_second": 9000}]
    bandwidth_limits.save_limit(scope="node", bytes_per_second=0, schedule=schedule)
    bandwidth_limits.save_limit(scope="region", name="eu", bytes_per_second=6000)
    assert allowed(rule) == [LIMIT, LIMIT / 3]
    assert [round(one.bytes_per_second) for one in throttling.region_limits("eu")] == [3000, 2000]


def test_loans_raise_the_share_until_they_expire(rule, time):
    hear("node-b", loans={identity.load().node_id: 1 / 3})
    hear("node-c", loans={"node-b": 1 / 3})
    assert allowed(rule) == [2 * LIMIT / 3]
    time.now += 6
    assert allowed(rule) == [LIMIT / 3]


def test_idle_node_reports_no_limit_until_a_member_needs_its_part(rule, time):
    assert own_report() == {}
    assert not link_reports.SECTION.is_for_all()
    hear("node-b", used=1 / 3, need=1.0)
    time.now += 1
    assert own_report()[NAME].loans == {"node-b": 0.3333}
    assert link_reports.SECTION.is_for_all()
    time.now += 6
    assert own_report() == {}


def test_node_that_uses_its_part_asks_for_more_and_lends_nothing(rule, time):
    lane = Lane.objects.get_or_create(destination_kind="region", destination="eu", shard=0)[0]
    flow = throttling.Flow(lane, rule, lambda: False)
    for _ in range(4):
        list(flow.paced([bytes(LIMIT // 3)]))
        hear("node-b", used=1 / 3, need=1.0, rate_bytes_per_second=LIMIT)
        reported = own_report()[NAME]
    assert (reported.need, reported.loans) == (1.0, {})
    assert reported.used == pytest.approx(1 / 3, rel=0.05)
    assert reported.peak_bytes_per_second == LIMIT + reported.rate_bytes_per_second


def test_overview_names_a_member_whose_rates_are_unknown(rule, time):
    warnings = " ".join(limit_overview.read().warnings)
    assert "node-b sends and has to send is unknown: that node does not answer" in warnings


@pytest.mark.django_db(transaction=True)
def test_limits_of_the_last_release_remain_for_each_node_after_migration():
    executor, before = MigrationExecutor(connection), [("replication", "0046_links_in_memory")]
    executor.migrate(before)
    try:
        model = executor.loader.project_state(before).apps.get_model
        limits, rules = (
            model("replication", "BandwidthLimit"),
            model("replication", "BucketReplicationConfig"),
        )
        eu = model("replication", "ReplicationRegion").objects.create(name="eu")
        limits.objects.create(scope="node", bytes_per_second=LIMIT)
        limits.objects.create(scope="region", name="eu")
        rules.objects.create(name="rate", bucket="a", region=eu, bandwidth_bytes_per_second=LIMIT)
        rules.objects.create(name="hours", bucket="b", region=eu, schedule=[{"days": ["mon"]}])
        rules.objects.create(name="free", bucket="c", region=eu)
        # A node that was upgraded earlier has made these two.
        limits.objects.create(scope="bucket", name="d", bytes_per_second=LIMIT)
        rules.objects.create(name="new", bucket="d", region=eu, bandwidth_bytes_per_second=LIMIT)
        for scope, name, field in (
            ("bandwidth", "bucket/d", "per_node"),
            ("rule", "new", "limit_per_node"),
        ):
            model("replication", "Register").objects.create(
                scope=scope,
                name=name,
                value={field: False, "bucket": "d"},
                hlc=1,
                actor=1,
                seq=1,
                updated_at=clock.utcnow(),
            )
    finally:
        call_command("migrate", verbosity=0)
    assert [row.scope for row in BandwidthLimit.objects.filter(per_node=True)] == ["node"]
    per_node = BucketReplicationConfig.objects.filter(limit_per_node=True)
    assert [row.name for row in per_node] == ["rate", "hours"]
