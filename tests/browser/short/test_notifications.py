"""An administrator adds notification targets and sees which one fails."""

import pytest
from playwright.sync_api import expect

from replication.log.writes import bucket_writes, object_writes
from rs3gw.notifications import targets
from rs3gw.notifications.delivery import deliver_to_target
from rs3gw.notifications.models import NotificationTarget
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)


def add_target_and_remove_its_token(page, check):
    long = {"endpoint": "https://127.0.0.1:9/" + "<b>" * 40, "token": "sesame"}
    targets.save("long" * 15, long | {"message_format": "minio"}, author="")
    page.goto(f"/admin/notifications/target/?name={'long' * 15}")
    check("token")
    page.get_by_label("Keep the stored token").uncheck()
    page.get_by_role("button", name="Save").click()
    page.get_by_text("Saved long").wait_for()
    assert not targets.get("long" * 15).sealed_token


def test_notifications_page_adds_target_and_rule_and_shows_failure(node, open_page):
    page = open_page("/admin/notifications/", is_judged=True)

    def check(name):
        for width in (390, 1280):
            page.set_viewport_size({"width": width, "height": 900})
            shoot(page, f"notifications-{name}-{width}")
            assert overflow(page) <= 0, name
        assert violations_in_both_schemes(page) == [], name

    check("empty")
    page.get_by_role("link", name="Add a target").click()
    page.fill("#id_name", "thumbnails")
    page.fill("#id_endpoint", "redis://127.0.0.1:9")
    page.uncheck("#id_is_enabled")
    page.get_by_role("button", name="Save").click()
    page.get_by_text("Enter a topic").wait_for()
    check("form")
    page.fill("#id_topic", "s3.events")
    page.get_by_role("button", name="Save").click()
    page.get_by_text("Saved thumbnails").wait_for()
    bucket_writes.create_bucket(name="inbox")
    page.goto("/admin/buckets/setting/?bucket=inbox&name=notification")
    check("rule")
    page.get_by_role("button", name="Save").click()
    page.get_by_text("all keys to thumbnails").wait_for()
    bucket, body = selectors.get_bucket("inbox"), blobs.stage([b""])
    object_writes.put_object(bucket=bucket, key="k", body=body, headers=ObjectHeaders())
    targets.save("thumbnails", {"is_enabled": True}, author="")
    add_target_and_remove_its_token(page, check)
    NotificationTarget.objects.filter(name="thumbnails").update(sent_early=1200, recovered=3)
    deliver_to_target("thumbnails")
    page.goto("/admin/notifications/")
    check("full")
    page.get_by_role("button", name="Send a test to thumbnails").click()
    page.locator("#toasts li").wait_for()
    expect(page.get_by_text("Failing")).to_be_visible()
