"""The manual in a browser: from a page's help and from the search, wide and on a phone."""

import re

import pytest
from playwright.sync_api import expect

from tests.browser.axe import violations_in_both_schemes
from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(600)

# Among them are pages with wide tables, long commands, a drawing and a screenshot.
PAGES = ["", "guide/install.md", "internals/architecture.md", "reference/console.md"]


def test_help_and_search_lead_to_the_manual(node, open_page):
    page = open_page("/admin/events/")
    page.get_by_role("link", name="Help", exact=True).click()
    expect(page.locator("h2#events")).to_be_in_viewport()

    page.keyboard.press("Control+k")
    page.keyboard.type("dead disk")
    hit = page.locator("#search").get_by_role("link", name=re.compile("^Replace a dead disk"))
    hit.wait_for()
    shoot(page, "manual-search")
    hit.click()

    expect(page.locator("h1")).to_have_text("Replace a dead disk")


def test_pages_fit_a_phone_and_show_their_pictures(node, open_page):
    page = open_page(width=390, height=844, scheme="dark")
    for address in PAGES:
        page.goto(f"/admin/docs/{address}")
        shoot(page, f"manual-390-{address.replace('/', '-')}")
        assert overflow(page) <= 0, address
        assert page.evaluate("[...document.images].every((image) => image.naturalWidth > 0)")


def test_pages_pass_accessibility_checks(node, open_page):
    page = open_page(is_judged=True)
    for address in PAGES:
        page.goto(f"/admin/docs/{address}")
        shoot(page, f"manual-{address.replace('/', '-')}")
        assert violations_in_both_schemes(page) == [], address
