"""Nodes and the search, by mouse and by keyboard."""

from datetime import timedelta

import pytest
from playwright.sync_api import expect

from cluster import selectors as cluster
from cluster.core.node import LABEL_BEFORE_MAP, LABEL_SIZE
from cluster.models import JoinToken, LeaveRun, Node
from cluster.services import join_tokens
from rs3gw.common import clock
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)
GIB = 2**30


@pytest.fixture
def fleet(busy_node, monkeypatch):
    """Three nodes, one unreachable and one with a full disk, and a pending fourth."""
    monkeypatch.setattr(join_tokens, "broadcast", lambda _: None)
    now = clock.utcnow()
    Node.objects.filter(node_id="node-2").update(
        disk_free_bytes=30 * GIB,
        disk_total_bytes=900 * GIB,
        admin_url="https://127.0.0.2:9/admin/",
    )
    JoinToken.objects.create(
        token_id="a1b2c3d4e5f6",
        state="waiting",
        node_id="node-4",
        address="127.0.0.4:9",
        fingerprint="9f3c-77d0-12ab-4e5f",
        created_by="olga on node-1",
        created_at=now,
        changed_at=now,
        expires_at=now + timedelta(hours=1),
    )
    cluster.invalidate_cache()


def test_node_is_drained_after_effects_are_shown(fleet, open_page):
    page = open_page("/admin/nodes/")
    shoot(page, "nodes")
    page.locator("#node-1").get_by_role("link", name="Drain").click()
    page.get_by_text("A majority is then 2 of 2").wait_for()
    shoot(page, "drain")
    page.get_by_role("button", name="Drain node-1").click()
    page.get_by_text("node-1 is leaving the cluster.").wait_for()
    assert LeaveRun.objects.get().requested_by == "olga"
    page.set_viewport_size({"width": 390, "height": 844})
    shoot(page, "nodes-390")
    assert overflow(page) <= 0


def test_node_is_admitted_without_leaving_page(fleet, open_page):
    page = open_page("/admin/nodes/")
    page.get_by_role("button", name="Approve").click()
    page.locator("#toasts li", has_text="The node is approved").wait_for()
    page.get_by_role("button", name="Approve").wait_for(state="detached")
    assert JoinToken.objects.get().state == "approved"


def test_search_is_navigable_by_keyboard(fleet, open_page):
    page = open_page()
    page.keyboard.press("Control+k")
    # At once: the hits of half the word would end the wait too.
    page.keyboard.insert_text("photos")
    page.locator("#search a.hit", has_text="photos-to-dublin").wait_for()
    shoot(page, "search")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("ArrowUp")
    assert page.evaluate("document.activeElement.textContent.trim()") == "photos"
    page.keyboard.press("Escape")
    expect(page.locator("#search")).to_be_hidden()
    page.click(".search-open")
    page.locator("#search-text").press("Enter")
    page.wait_for_url("**/buckets/browse/?bucket=photos")
    page.goto("/admin/replication/lane/")
    page.keyboard.press("/")
    assert page.evaluate("document.activeElement.id") == "searchbar"


def test_search_also_works_as_full_page(fleet, open_page):
    page = open_page("/admin/search/", width=390, height=844)
    page.fill("#text", "photos/2026/<b>")
    page.keyboard.press("Enter")
    page.locator(".found a.hit", has_text="photos/2026/<b>").wait_for()
    shoot(page, "search-390")
    assert overflow(page) <= 0


def test_node_is_put_under_maintenance_and_objects_are_placed_by_size(fleet, open_page):
    for number in (1, 2, 3):
        labels = {"rs3gw.level": "8", LABEL_SIZE: str(number * 300 * GIB), LABEL_BEFORE_MAP: "yes"}
        Node.objects.filter(node_id=f"node-{number}").update(metadata=labels)
    cluster.invalidate_cache()
    page = open_page("/admin/nodes/")
    page.locator("#node-3").get_by_role("link", name="Maintenance").click()
    page.get_by_role("button", name="Start maintenance").click()
    page.locator("#node-3").get_by_text("Under maintenance").wait_for()
    page.get_by_role("link", name="Placement").click()
    page.set_viewport_size({"width": 390, "height": 844})
    assert overflow(page) <= 0
    page.get_by_role("button", name="Place by size").click()
    page.get_by_text("Objects are now placed by size.").wait_for()
