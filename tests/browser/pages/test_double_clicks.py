"""A double click, a reload and Back in a real browser act once."""

from playwright.sync_api import expect

from rs3gw.audit.models import AuditEntry
from rs3gw.backup import scheduling
from rs3gw.backup_status.backup_registers import SCHEDULES
from rs3gw.s3.models import AccessKey
from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

NEW_KEY = "/admin/s3/accesskey/add/"
# One as the node that was asked, and one as the node that has asked the others in vain.
ENTRIES_OF_A_RETRY = 2


def test_double_click_reload_and_back_show_the_same_key(node, open_page):
    page = open_page(NEW_KEY)
    save, secret = page.locator("[name=_save]"), page.locator("#secret-2")
    page.locator("[name=name]").fill("shop")
    save.dblclick(delay=20)
    first = secret.inner_text()

    page.reload()
    expect(secret).to_have_text(first)

    page.go_back()
    page.locator("[name=name]").fill("shop")
    save.click()
    expect(secret).to_have_text(first)
    assert AccessKey.objects.filter(name="shop").count() == 1

    page.goto(NEW_KEY)
    page.locator("[name=name]").fill("shop")
    save.click()
    assert secret.inner_text() != first


def test_button_that_stays_on_its_page_acts_at_each_press(busy_node, open_page):
    page = open_page()
    page.get_by_role("button", name="Freeze").click()
    retry = page.locator("[data-stay][name=delivery]").first
    for presses, press in enumerate((retry.dblclick, retry.click), 1):
        with page.expect_response(lambda answer: answer.request.redirected_from is not None):
            press()
        expect(retry).to_be_enabled()
        own = AuditEntry.objects.filter(action__contains="retry")
        assert own.count() == presses * ENTRIES_OF_A_RETRY


def test_backups_begin_only_after_their_key_was_shown(node, open_page, tmp_path):
    page = open_page("/admin/backups/schedule/", is_judged=True)
    page.locator("[name=destination]").fill(str(tmp_path / "backups"))
    page.get_by_role("button", name="Save and back up").dblclick(delay=20)
    key = page.locator("#secret-1").inner_text()
    assert not SCHEDULES.read_all()
    assert violations_in_both_schemes(page) == []
    for width in (390, 1280):
        page.set_viewport_size({"width": width, "height": 900})
        shoot(page, f"backup-key-{width}")
        assert overflow(page) <= 0

    page.get_by_role("button", name="I have copied it").dblclick(delay=20)
    page.get_by_text("Saved the schedule").wait_for()
    assert scheduling.secrets_of(SCHEDULES.read("default")).key == key
