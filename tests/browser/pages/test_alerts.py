"""An operator sees firing alerts, edits a rule with its preview, and chooses recipients."""

import pytest
from playwright.sync_api import expect

from rs3gw.alerts import selectors, services
from rs3gw.alerts.models import AlertMessage, AlertStanding, Reading
from rs3gw.common import clock
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)
HOSTILE = "<img src=x onerror=alert(1)>\u202e" + "long-" * 15


@pytest.fixture
def alarmed(busy_node):
    """A node with a full disk, a link that was late three times, and a channel that fails."""
    now = clock.now()
    for ago, seconds in ((500_000, 2000), (300_000, 900), (90_000, 400), (700, 700)):
        is_last = ago == seconds
        Reading.objects.create(
            measure="oldest_waiting",
            about="eu-west-1",
            value=120,
            since=now - ago,
            until=now - ago + seconds,
            is_current=is_last,
        )
        if not is_last:
            over = now - ago + seconds + 30
            Reading.objects.create(
                measure="oldest_waiting",
                about="eu-west-1",
                value=0,
                since=over,
                until=over,
                is_current=False,
            )
    Reading.objects.create(measure="disk_used", value=93, since=now - 900, until=now)
    AlertStanding.objects.create(
        rule="Rs3gwDiskFull", node="node-1", value=93, since=now - 900, told_at=now - 600
    )
    AlertStanding.objects.create(
        rule="Rs3gwReplicationLate", node="node-1", about="eu-west-1", value=120, since=now - 700
    )
    AlertStanding.objects.create(
        rule="Rs3gwEventsParked", node="node-2", about=HOSTILE, value=7, since=now - 90_000
    )
    services.save_webhook("ops-chat", url="https://127.0.0.7:9/hook/x", author="olga")
    services.save_mail("people", recipients=["ops@example.com"], author="olga")
    AlertMessage.objects.create(
        message_id="1",
        channel="ops-chat",
        document={},
        attempts=4,
        last_error="127.0.0.7 answered with status 500.",
        created_at=now - 600,
    )
    services.mute("Rs3gwQuarantine", seconds=3600, author="olga")
    return busy_node


def test_alerts_page_renders_in_both_themes_and_widths(alarmed, open_page):
    pages = {
        "alerts": "/admin/alerts/",
        "alert-rule": "/admin/alerts/rule/?rule=Rs3gwReplicationLate",
        "alert-new-rule": "/admin/alerts/rule/",
        "alert-webhook": "/admin/alerts/channel/?channel=ops-chat",
        "alert-mail": "/admin/alerts/channel/?kind=mail",
    }
    page = open_page(is_judged=True)
    for name, path in pages.items():
        page.set_viewport_size({"width": 1280, "height": 900})
        page.goto(path)
        shoot(page, f"{name}")
        assert violations_in_both_schemes(page) == [], path
        page.set_viewport_size({"width": 390, "height": 844})
        shoot(page, f"{name}-390")
        assert overflow(page) <= 0, path


def test_alert_rule_preview_updates_while_editing(alarmed, open_page):
    page = open_page("/admin/alerts/")
    page.get_by_text("All alert rules").click()
    page.locator(".rules a", has_text="Changes arrive late").click()
    page.locator("#preview .times", has_text="4 times").wait_for()
    page.fill("#id_for_seconds", "10m")
    page.locator("#preview .times", has_text="3 times").wait_for()
    page.fill("#id_threshold", "never")
    page.locator("#preview", has_text="Fill in all fields").wait_for()
    page.fill("#id_threshold", "2m")
    page.get_by_role("button", name="Save").click()
    page.locator(".messagelist", has_text="Saved “Changes arrive late”").wait_for()
    assert selectors.get_rule("Rs3gwReplicationLate").threshold == 120


def test_alert_is_muted_and_mute_is_undone(alarmed, open_page):
    page = open_page("/admin/alerts/")
    page.locator(".firing li", has_text="93 % full").get_by_role("button").click()
    page.locator("#toasts li", has_text="Muted").hover()  # It stays while the pointer is on it.
    page.locator(".firing li", has_text="Unmute").wait_for()
    expect(page.locator(".rules tbody tr:visible")).to_have_count(2)
    page.locator("#toasts .undo").click()
    page.locator("#toasts", has_text="Unmuted").wait_for()
    assert not selectors.get_rule("Rs3gwDiskFull").muted_until


def test_healthy_node_shows_no_alerts(node, open_page):
    page = open_page("/admin/alerts/")
    assert page.locator(".verdict", has_text="No alerts are firing").is_visible()
    expect(page.locator(".rules")).to_be_hidden()
    shoot(page, "alerts-quiet")
