"""An operator's browser reaches only a balancer, which gives each request to the next node."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot
from tests.browser.page_setup import LISTEN
from tests.helpers.nodes.balancer import Balancer
from tests.helpers.nodes.cluster import LightCluster, wait_until
from tests.helpers.nodes.objects import read
from tests.integration.storage.disks.disk_helpers import unmount

pytestmark = pytest.mark.timeout(1200)

SECONDS = 120
PAGES = {
    "overview": "",
    "disks": "disks/",
    "links": "replication/peerlink/",
    "audit": "audit/auditentry/",
    "events": "events/",
    "work": "work/",
    "settings": "settings/",
    "bandwidth": "replication/bandwidthlimit/",
}


@pytest.fixture(scope="module")
def east():
    # The balancer needs a moment to notice that a node stops.
    settings = {"RS3GW_DRAIN_SECONDS": "3"}
    with LightCluster(topology="us-east-1:3", words=["--disks", "2"], settings=settings) as region:
        yield region


@pytest.fixture(scope="module")
def west():
    with LightCluster(topology="eu-west-1:1") as region:
        yield region


@pytest.fixture(scope="module")
def balancer(east):
    with Balancer(east.nodes, is_per_request=True) as running:
        yield running


@pytest.fixture(scope="module")
def admin(chromium, east, balancer):
    """One login for all tests of this file, in a German browser."""
    context = chromium.new_context(base_url=balancer.url, locale="de-DE", reduced_motion="reduce")
    context.set_default_timeout(SECONDS * 1000)
    context.add_init_script(LISTEN)
    page, errors = context.new_page(), []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.goto("/admin/")
    page.fill("#id_username", east.report["admin_user"])
    page.fill("#id_password", east.report["admin_password"])
    page.click("input[type=submit]")
    page.locator("#verdict").wait_for()
    yield page
    context.close()
    assert errors == []
    assert min(balancer.served.values()) > 10


def paused_links(east):
    """Return the nodes that have paused a lane, by asking each node itself."""
    return [
        node["node_id"]
        for node in east.nodes
        if east.api(node, "GET", "/api/lanes/?state=paused")["count"]
    ]


def disks_in_use(east, node):
    """Return the ID of each disk by its path, by asking the node itself."""
    disks = east.api(node, "GET", "/api/disks/")["results"]
    return {disk["path"]: disk["id"] for disk in disks if disk["use"] == "in_use"}


def test_region_is_connected_and_a_limited_rule_copies(admin, east, west):
    s3, there = east.s3(east.nodes[1]), west.s3(west.nodes[0])
    s3.create_bucket(Bucket="photos")
    bodies = {f"{number}.jpg": os.urandom(300_000) for number in range(20)}
    for key, body in bodies.items():
        s3.put_object(Bucket="photos", Key=key, Body=body)
    token = west.api(west.nodes[0], "POST", "/api/regions/invite", {})["token"]

    admin.goto("/admin/replication/replicationregion/connect/")
    admin.fill("#id_token", token)
    admin.click("button[name=test]")
    admin.click("button[name=save]")
    admin.get_by_role("link", name="Add a rule").click()
    admin.select_option("#id_bucket", "photos")
    admin.locator("summary", has_text="bandwidth").click()
    admin.fill("#id_bandwidth_bytes_per_second", "200 KB/s")
    admin.click("input[name=_save]")

    progress = admin.locator("#result_list tbody tr")
    wait_until(lambda: admin.reload() and " left" in progress.inner_text(), SECONDS, "a time left")
    shoot(admin, "balancer-rules")
    admin.get_by_role("link", name="Bandwidth").click()
    expect(admin.locator("main")).to_contain_text("200.0 KiB/s")
    for key, body in bodies.items():
        assert wait_until(lambda key=key: read(there, "photos", key), SECONDS, key) == body


def test_link_of_one_node_is_paused_and_resumed(admin, east):
    owner = east.nodes[1]["node_id"]
    for action, paused in (("pause", [owner]), ("resume", [])):
        admin.goto("/admin/replication/peerlink/?q=eu-west-1")
        link = admin.locator("#result_list tbody tr", has_text=owner)
        link.get_by_role("checkbox").check()
        admin.select_option("select[name=action]", action)
        admin.get_by_role("button", name="Apply").click()
        expect(admin.locator(".messagelist")).to_contain_text(owner)
        expect(link).to_contain_text("Paused" if paused else "Sending")
        assert paused_links(east) == paused

    admin.goto("/admin/audit/auditentry/")
    newest = admin.locator("#result_list tbody tr").first
    expect(newest).to_contain_text("resume")
    expect(newest).to_contain_text(owner)
    expect(newest).to_contain_text(east.report["admin_user"])


def test_dead_disk_of_one_node_is_replaced_while_another_restarts(admin, east):
    restarted, _, owner = east.nodes
    before = [disks_in_use(east, node) for node in east.nodes]
    dead = Path(min(before[2]))
    unmount(dead)
    admin.goto("/admin/disks/")
    step = admin.locator(".disk-step", has_text=str(dead))
    step.wait_for()
    shoot(admin, "balancer-dead-disk")

    with ThreadPoolExecutor(1) as pool:
        restart = pool.submit(east.restart, restarted["node_id"])
        admin.locator(".unknown-node", has_text=restarted["node_id"]).wait_for()
        shoot(admin, "balancer-unknown-node")
        step.get_by_role("link", name="Use the new disk").click()
        admin.get_by_role("button", name="Replace", exact=True).click()
        expect(admin.locator(".messagelist").first).to_contain_text(owner["node_id"])
        restart.result()

    after = [disks_in_use(east, node) for node in east.nodes]
    assert after[:2] == before[:2]
    assert [path for path in before[2] if after[2][path] != before[2][path]] == [str(dead)]


def test_pages_of_the_region_are_accessible_and_fit_a_phone(chromium, admin, balancer):
    state = admin.context.storage_state()
    with chromium.new_context(base_url=balancer.url, storage_state=state, bypass_csp=True) as other:
        page = other.new_page()
        for name, path in PAGES.items():
            page.set_viewport_size({"width": 1280, "height": 900})
            assert page.goto(f"/admin/{path}").ok
            shoot(page, f"balancer-{name}")
            assert not violations_in_both_schemes(page), name
            page.set_viewport_size({"width": 390, "height": 844})
            page.emulate_media(color_scheme="dark")
            shoot(page, f"balancer-{name}-narrow")
            assert overflow(page) <= 0, name
            page.emulate_media(color_scheme="light")
