"""An operator's first day with real nodes of two regions, and the pictures of it for the docs.

`make test-part PART=screenshots` writes the pictures. Otherwise the journey is a plain test.
"""

from contextlib import contextmanager

import pytest

from tests.browser.object_reads import read
from tests.browser.page_checks import SHOTS, shoot
from tests.browser.page_setup import LISTEN
from tests.helpers.nodes.cluster import LightCluster, wait_until

pytestmark = pytest.mark.timeout(1200)

SECONDS = 120
KINDS = {
    "light": {"viewport": {"width": 1280, "height": 900}, "color_scheme": "light"},
    "dark": {"viewport": {"width": 1280, "height": 900}, "color_scheme": "dark"},
    "narrow": {"viewport": {"width": 390, "height": 844}, "color_scheme": "light"},
}
PICTURES = {
    "overview": "",
    "trace": "trace/?bucket=photos&key=important%2Freport.txt",
    "checklist": "?checklist=open#checklist",
    "rules": "replication/bucketreplicationconfig/",
    "rule": "replication/bucketreplicationconfig/{rule}/change/",
    "events": "events/",
    "conflicts": "storage/conflictrecord/",
    "work": "work/",
    "regions": "replication/replicationregion/",
    "connect": "replication/replicationregion/connect/",
    "nodes": "nodes/",
    "buckets": "buckets/",
    "objects": "buckets/browse/?bucket=photos&prefix=important%2F",
    "bucket": "buckets/settings/?bucket=photos",
    "usage": "usage/",
    "access": "access/",
    "outage": "outage/?region=eu-west-1",
    "alerts": "alerts/",
    "audit": "audit/auditentry/",
    "people": "auth/user/",
    "settings": "settings/",
}
REPLACE_TEXT = """([before, after]) => {
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let text; (text = texts.nextNode()); ) text.data = text.data.replaceAll(before, after);
}"""


@pytest.fixture(scope="module")
def world():
    with LightCluster(topology="us-east-1:3,eu-west-1:1") as cluster:
        yield cluster


@contextmanager
def logged_in(chromium, world, node):
    """Yield the admin of a node; fail on what the page complains about."""
    context = chromium.new_context(base_url=node["s3_url"], **KINDS["light"])
    context.set_default_timeout(SECONDS * 1000)
    context.add_init_script(LISTEN)
    page = context.new_page()
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.goto("/admin/login/?next=/admin/")
    page.fill("#id_username", world.report["admin_user"])
    page.fill("#id_password", world.report["admin_password"])
    page.click("input[type=submit]")
    page.locator("#verdict").wait_for()
    yield page
    errors += page.evaluate("window.complaints || []")
    context.close()
    assert errors == []


@pytest.fixture
def admin(chromium, world):
    """The admin of the first node, logged in."""
    with logged_in(chromium, world, world.nodes[0]) as page:
        yield page


def pause_or_resume(world, node, action):
    """Pause or resume everything that a node sends to other regions."""
    for lane in world.api(node, "GET", "/api/lanes/?destination_kind=region")["results"]:
        world.api(node, "POST", f"/api/lanes/{lane['id']}/{action}/")


def test_first_day_walkthrough_with_two_regions(world, admin):
    here, west = world.nodes[0], world.in_region("eu-west-1")[0]
    s3, there = world.s3(here), world.s3(west)

    admin.goto("/admin/storage/bucket/add/")
    admin.fill("#id_name", "photos")
    admin.click("input[name=_save]")
    admin.locator(".messagelist .success").wait_for()

    admin.goto("/admin/replication/bucketreplicationconfig/add/")
    admin.locator("summary", has_text="Which objects").click()
    admin.select_option("#id_bucket", "photos")
    admin.select_option("#id_region", label="eu-west-1")
    admin.locator(".lines input").first.fill("important/")
    admin.locator("#rule-preview", has_text="starts with “important/”").wait_for()
    admin.click("input[name=_save]")
    admin.locator(".messagelist .success").wait_for()

    # One object arrives; of the other the trace says why it does not.
    s3.put_object(Bucket="photos", Key="important/report.txt", Body=b"first figures\n")
    s3.put_object(Bucket="photos", Key="scratch/notes.txt", Body=b"nothing yet\n")
    wait_until(lambda: read(there, "important/report.txt"), SECONDS, "the object arrives")
    admin.goto("/admin/trace/?bucket=photos&key=scratch%2Fnotes.txt")
    admin.locator(".places").wait_for()
    assert "photos-to-eu-west-1" in admin.locator("main").inner_text()
    assert read(there, "scratch/notes.txt") is None

    # Both regions write the same key while they cannot hear each other.
    back = {"name": "photos-home", "bucket": "photos", "region": "us-east-1"}
    world.api(west, "POST", "/api/rules/", back)
    for node in world.nodes:
        wait_until(
            lambda node=node: world.api(node, "GET", "/api/lanes/?destination_kind=region")[
                "count"
            ],
            SECONDS,
            "the lanes are there",
        )
        pause_or_resume(world, node, "pause")
    s3.put_object(Bucket="photos", Key="important/report.txt", Body=b"figures of the east\n")
    there.put_object(Bucket="photos", Key="important/report.txt", Body=b"figures of the west\n")
    for node in world.nodes:
        pause_or_resume(world, node, "resume")
    wait_until(
        lambda: world.api(here, "GET", "/api/conflicts/?is_standing=true")["results"],
        SECONDS,
        "the conflict is noticed",
    )
    served = wait_until(lambda: read(s3, "important/report.txt"), SECONDS, "one of them is served")
    lost = "east" if "west" in served else "west"
    admin.goto("/admin/storage/conflictrecord/")
    if SHOTS:
        take_pictures(world, admin)
    admin.get_by_role("link", name="important/report.txt").click()
    shoot(admin, "conflict-light")
    admin.get_by_role("radio", name=f"{'us-east-1' if lost == 'east' else 'eu-west-1'}").check()
    admin.get_by_role("button", name="Keep it everywhere").click()
    admin.locator(".messagelist", has_text="Decided").wait_for()
    for client in (s3, there):
        wait_until(
            lambda client=client: lost in (read(client, "important/report.txt") or ""),
            SECONDS,
            "the decision holds in both regions",
        )


def test_node_is_drained_and_leaves(chromium, world):
    stays, _, leaves = world.in_region("us-east-1")
    with logged_in(chromium, world, stays) as page:
        page.goto("/admin/nodes/")
        page.locator(f"#{leaves['node_id']}").get_by_role("link", name="Drain").click()
        page.get_by_role("button", name=f"Drain {leaves['node_id']}").click()
        page.get_by_text("is leaving the cluster").first.wait_for()
        page.goto("/admin/work/")
        page.get_by_text(leaves["node_id"]).first.wait_for()
    wait_until(
        lambda: world.members_seen(stays).get(leaves["node_id"], ("left",))[0] != "active",
        SECONDS,
        "the others see it go",
    )
    s3 = world.s3(stays)
    assert read(s3, "important/report.txt")


def take_pictures(world, admin):
    """Show every page in light, dark and narrow, with a usual path in place of the test's."""
    wait_until(
        lambda: "copied" in world.api(world.nodes[0], "GET", "/api/overview")["headline"],
        SECONDS,
        "all links are reported as resumed",
    )
    rule = admin.request.get("/admin/replication/bucketreplicationconfig/").text()
    number = rule.partition("/bucketreplicationconfig/")[2].partition("/change/")[0]
    state = admin.context.storage_state()
    for kind, options in KINDS.items():
        context = admin.context.browser.new_context(
            base_url=world.nodes[0]["s3_url"], storage_state=state, **options
        )
        page = context.new_page()
        page.set_default_timeout(SECONDS * 1000)
        for name, path in PICTURES.items():
            answer = page.goto("/admin/" + path.format(rule=number.rpartition("/")[2]))
            if answer.ok:
                page.wait_for_load_state("networkidle")
                page.evaluate(REPLACE_TEXT, [str(world.directory), "/var/lib/rs3gw"])
                page.screenshot(path=f"{SHOTS}/{name}-{kind}.png")
        context.close()
