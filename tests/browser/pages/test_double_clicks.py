"""A double click, a reload and Back in a real browser act once."""

from playwright.sync_api import expect

from rs3gw.audit.models import AuditEntry
from rs3gw.s3.models import AccessKey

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
