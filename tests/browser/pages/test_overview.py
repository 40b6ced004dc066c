"""The overview and running work as an operator uses them: what is wrong, what is done about it."""

import math
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from cluster import selectors as cluster_selectors
from cluster.models import Node
from replication.log.core.link_report_format import ReportedLink
from replication.log.sending import throttling
from replication.log.status import link_samples
from replication.log.writes import bandwidth_limits, bucket_writes, object_writes
from replication.models import (
    BandwidthLimit,
    CopyJob,
    Delivery,
    HealingJob,
    Lane,
    LinkSample,
    NodeSample,
    ReplicationRegion,
)
from replication.regions.connections import region_writes
from replication.regions.sync_status import contact_file, topology
from replication.regions.sync_status.core.region_contact import Contact, ContactState
from rs3gw.common import clock, process_state
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.browser import axe
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture
def work(busy_node):
    now = clock.utcnow()
    # The rule has begun this job when it was saved.
    CopyJob.objects.filter(rule="photos-to-dublin").update(
        total_objects=90_000,
        done_objects=16_000,
        total_bytes=412 * 2**30,
        done_bytes=75 * 2**30,
        worked_seconds=7800,
        changed_by="olga",
        started_at=now - timedelta(hours=3),
    )
    return HealingJob.objects.create(
        kind="rebuild",
        reason="node-3 is lost",
        total_bytes=310 * 2**30,
        done_bytes=120 * 2**30,
        moved_bytes=120 * 2**30,
        worked_seconds=865,
        started_at=now - timedelta(minutes=14),
    )


@pytest.fixture
def past(busy_node):
    """An hour in which one link fell behind."""
    now = link_samples.span_start(clock.utcnow(), 60)
    links, whole = [], []
    for minute in range(61):
        at = now - timedelta(minutes=60 - minute)
        wave = 1 + 0.5 * math.sin(minute / 4)
        lags = {("member", "node-2"): 0.4 * wave, ("member", "node-3"): 60.0 * minute + 1}
        lags["region", "eu-west-1"] = 3 * wave + minute
        for (kind, name), lag in lags.items():
            figures = {"p95_seconds": lag, "oldest_seconds": lag, "waiting": int(lag * 4)}
            links.append(LinkSample(span="minute", at=at, kind=kind, destination=name, **figures))
        whole.append(
            NodeSample(
                span="minute",
                at=at,
                oldest_seconds=60.0 * minute + 1,
                waiting=300 * minute,
                rate_bytes_per_second=2e6 * wave,
                conflicts=minute // 40,
            )
        )
    LinkSample.objects.bulk_create(links)
    NodeSample.objects.bulk_create(whole)


def test_overview_shows_problems_and_chart_of_last_hour(work, past, open_page):
    page = open_page(height=1000)
    assert "node-3 has not answered since" in page.locator("#verdict").inner_text()
    assert page.locator("svg.chart path").count() == 3
    assert page.locator(".keys li", has_text="eu-west-1").count() == 1
    shoot(page, "overview")
    page.get_by_role("link", name="24 h").click()
    page.locator("a[aria-current]", has_text="24 h").wait_for()
    expect(page.locator("svg.chart path")).to_have_count(3)
    page.set_viewport_size({"width": 390, "height": 844})
    page.locator("svg.map.tall").wait_for()
    shoot(page, "overview-390")
    assert overflow(page) <= 0


def test_lone_node_shows_a_sentence_its_use_and_the_next_step(node, open_page):
    page = open_page()
    expect(page.locator("main :is(h2, h3):visible")).to_have_text(
        ["This is a standalone node", "Next step Create a bucket", "Ready for production?"]
    )
    shoot(page, "overview-empty")


LAPTOPS = ((1366, 768), (1280, 720))


def assert_fits_laptops(page, name):
    expect(page.locator(".verdict.tone-ok")).to_be_visible()
    for width, height in LAPTOPS:
        page.set_viewport_size({"width": width, "height": height})
        shoot(page, f"{name}-{width}")
        assert page.evaluate("document.documentElement.scrollHeight") <= height
        assert page.locator("#checklist").bounding_box()["height"] < 50


def write_object(bucket):
    body = blobs.stage([b"x"])
    object_writes.put_object(bucket=bucket, key="a", body=body, headers=ObjectHeaders())


def test_overview_of_a_lone_node_fits_a_laptop(node, open_page):
    page = open_page()
    assert_fits_laptops(page, "new-node")

    write_object(bucket_writes.create_bucket(name="photos"))
    HealingJob.objects.create(
        kind="scrub", total_bytes=2**30, done_bytes=2**28, started_at=clock.utcnow()
    )
    page.reload()
    expect(page.locator("#work-title")).to_be_visible()
    assert_fits_laptops(page, "lone-node")


@pytest.mark.parametrize("region_count", [0, 1, 3])
def test_overview_of_three_healthy_nodes_fits_a_laptop(node, open_page, settings, region_count):
    settings.RS3GW_CLUSTER_ENABLED = True
    now = clock.utcnow()
    for number in (1, 2, 3):
        Node.objects.create(
            node_id=f"node-{number}",
            region="us-east-1",
            address=f"127.0.0.{number}:9",
            state="active",
            is_self=number == 1,
            is_member=True,
            last_seen=now,
            state_changed_at=now,
        )
    for name in ("node-2", "node-3"):
        Lane.objects.create(destination_kind="member", destination=name, cursor=10_000)
    regions = [f"eu-west-{number}" for number in range(region_count)]
    for name in regions:
        region_writes.save_region(name=name, endpoints=["127.0.0.1:9"], pairing_key="p" * 40)
    process_state.reset()
    contact = Contact(state=ContactState.ANSWERING, since_ms=clock.now_ms())
    contact_file.write_contacts(dict.fromkeys(regions, contact))
    page = open_page()
    assert_fits_laptops(page, f"healthy-{region_count}")

    expect(page.locator("#replication summary")).to_contain_text("Links: 2 on time")
    page.click("#replication summary")
    expect(page.locator("table.links tbody tr:visible")).to_have_count(2)
    expect(page.locator("svg.map.wide")).to_be_visible()
    contact_file.write_contacts({})


def test_checklist_item_is_dismissed_and_brought_back(node, open_page):
    item = open_page().locator("#checklist-drill")
    item.page.click("#checklist summary")
    item.get_by_role("button", name="Dismiss").click()
    expect(item).to_contain_text("Dismissed by olga")
    item.page.wait_for_load_state()
    item.get_by_role("button", name="Bring back").click()
    expect(item).to_contain_text("rs3gw drill")


def test_replication_link_is_paused_and_resumed_without_page_reload(busy_node, open_page):
    page = open_page()
    row = page.locator("[data-fragment=links] tr", has_text="node-2")
    row.get_by_role("button", name="Pause").click()
    toast = page.locator("#toasts li", has_text="Paused the link from node-1 to node-2")
    toast.hover()  # It stays while the pointer is on it.
    row.get_by_role("button", name="Resume").wait_for()
    assert Lane.objects.get(destination="node-2").state == "paused"
    shoot(page, "undo")
    toast.get_by_role("button", name="Undo").click()
    row.get_by_role("button", name="Pause").wait_for()
    assert Lane.objects.get(destination="node-2").state == "running"


def test_overview_refreshes_unless_frozen(busy_node, open_page):
    page = open_page()
    refused = page.locator(".needs li", has_text="2 changes wait")
    refused.wait_for()
    page.click("#live button")
    Delivery.objects.all().delete()
    page.wait_for_timeout(2500)
    assert refused.is_visible()
    page.click("#live button")
    refused.wait_for(state="detached")


def test_overview_headline_offers_to_suspend_saturated_bandwidth_limit(busy_node, open_page):
    Delivery.objects.all().delete()
    Lane.objects.filter(destination="node-3").delete()
    Node.objects.filter(node_id="node-3").delete()
    cluster_selectors.invalidate_cache()
    bandwidth_limits.save_limit(scope="region", name="eu-west-1", bytes_per_second=1_000_000)
    soon = clock.utcnow() + timedelta(hours=1)
    Lane.objects.update(rate_bytes_per_second=990_000, last_success_at=soon)
    throttling.clear_limit_cache()
    page = open_page()
    lift = page.get_by_role("button", name="Lift limit for 1 hour")
    shoot(page, "limit")
    lift.click()
    toast = page.locator("#toasts li", has_text="Lifted the limit for an hour")
    toast.hover()  # It stays while the pointer is on it.
    assert BandwidthLimit.objects.get().lifted_until is not None
    toast.get_by_role("button", name="Undo").click()
    page.locator("#toasts li", has_text="The limit applies again").wait_for()
    assert BandwidthLimit.objects.get().lifted_until is None


def test_running_job_is_paused_and_cancelled(work, open_page):
    page = open_page("/admin/work/")
    row = page.locator("tr", has_text="Copy again what a lost node had")
    shoot(page, "work")
    row.get_by_role("button", name="Pause").click()
    row.get_by_role("button", name="Resume").wait_for()
    work.refresh_from_db()
    assert (work.state, work.changed_by) == ("paused", "olga")
    row.get_by_role("button", name="Cancel").click()
    page.locator("[data-fragment=ended] tr", has_text="Copy again what a lost node had").wait_for()
    page.set_viewport_size({"width": 390, "height": 844})
    shoot(page, "work-390")
    assert overflow(page) <= 0


@pytest.fixture
def world(busy_node):
    """Four regions that replicate to each other; each reports its links."""
    process_state.reset()
    for name, label in (("ap-south-1", "Mumbai"), ("b2-archive", "Backblaze B2")):
        region_writes.save_region(
            name=name, label=label, endpoints=["127.0.0.1:9"], pairing_key="p" * 40
        )
        Lane.objects.create(
            destination_kind="region",
            destination=name,
            cursor=52,
            state="paused" if name == "b2-archive" else "running",
            rate_bytes_per_second=9e6,
            last_success_at=clock.utcnow(),
        )
    for name, others in {
        "eu-west-1": ("us-east-1", "ap-south-1"),
        "ap-south-1": ("us-east-1", "eu-west-1"),
    }.items():
        links = [
            ReportedLink(
                kind="region",
                destination=other,
                waiting=3,
                lag_seconds=1.4,
                rate_bytes_per_second=3e6,
            )
            for other in others
        ]
        nodes = (2, 3) if name == "eu-west-1" else (12, 12)
        report = {"links": [link.to_json() for link in links], "nodes": nodes, "read_through": []}
        topology.LINKS_SECTION.receive(name, report)


def test_map_shows_the_links_of_all_regions(world, open_page):
    page = open_page(width=1440)
    assert page.locator("svg.map.wide .route").count() == 7
    assert page.locator("svg.map.wide .place").count() == 4
    page.locator("svg.map.wide").scroll_into_view_if_needed()
    shoot(page, "map")
    page.set_viewport_size({"width": 390, "height": 844})
    shoot(page, "map-390")


def test_many_regions_are_shown_as_matrix(world, open_page):
    names = [f"edge-{number:02}" for number in range(30)]
    ReplicationRegion.objects.bulk_create(
        ReplicationRegion(name=name, endpoints=["127.0.0.1:9"]) for name in names
    )
    Lane.objects.bulk_create(
        Lane(destination_kind="region", destination=name, cursor=60 - number % 3)
        for number, name in enumerate(names)
    )
    page = open_page()
    assert page.locator("table.matrix td[class]").count() > 20
    shoot(page, "matrix")
    page.set_viewport_size({"width": 390, "height": 844})
    assert overflow(page) <= 0


def test_overview_and_work_pages_are_accessible(world, work, past, open_page):
    page = open_page(is_judged=True)
    page.locator("svg.chart").wait_for()
    page.locator("[data-fragment=links]").get_by_role("button", name="Pause").first.click()
    page.locator("#toasts li").wait_for()
    assert axe.violations_in_both_schemes(page) == []
    page.goto("/admin/work/")
    assert axe.violations_in_both_schemes(page) == []


@pytest.fixture
def lost_region(busy_node):
    error = "http://127.0.0.5:9 does not answer: timed out"
    contact = Contact(state=ContactState.SILENT, since_ms=clock.now_ms() - 300_000, error=error)
    contact_file.write_contacts({"eu-west-1": contact})
    yield
    contact_file.write_contacts({})


def test_lost_region_is_in_headline_and_lost_node_shows_age(lost_region, open_page):
    page = open_page(height=1000)
    assert "eu-west-1 has not answered since" in page.locator("#verdict").inner_text()
    shoot(page, "region-lost")
    page.route("**/*live=1", lambda route: route.fulfill(status=200, body="no JSON"))
    page.get_by_text("This node does not answer. What you see is").wait_for()
    page.set_viewport_size({"width": 390, "height": 844})
    page.emulate_media(color_scheme="dark")
    shoot(page, "node-lost-390")
    assert overflow(page) <= 0
