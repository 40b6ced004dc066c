"""Bandwidth limits in the admin, REST, rules and metrics."""

import re

import pytest
from django.urls import reverse

from replication.log.status import recent_rates
from replication.log.writes import bandwidth_limits
from replication.models import BandwidthLimit, CopyJob, Lane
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


def bandwidth_page(console):
    return console.get(reverse("admin:replication_bandwidthlimit_changelist")).content.decode()


def press(console, label):
    """Press a button of the only limit on the page."""
    page = bandwidth_page(console)
    url = re.search(f'formaction="([^"]+)">{label}', page)[1]
    fields = {"limit": re.search('name="limit" value="([^"]+)"', page)[1]}
    return console.post(url, fields, follow=True).content.decode()


def test_page_links_to_a_limit_by_its_name(console, limit):
    url = re.search('href="([^"]+)">To the region eu-west-1', bandwidth_page(console))[1]
    assert "eu-west-1" in url
    console.post(url, {"bytes_per_second": "2 MiB/s", "per_node": "True", "schedule": "[]"})
    limit.refresh_from_db()
    assert (limit.bytes_per_second, limit.per_node) == (2 * 2**20, True)
    console.post(url, {"bytes_per_second": "3 MiB/s", "schedule": "[]"})
    limit.refresh_from_db()
    assert (limit.bytes_per_second, limit.per_node) == (3 * 2**20, True)


def test_limit_of_a_rule_is_listed_with_its_rates(console, bucket, region):
    assert "No bandwidth limits" in bandwidth_page(console)
    rule_writes.save_rule(
        name="out", bucket="photos", region=region, bandwidth_bytes_per_second=200 * 1024
    )
    recent_rates.count(["rule/out"], 1500 * 1024)
    page = bandwidth_page(console)
    assert "The rule out" in page and "200.0 KiB/s" in page and "No bandwidth limits" not in page
    assert page.count("150.0 KiB/s") == 2
    (found,) = console.get("/api/bandwidth").json()["limits"]
    assert (found["scope"], found["name"], found["per_node"]) == ("rule", "out", False)
    assert found["bytes_per_second_now"] == 200 * 1024
    assert found["current_bytes_per_second"] == found["peak_bytes_per_second"] == 150 * 1024


def test_rule_shows_its_progress_rate_and_time_left(console, bucket, region):
    rule = rule_writes.save_rule(name="out", bucket="photos", region=region)
    CopyJob.objects.update(total_bytes=4 * 2**20, done_bytes=2**20, worked_at=clock.utcnow())
    recent_rates.count(["rule/out"], 2**20)
    name = "admin:replication_bucketreplicationconfig"
    for url in (reverse(f"{name}_changelist"), reverse(f"{name}_change", args=[rule.name])):
        page = console.get(url).content.decode()
        assert "3.0 MiB to send at 102.4 KiB/s, about 30 s left" in page
    assert console.get("/api/rules/out/").json()["progress"]["seconds_left"] == 30


def test_rule_whose_first_copy_was_cancelled_is_not_shown_as_done(console, bucket, region):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    console.post(f"/api/jobs/{CopyJob.objects.get().name}/cancel/")
    progress = console.get("/api/rules/out/").json()["progress"]
    assert (progress["percent"], progress["has_gaps"]) == (None, True)


def test_page_shows_limits_and_their_schedules(console, limit):
    page = console.get(reverse("admin:replication_bandwidthlimit_changelist")).content.decode()
    assert "eu-west-1" in page
    assert "Mon, Fri 22:00-06:00, no limit (UTC)" in page
    assert "1.0 MiB/s" in page


def test_bandwidth_limit_is_suspended_and_restored_in_admin(console, limit):
    assert "Lifted the limit for an hour" in press(console, "Lift for an hour")
    limit.refresh_from_db()
    assert 3500 < limit.lifted_until.timestamp() - clock.now() <= 3600
    press(console, "Apply again now")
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
