"""An operator finds out why an object was not replicated, and repairs it."""

import pytest

from cluster import selectors as cluster
from cluster.models import Node
from replication.log.writes import object_writes
from replication.models import CopyJob, Delivery, Lane, ReplicationRegion
from rs3gw.storage import selectors as storage
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)

HOSTILE = '2026/<img src=x onerror=alert(1)>"\u202e' + "long-" * 60


def put(key, bucket="photos"):
    return object_writes.put_object(
        bucket=storage.get_bucket(bucket),
        key=key,
        body=blobs.stage([b"hello"]),
        headers=ObjectHeaders(),
    )


@pytest.fixture
def traced(busy_node):
    # A trace asks all of them; nobody listens there.
    Node.objects.filter(is_self=False).update(address="127.0.0.1:1")
    ReplicationRegion.objects.update(endpoints=["127.0.0.1:1"])
    cluster.invalidate_cache()
    put("a/1.jpg")
    put(HOSTILE)
    return busy_node


def test_trace_form_shows_where_object_is_stored(traced, open_page):
    page = open_page("/admin/trace/")
    shoot(page, "trace-empty")
    page.fill("input[name=bucket]", "photos")
    page.fill("input[name=key]", "a/1.jpg")
    page.get_by_role("button", name="Trace").click()
    page.locator(".places").wait_for()
    shoot(page, "trace")
    page.set_viewport_size({"width": 390, "height": 844})
    shoot(page, "trace-390")
    assert overflow(page) <= 0


def test_malicious_key_is_rendered_as_text(traced, open_page):
    page = open_page("/admin/events/", width=390, height=844)
    page.goto("/admin/events/?log=1")
    page.locator("table a", has_text="onerror").first.click()
    page.locator(".places").wait_for()
    shoot(page, "trace-hostile-390")
    assert overflow(page) <= 0


def test_copy_button_starts_copy_job_for_object(traced, open_page):
    page = open_page("/admin/trace/")
    page.goto("/admin/trace/?bucket=photos&key=a%2F1.jpg")
    page.get_by_role("button", name="Copy").first.click()
    page.locator(".messagelist", has_text="being copied to eu-west-1").wait_for()
    assert CopyJob.objects.get(kind="object").key == "a/1.jpg"


def test_replication_failures_are_grouped_by_cause(busy_node, open_page):
    Delivery.objects.update(cause="config_error")
    Lane.objects.filter(destination="node-3").update(cursor=40)
    page = open_page("/admin/events/")
    shoot(page, "events")
    page.get_by_role("link", name="Show them").first.click()
    shoot(page, "changes")
    page.get_by_role("link", name="All changes").click()
    page.locator("summary", has_text="Kind").click()
    shoot(page, "log")
    page.set_viewport_size({"width": 390, "height": 844})
    for address in ("", "?log=1", "?cause=config_error&kind=region&destination=eu-west-1"):
        page.goto(f"/admin/events/{address}")
        shoot(page, f"events-390{address[:5].strip('?')}")
        assert overflow(page) <= 0


def test_skipping_failed_deliveries_requires_reason(busy_node, open_page):
    page = open_page("/admin/events/")
    page.get_by_role("link", name="Show them").first.click()
    page.get_by_role("button", name="Give up all 2").click()
    assert page.locator("input[name=reason]:invalid").count() == 1
    page.fill("input[name=reason]", "copied by hand")
    page.get_by_role("button", name="Give up all 2").click()
    page.locator(".messagelist", has_text="Changes of node-1 given up: 2").wait_for()
    assert set(Delivery.objects.values_list("reason", flat=True)) == {"olga: copied by hand"}


def test_trace_pages_are_accessible(traced, open_page):
    Delivery.objects.update(cause="config_error")
    page = open_page("/admin/trace/")
    found = violations_in_both_schemes(page)
    for address in (
        "trace/?bucket=photos&key=a%2F1.jpg",
        "events/",
        "events/?log=1",
        "events/?cause=config_error&kind=region&destination=eu-west-1",
    ):
        page.goto(f"/admin/{address}")
        found += violations_in_both_schemes(page)
    assert found == []
