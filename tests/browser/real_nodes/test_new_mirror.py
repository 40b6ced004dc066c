"""A new user gets from the first page of two new regions to a working mirror."""

import pytest
from playwright.sync_api import expect

from tests.browser import axe
from tests.browser.page_checks import overflow, shoot
from tests.browser.page_setup import TIMEOUT_MS
from tests.helpers.nodes.machines import new_regions

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture
def admins(chromium):
    """The first pages of us-east-1 and eu-west-1, in a German browser."""
    with new_regions() as machines:
        pages = [log_in(chromium, machine) for machine in machines.values()]
        yield pages
        for page in pages:
            page.context.close()


def log_in(chromium, machine):
    context = chromium.new_context(
        base_url=machine.node["s3_url"],
        locale="de-DE",
        reduced_motion="reduce",
        viewport={"width": 390, "height": 844},
        bypass_csp=True,
    )
    context.set_default_timeout(TIMEOUT_MS)
    page = context.new_page()
    page.goto("/admin/")
    for name, value in zip(("Username", "Password"), machine.printed_login, strict=True):
        page.get_by_label(name).fill(value)
    page.get_by_role("button", name="Log in").click()
    return page


def press(page, name):
    main = page.locator("main")
    main.get_by_role("link", name=name).or_(main.get_by_role("button", name=name)).click()


def open_section(page, name):
    page.get_by_role("button", name="Sections").click()
    page.locator("#sections").get_by_role("link", name=name).click()


def check_page(page, text, name):
    expect(page.locator("main")).to_contain_text(text)
    shoot(page, f"mirror-{name}")
    assert overflow(page) <= 0
    assert axe.violations_in_both_schemes(page) == []


def test_screens_lead_from_first_page_to_working_mirror(admins):
    east, west = admins
    open_section(east, "Replication")
    for name in ("Mirror this region", "Offer the mirror"):
        press(east, name)
    token = east.locator("#secret-1").inner_text()
    press(east, "I have copied it")
    check_page(east, "Waiting for the other region", "waiting")

    open_section(west, "Replication")
    press(west, "Enter a token")
    west.get_by_label("Token").fill(token)
    press(west, "Connect and show the offer")
    check_page(west, "Keep a copy of us-east-1?", "offer")
    press(west, "Accept the mirror")

    check_page(east, "eu-west-1 keeps a copy of us-east-1", "active")
    press(east, "New bucket")
    east.get_by_label("Name").fill("photos")
    press(east, "Save")
    expect(west.locator("main")).to_contain_text("1 of 1 bucket copied")

    west.goto("/admin/buckets/")
    check_page(west, "read-only copy of us-east-1", "standby-buckets")
    west.goto("/admin/")
    expect(west.locator("svg.map.tall")).to_contain_text("standby")
    expect(west.get_by_text("Next step")).to_have_count(0)
