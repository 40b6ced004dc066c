"""The overview shows space, objects and request rates of the whole region."""

import json
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

import pytest

from cluster import conf
from cluster import selectors as cluster
from cluster.core.node import LABEL_DRIVES
from cluster.models import Node
from cluster.services import disk_space
from rs3gw.common import clock
from rs3gw.conditions.findings.room_findings import room_findings
from rs3gw.console.storage_tiles import forecast_text, unresponsive_nodes_text
from rs3gw.storage import usage
from rs3gw.storage.disks.disk_reserve import RESERVE_BYTES
from rs3gw.usage import member_figures, request_rates
from rs3gw.usage.core.capacity import daily_growth, days_until_full
from rs3gw.usage.models import SIZES, UsageDay
from rs3gw.usage.region_figures import storage_figures
from tests.helpers.answers import members_answer
from tests.integration.s3.in_process import client_of_views

GIB = 2**30


@pytest.fixture
def seconds(monkeypatch):
    """The monotonic clock, as a list with one number."""
    now = [float(int(clock.monotonic()))]
    monkeypatch.setattr(clock, "monotonic", lambda: now[0])
    return now


@pytest.fixture
def other(node, settings, monkeypatch):
    """The answer of a second member, which shares this node's disk with 100 GiB for objects."""
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_REPLICATION_FACTOR = True, 2
    for name in (node.node_id, "other"):
        Node.objects.create(
            node_id=name,
            region=settings.RS3GW_REGION,
            address=f"127.0.0.1:{9 if name == 'other' else 7}",
            state="active",
            is_self=name == node.node_id,
            is_member=True,
            metadata={LABEL_DRIVES: conf.drives_label()},
            last_seen=clock.utcnow(),
            state_changed_at=clock.utcnow(),
        )
    cluster.invalidate_cache()
    monkeypatch.setattr(disk_space, "measure", lambda: (100 * GIB + RESERVE_BYTES, 500 * GIB))
    answer = {**member_figures.local_figures(), "requests_per_second": 40.0}
    members_answer(monkeypatch, lambda *_: json.dumps(answer).encode() if answer else None)
    monkeypatch.setattr(member_figures, "FIRST_WAIT_SECONDS_MAX", 5)
    return answer


def move_to_own_machine(node_id):
    Node.objects.filter(node_id=node_id).update(metadata={LABEL_DRIVES: "machine a/ a/"})
    cluster.invalidate_cache()


def test_disk_shared_by_two_nodes_is_counted_once_in_capacity(other):
    figures = storage_figures()
    assert (figures.free_bytes, figures.disk_total_bytes) == (50 * GIB, 500 * GIB)
    assert (figures.copy_count, figures.requests_per_second) == (2, 40)
    assert not figures.silent_nodes


@pytest.mark.parametrize(("factor", "free_gib"), [(2, 10), (0, 10), (1, 110)])
def test_free_space_is_what_fits_with_all_copies(other, settings, factor, free_gib):
    settings.RS3GW_REPLICATION_FACTOR = factor
    move_to_own_machine("other")
    other["disk"] |= {"room_bytes": 10 * GIB}
    assert storage_figures().free_bytes == pytest.approx(free_gib * GIB, rel=0.05)


def test_unresponsive_node_is_listed_with_age_of_its_statistics(other, seconds, monkeypatch):
    storage_figures()
    other.clear()
    seconds[0] += 40
    figures = storage_figures()
    assert "other (last 40 s ago)" in unresponsive_nodes_text(figures)
    assert (figures.requests_per_second, figures.free_bytes) == (0, 50 * GIB)


def test_second_reader_also_waits_for_a_member_that_was_just_asked():
    store = member_figures.AnswerStore()
    assert store.claim(["other"], 10.0) == store.claim(["other"], 10.1) == (["other"], ["other"])
    assert store.claim(["other"], 11.0) == ([], [])


def test_request_rates_cover_last_ten_seconds(node, seconds):
    s3 = client_of_views()
    for _ in range(7):
        s3.list_buckets()
    for status in (404, 503, 503):
        request_rates.count(status)
    seconds[0] += 1
    assert request_rates.recent_rates() == request_rates.Rates(1.0, 0.1, 0.2)
    seconds[0] += 15
    request_rates.count(200)
    seconds[0] += 1
    assert request_rates.recent_rates() == request_rates.Rates(0.1, 0, 0)


def test_overview_shows_object_count_and_capacity_forecast(
    bucket, put_object, console, api, monkeypatch
):
    monkeypatch.setattr(disk_space, "measure", lambda: (100 * GIB + RESERVE_BYTES, 500 * GIB))
    put_object(bucket, "a")
    usage.measure(seconds_max=60)
    now = clock.utcnow()
    today = (now - now.replace(hour=0, minute=0, second=0)) / timedelta(days=1)
    for age, growth in enumerate([today * 5, 5, 5, 900]):
        day = now.date() - timedelta(age)
        UsageDay.objects.create(day=day, source=SIZES, bucket="photos", growth_bytes=growth * GIB)
    page = console.get("/admin/").text
    assert "in 1 bucket<" in page
    assert "full in about 20 days" in page
    storage = api.get("/api/overview").json()["storage"]
    assert (storage["used_bytes"], storage["object_count"], storage["full_in_days"]) == (5, 1, 20)


@pytest.mark.parametrize(
    ("growth_by_day", "text"),
    [
        ({}, "too new for a forecast"),
        ({9: 900, 10: 900}, "too new for a forecast"),
        ({8: 900, 9: 0, 10: 0}, "not growing"),
        ({8: 0, 9: -30}, "shrinking by 20 B a day"),
        ({8: 0, 9: 2}, "enough for more than 2 years"),
        ({8: 0, 9: 1500}, "full in about 1 day"),
        ({8: 0, 9: 9000}, "full within a day"),
    ],
)
def test_capacity_forecast_text_reflects_daily_growth(node, growth_by_day, text):
    days = {date(2026, 5, day): growth for day, growth in growth_by_day.items()}
    growth = daily_growth(days, datetime(2026, 5, 10, 12, tzinfo=UTC))
    figures = replace(
        storage_figures(),
        free_bytes=1000,
        growth_bytes_per_day=growth,
        full_in_days=days_until_full(1000, growth),
    )
    assert forecast_text(figures) == text


def set_free_space(monkeypatch, free_bytes, total_bytes):
    monkeypatch.setattr(disk_space, "measure", lambda: (free_bytes, total_bytes))
    monkeypatch.setattr(disk_space, "measure_data_directory", disk_space.measure)
    disk_space.store_own_space()
    cluster.invalidate_cache()


def tones():
    return {one.id: one.tone for one in room_findings() if one.tone != "ok"}


@pytest.mark.parametrize(("days", "tone"), [(45, None), (25, "warn"), (5, "bad")])
def test_forecast_warns_weeks_ahead_on_a_half_empty_disk(node, monkeypatch, days, tone):
    set_free_space(monkeypatch, 300 * GIB, 500 * GIB)
    for age in range(9):
        day, growth = clock.utcnow().date() - timedelta(age), 300 * GIB // days
        UsageDay.objects.create(day=day, source=SIZES, bucket="photos", growth_bytes=growth)
    assert tones().get("room_runs_out") == tone


@pytest.mark.parametrize(
    ("factor", "free_bytes", "expected"),
    [
        (1, GIB, {"node_full": "info"}),
        (1, RESERVE_BYTES // 4, {"disk_used": "bad"}),
        (2, RESERVE_BYTES, {"disk_used": "bad", "region_full": "bad"}),
    ],
)
def test_full_node_is_critical_only_without_room_for_objects_or_its_index(
    other, settings, monkeypatch, factor, free_bytes, expected
):
    settings.RS3GW_REPLICATION_FACTOR = factor
    move_to_own_machine("other")
    Node.objects.update(disk_free_bytes=800 * GIB, disk_total_bytes=900 * GIB)
    set_free_space(monkeypatch, free_bytes, 100 * GIB)
    assert tones() == expected
    alerted = max(one.value for one in room_findings() if one.id == "disk_used") > 90
    assert alerted == ("disk_used" in expected)
