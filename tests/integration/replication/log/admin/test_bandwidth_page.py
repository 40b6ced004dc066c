"""Bandwidth limits in the admin, REST, rules and metrics."""

import pytest
from django.urls import reverse

from replication.log.writes import bandwidth_limits
from replication.models import BandwidthLimit, Lane
from replication.regions.rules import rule_writes
from rs3gw.common import clock
from rs3gw.monitoring import prometheus_metrics

NIGHT = {"days": ["fri", "mon"], "from": "22:00", "to": "06:00", "bytes_per_second": 0}


@pytest.fixture
def limit(region):
    return bandwidth_limits.save_limit(
        scope="region", name=region.name, bytes_per_second=2**20, schedule=[NIGHT], author="olga"
    )


def act(console, model, row, action):
    url = reverse(f"admin:replication_{model}_changelist")
    data = {"action": action, "_selected_action": [row.pk]}
    return console.post(url, data, follow=True).content.decode()


def test_page_shows_limits_and_their_schedules(console, limit):
    page = console.get(reverse("admin:replication_bandwidthlimit_changelist")).content.decode()
    assert "eu-west-1" in page
    assert "Mon, Fri 22:00-06:00, no limit (UTC)" in page
    assert "1.0 MiB/s" in page


def test_bandwidth_limit_is_suspended_and_restored_in_admin(console, limit):
    assert "1 lifted for an hour" in act(console, "bandwidthlimit", limit, "lift")
    limit.refresh_from_db()
    assert 3500 < limit.lifted_until.timestamp() - clock.now() <= 3600
    act(console, "bandwidthlimit", limit, "bring_back")
    limit.refresh_from_db()
    assert limit.lifted_until is None


def test_limit_form_creates_limit_or_shows_error(console, region):
    url = reverse("admin:replication_bandwidthlimit_add")
    form = {"scope": "region", "name": "mars", "bytes_per_second": "2 KiB/s", "schedule": "[]"}
    assert "There is no region" in console.post(url, form).content.decode()
    console.post(url, {**form, "name": region.name})
    assert BandwidthLimit.objects.get().changed_by == "olga"


def test_rule_bandwidth_limit_is_suspended_from_admin_rule_list(console, bucket, region):
    rule = rule_writes.save_rule(
        name="photos", bucket="photos", region=region, bandwidth_bytes_per_second=2048
    )
    assert "for an hour" in act(console, "bucketreplicationconfig", rule, "lift_limit")
    assert BandwidthLimit.objects.get(scope="rule", name="photos").lifted_until is not None


def test_limits_are_read_set_and_lifted_by_rest(console, region):
    wish = {"scope": "region", "name": region.name, "bytes_per_second": 4096}
    answer = console.put("/api/bandwidth", wish, content_type="application/json")
    assert answer.json()["bytes_per_second_now"] == 4096
    lift = {"scope": "region", "name": region.name, "seconds": 60}
    answer = console.post("/api/bandwidth/lift", lift, content_type="application/json")
    assert answer.json()["bytes_per_second_now"] == 0
    found = console.get("/api/bandwidth").json()
    assert [limit["name"] for limit in found["limits"]] == [region.name]
    wish["schedule"] = [{**NIGHT, "from": "25:00"}]
    answer = console.put("/api/bandwidth", wish, content_type="application/json")
    assert answer.status_code == 400
    assert "times such as 06:30" in answer.content.decode()


def test_metrics_report_transfer_wait_time(console, region):
    Lane.objects.create(destination_kind="region", destination=region.name, throttled_seconds=12.5)
    page = prometheus_metrics.render_metrics().decode()
    labels = '{destination="eu-west-1",kind="region"}'
    assert f"rs3gw_replication_throttled_seconds_total{labels} 12.5" in page
    assert f"rs3gw_replication_link_bytes_per_second{labels} 0.0" in page
