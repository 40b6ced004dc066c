"""The pages on which people are invited to a team, accept, and leave it."""

import pytest
from playwright.sync_api import expect

from tests.browser import axe
from tests.browser.page_checks import overflow, shoot
from tests.helpers.team_members import PASSWORD, make_member

pytestmark = pytest.mark.timeout(1200)


def click(page, name, role="button"):
    with page.expect_navigation():
        page.get_by_role(role, name=name, exact=True).click()


def check(page, text, picture):
    expect(page.locator("main")).to_contain_text(text)
    assert axe.violations_in_both_schemes(page) == []
    for width, scheme in ((390, "dark"), (1280, "light")):
        page.set_viewport_size({"width": width, "height": 800})
        page.emulate_media(color_scheme=scheme)
        assert overflow(page) <= 0
        shoot(page, f"invitation-{picture}-{width}")


def link_to(page, team):
    page.goto("/admin/teams/")
    click(page, f"Invite to {team}", "link")
    page.get_by_label("For whom").fill("Bob from sales")
    if team == "blue":
        check(page, "Days until", "form")
    click(page, "Create link")
    return page.locator(".secrets code").inner_text()


def test_person_joins_two_teams_by_links_and_leaves_one(node, open_page):
    make_member("ada", blue="owner", red="owner")
    page = open_page(is_judged=True)
    page.set_extra_http_headers({"Accept-Language": "de-DE"})
    blue, red = link_to(page, "blue"), link_to(page, "red")
    click(page, "I have copied it", "link")
    check(page, "Bob from sales", "list")
    page.goto("/admin/teams/member/?team=blue&member=ada")
    check(page, "Bob from sales", "removal")

    page.context.clear_cookies()
    page.goto(blue)
    for name in ("ada", "bob"):
        page.get_by_label("Username").fill(name)
        for field in page.locator("[type=password]").all():
            field.fill(PASSWORD)
        click(page, "Join")
        if name == "ada":
            check(page, "is taken", "sign-up")
    page.goto("/admin/password_change/")
    check(page, "Also end my API tokens", "password")

    page.context.clear_cookies()
    page.goto(red)
    click(page, "I have a login already", "link")
    page.fill("#id_username", "bob")
    page.fill("#id_password", PASSWORD)
    click(page, "Log in")
    check(page, "invites you to the team red", "accept")
    click(page, "Join as bob")
    page.goto("/admin/teams/")
    click(page, "Leave blue", "link")
    check(page, "you need a new invitation", "leave")
    click(page, "Leave the team")
    expect(page.locator("main h2")).to_have_text(["red"])
