"""People set up a second factor and log in with it."""

import pytest

from tests.browser.one_time_codes import code_of
from tests.browser.page_checks import overflow, shoot
from tests.browser.page_setup import PASSWORD

pytestmark = pytest.mark.timeout(1200)


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_second_factor_is_set_up_and_required_at_login(node, open_page, scheme):
    page = open_page(width=390 if scheme == "dark" else 1280, scheme=scheme)
    page.goto("/admin/account/2fa/")
    shoot(page, f"account-{scheme}")
    page.get_by_role("link", name="Set up").click()
    page.fill("[name=password]", PASSWORD)
    shoot(page, f"account-password-{scheme}")
    page.get_by_role("button", name="Confirm").click()
    shoot(page, f"account-setup-{scheme}")
    assert overflow(page) <= 0
    secret = page.locator("[readonly], #authenticator_secret").first.input_value()
    page.fill("[name=code]", code_of(secret))
    page.get_by_role("button", name="Activate").click()
    page.locator("text=recovery codes").first.wait_for()
    shoot(page, f"account-done-{scheme}")
    for link, title in (("Make new ones", "Make new recovery"), ("Switch off", "Switch off the")):
        page.goto("/admin/account/2fa/")
        page.get_by_role("link", name=link).click()
        page.get_by_role("heading", name=title).wait_for()
        shoot(page, f"account-{link.split()[0].lower()}-{scheme}")

    page.goto("/admin/")
    page.click("#logout-form button")
    page.goto("/admin/login/")
    page.fill("#id_username", "olga")
    page.fill("#id_password", PASSWORD)
    page.click("input[type=submit]")
    shoot(page, f"account-code-{scheme}")
    page.fill("[name=code]", code_of(secret))
    page.get_by_role("button", name="Log in").click()
    page.locator("#verdict").wait_for()
