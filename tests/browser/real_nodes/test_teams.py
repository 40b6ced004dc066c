"""Two teams serve themselves in a German browser, at the main site and after a fail-over."""

import re

import pytest
import requests
from playwright.sync_api import expect

from tests.browser import axe
from tests.browser.page_checks import overflow, shoot
from tests.browser.page_setup import PASSWORD, TIMEOUT_MS
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import new_regions, token_in

pytestmark = pytest.mark.timeout(1200)
OWNERS = {"blue": "ada", "green": "gus"}
SITES = "web.localhost"
SECONDS = 120


@pytest.fixture
def sites():
    with new_regions(
        flags=f"--set RS3GW_WEBSITE_DOMAIN={SITES} --set RS3GW_LOCAL_TARGETS=loopback"
    ) as machines:
        east, west = machines.values()
        west.shell(f"rs3gw mirror join {token_in(east.shell('rs3gw mirror invite'))}")
        yield east, west


@pytest.fixture
def log_in(chromium, sites):
    contexts = []

    def open_admin(machine, name, password=PASSWORD):
        is_phone = name == "gus"
        context = chromium.new_context(
            base_url=machine.node["s3_url"],
            locale="de-DE",
            reduced_motion="reduce",
            color_scheme="dark" if is_phone else "light",
            viewport={"width": 390 if is_phone else 1280, "height": 844},
            bypass_csp=True,
        )
        contexts.append(context)
        context.set_default_timeout(TIMEOUT_MS)
        page = context.new_page()
        page.goto("/admin/")
        submit(page, "Log in", {"Username": name, "Password": password})
        return page

    yield open_admin
    for context in contexts:
        context.close()


def go(page, name, role="link"):
    """Click, and wait until the next page has loaded."""
    with page.expect_navigation():
        page.locator("main").get_by_role(role, name=name, exact=True).first.click()


def submit(page, button, values=()):
    for label, text in dict(values).items():
        page.locator("main").get_by_label(re.compile(rf"^{label}:?$")).fill(text)
    go(page, button, "button")


def check(page, text, picture):
    expect(page.locator("main")).to_contain_text(text)
    assert overflow(page) <= 0
    shoot(page, f"team-{picture}-{page.viewport_size['width']}")


def site_text(machine, bucket):
    headers = {"Host": f"{bucket}.{SITES}"}
    return requests.get(machine.node["s3_url"], headers=headers, timeout=SECONDS).text


def serve_yourself(page, machine, bucket):
    """Make a bucket and a key, then upload, find, share and publish a file; return the key."""
    go(page, "New bucket")
    submit(page, "Create bucket", {"Name": bucket})
    page.goto("/admin/my-keys/")
    submit(page, "Create key", {"Name": "laptop"})
    check(page, "rclone config create", "new-key")
    key = page.locator(".secrets code").all_inner_texts()[:2]
    go(page, "I have copied it")
    check(page, "laptop", "keys")

    page.goto("/admin/")
    check(page, bucket, "buckets")
    go(page, bucket)
    folder = page.url
    file = {"name": "index.html", "mimeType": "text/html", "buffer": bucket.encode()}
    page.locator("input[type=file]:not([webkitdirectory])").set_input_files(file)
    check(page, "Uploaded 1 of 1", "upload")
    page.goto(folder)
    submit(page, "Find", {"Name contains": "DEX.ht"})
    check(page, "The search is complete", "find")
    go(page, "index.html")
    submit(page, "Create link")
    check(page, "Link to share", "link")
    assert requests.get(page.locator("#shared-link").inner_text(), timeout=SECONDS).text == bucket

    page.goto(folder)
    go(page, "Bucket access")
    go(page, "Publish Website")
    submit(page, "Publish")
    check(page, f"{bucket}.{SITES}", "published")
    expect(page.locator("body")).to_contain_text("the site answers")
    assert site_text(machine, bucket) == bucket
    return key


def do_daily_work(page, machine, bucket):
    """Give an application a key, bring back what it deletes, and correct that file."""
    page.goto("/admin/teams/")
    check(page, "of 1.5 GiB", "quota")
    go(page, f"Keys for applications of {bucket.partition('-')[0]}")
    submit(page, "Create key", {"Name": "Web Shop"})
    check(page, "Try web-shop", "application-errors")
    page.get_by_label(bucket).check()
    page.get_by_label("Also upload").check()
    submit(page, "Create key", {"Name": "shop"})
    shop = machine.s3(page.locator(".secrets code").all_inner_texts()[:2])
    go(page, "I have copied it")
    check(page, f"Read and write: {bucket}", "applications")
    assert axe.violations(page) == []

    shop.delete_object(Bucket=bucket, Key="index.html")
    page.goto(f"/admin/buckets/object/?bucket={bucket}&key=index.html")
    submit(page, "Restore")
    submit(page, "Save type and caching", {"Caching": "1 hour"})
    check(page, "Nothing was saved", "object")
    assert axe.violations(page) == []
    submit(page, "Save type and caching", {"Caching": "no-cache"})
    public = requests.get(page.locator("#public code").last.inner_text(), timeout=SECONDS)
    assert (public.text, public.headers["Cache-Control"]) == (bucket, "no-cache")


def test_two_teams_need_no_admin_before_and_after_a_fail_over(sites, log_in):
    east, west = sites
    admin = log_in(east, *east.printed_login)
    admin.goto("/admin/teams/")
    for team, owner in OWNERS.items():
        go(admin, "New team")
        check(admin, "First password", "new")
        login = {"Username of the first owner": owner, "First password": PASSWORD}
        submit(admin, "Create team", {"Name": team, "Quota": "1,5 GiB", **login})
    keys = {
        team: serve_yourself(log_in(east, owner), east, f"{team}-east")
        for team, owner in OWNERS.items()
    }

    def has_everything():
        people = {row["username"] for row in west.api("GET", "/api/people/")["results"]}
        served = [site_text(west, f"{team}-east") == f"{team}-east" for team in OWNERS]
        known = {row["access_key_id"] for row in west.api("GET", "/api/access-keys/")["results"]}
        has_keys = all(key_id in known for key_id, _ in keys.values())
        return all(served) and has_keys and people >= set(OWNERS.values())

    wait_until(has_everything, SECONDS, "the standby has the owners and serves their sites")
    west.shell("rs3gw failover promote eu-west-1 --yes")

    for team, owner in OWNERS.items():
        page, own = log_in(west, owner), [f"{team}-east", f"{team}-west"]
        for key in (keys[team], serve_yourself(page, west, own[1])):
            assert [row["Name"] for row in west.s3(key).list_buckets()["Buckets"]] == own
        page.goto("/admin/")
        assert page.locator("main a.entry").all_inner_texts() == own
        page.goto("/admin/teams/")
        check(page, owner, "members")
        do_daily_work(page, west, own[1])
    page.goto("/admin/my-keys/")
    assert axe.violations_in_both_schemes(page) == []
