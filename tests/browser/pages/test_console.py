"""An operator's way through the admin, in light and dark, wide and narrow."""

import re

import pytest
from playwright.sync_api import expect

from replication.models import ReplicationRegion
from rs3gw.storage.models import Bucket
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)

# Screens say team, login and region.
OTHER_WORDS = re.compile(r"(?<![\w-])(?:account|user id|site)s?\b(?!-)", re.IGNORECASE)
PAGES = [
    "/admin/",
    "/admin/trace/",
    "/admin/events/",
    "/admin/events/?log=1",
    "/admin/work/",
    "/admin/tasks/",
    "/admin/nodes/",
    "/admin/nodes/node-1/leave/",
    "/admin/nodes/maintenance/",
    "/admin/backups/schedule/",
    "/admin/backups/",
    "/admin/disks/",
    "/admin/disks/new/add/",
    "/admin/disks/lost-objects/",
    "/admin/pause/",
    "/admin/alerts/mail/",
    "/admin/diagnosis/",
    "/admin/alerts/",
    "/admin/alerts/rule/",
    "/admin/alerts/channel/",
    "/admin/buckets/",
    "/admin/buckets/browse/?bucket=photos",
    "/admin/access/",
    "/admin/access/new/",
    "/admin/access/check/?action=s3:ListBucket&bucket=photos",
    "/admin/account/2fa/",
    "/admin/auth/user/",
    "/admin/auth/user/add/",
    "/admin/password_change/",
    "/admin/buckets/settings/?bucket=photos",
    "/admin/buckets/choose/?name=quota",
    "/admin/people/apitoken/",
    "/admin/audit/auditentry/",
    "/admin/cluster/jointoken/",
    "/admin/cluster/jointoken/add/",
    "/admin/cluster/node/",
    "/admin/cluster/nodetransition/",
    "/admin/cluster/peerview/",
    "/admin/replication/bandwidthlimit/",
    "/admin/replication/bandwidthlimit/add/",
    "/admin/replication/bucketreplicationconfig/",
    "/admin/replication/bucketreplicationconfig/add/",
    "/admin/replication/comparison/",
    "/admin/replication/copyjob/",
    "/admin/replication/deletehold/",
    "/admin/replication/delivery/",
    "/admin/replication/healingitem/",
    "/admin/replication/healingjob/",
    "/admin/replication/lane/",
    "/admin/replication/peerlink/",
    "/admin/replication/quarantinedversion/",
    "/admin/replication/register/",
    "/admin/replication/registerrevision/",
    "/admin/replication/replicationeventrecord/",
    "/admin/replication/replicationregion/",
    "/admin/replication/replicationregion/add/",
    "/admin/s3/accesskey/",
    "/admin/s3/s3user/",
    "/admin/storage/bucket/",
    "/admin/storage/bucket/add/",
    "/admin/storage/conflictrecord/",
    "/admin/storage/multipartupload/",
    "/admin/storage/objectversion/",
    "/admin/replication/replicationregion/connect/",
    "/admin/outage/",
    "/admin/settings/",
]


def test_all_pages_fit_phone_width_without_browser_errors(busy_node, open_page):
    page = open_page(width=390, height=844, scheme="dark")
    for path in PAGES:
        page.goto(path)
        shoot(page, f"narrow{path.replace('/', '-')}")
        assert page.locator("h1, #verdict").first.is_visible(), path
        assert overflow(page) <= 0, path


def test_all_pages_pass_accessibility_checks(busy_node, open_page):
    page = open_page(is_judged=True)
    found = {}
    for path in PAGES:
        page.goto(path)
        shoot(page, f"light{path.replace('/', '-')}")
        assert page.locator("h1, #verdict").first.is_visible(), path
        assert page.locator("#sections [aria-current=page]").count() == 1, path
        words = [] if path == "/admin/settings/" else OTHER_WORDS.findall(page.inner_text("body"))
        if lines := words + violations_in_both_schemes(page):
            found[path] = lines
    assert found == {}


def test_actions_of_a_list_appear_when_a_row_is_ticked(busy_node, open_page):
    page = open_page("/admin/replication/bucketreplicationconfig/")
    expect(page.get_by_role("button", name="Apply")).to_be_hidden()
    page.check("#action-toggle")
    page.select_option("[name=action]", "pause")
    page.get_by_role("button", name="Apply").click()

    expect(page.locator("td[data-label=State]")).to_contain_text("Paused")


def test_login_page_has_no_navigation(node, open_page):
    page = open_page("/admin/", log_in=False)

    assert page.locator("#id_username").is_visible()
    assert page.locator(".sections").count() == 0
    shoot(page, "login")


def test_theme_can_be_forced(node, open_page):
    page = open_page()
    seen = {page.evaluate("getComputedStyle(document.body).backgroundColor")}
    for _ in range(3):
        page.click("#header .theme-toggle")
        seen.add(page.evaluate("getComputedStyle(document.body).backgroundColor"))

    assert len(seen) == 2


def test_navigation_is_drawer_on_phone(node, open_page):
    page = open_page(width=390, height=844)
    assert not page.locator("#sections").is_visible()
    page.click(".nav-open")
    page.locator("#sections a", has_text="Buckets").click()
    page.wait_for_url("**/buckets/")

    page.click(".nav-open")
    page.keyboard.press("Escape")
    expect(page.locator("#sections")).to_be_hidden()


def test_bucket_is_created_through_form(node, open_page):
    page = open_page()
    page.locator(".next-step a", has_text="New bucket").click()
    page.fill("#id_name", "Not A Name")
    page.click("input[name=_save]")
    page.locator(".errorlist").wait_for()
    page.fill("#id_name", "photos")
    page.click("input[name=_save]")
    page.wait_for_url("**/buckets/browse/?bucket=photos")

    assert Bucket.objects.filter(name="photos").exists()


def test_region_is_created_through_form_and_shows_its_key(node, open_page):
    page = open_page("/admin/replication/replicationregion/add/")
    page.fill("#id_name", "eu-west-1")
    page.fill("#id_endpoints", "127.0.0.5:9")
    page.click("input[name=_save]")
    page.locator(".secrets code").wait_for()
    shoot(page, "secret")

    assert len(page.locator(".secrets code").inner_text()) >= 32
    assert ReplicationRegion.objects.filter(name="eu-west-1").exists()


def test_api_documentation_page_renders(node, open_page):
    page = open_page("/api/docs/")
    page.locator(".opblock").first.wait_for()
    shoot(page, "api-docs")
