"""The outage simulator."""

import pytest

from tests.browser.page_checks import overflow, shoot

pytestmark = pytest.mark.timeout(1200)


@pytest.mark.parametrize(("scheme", "width"), [("light", 1280), ("dark", 390)])
def test_outage_simulation_updates_when_failures_are_selected(busy_node, open_page, scheme, width):
    page = open_page("/admin/outage/", scheme=scheme, width=width)
    page.locator(".gone label", has_text="node-2").click()
    page.locator("#outcome .verdict").wait_for()
    page.locator(".gone label", has_text="eu-west-1").click()
    page.locator("#outcome", has_text="What other regions would be missing").wait_for()
    shoot(page, f"outage-{scheme}")
    assert "node=node-2" in page.url
    assert overflow(page) <= 0
    page.goto("/admin/settings/")
    shoot(page, f"settings-{scheme}")
    assert overflow(page) <= 0


@pytest.mark.parametrize(("scheme", "width"), [("light", 1280), ("dark", 390)])
def test_protection_page_gives_a_verdict_and_leads_to_the_simulator(
    busy_node, open_page, scheme, width
):
    page = open_page("/admin/protection/?after=wrong", scheme=scheme, width=width)
    page.locator(".verdict").wait_for()
    assert overflow(page) <= 0
    page.get_by_role("link", name="First page").click()
    page.get_by_role("link", name="What if a node fails?").click()
    page.locator(".gone").wait_for()
