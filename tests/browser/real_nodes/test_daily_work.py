"""An operator's daily tasks on real nodes: in a German browser, 390 px wide, by keyboard.

The tasks build on each other, and find their way from the overview by the words on the screen.
"""

import re
import shutil
import socketserver
import threading

import pytest

from tests.browser.axe import violations_in_both_schemes
from tests.browser.keyboard import focused, replace_text
from tests.browser.object_reads import read
from tests.browser.one_time_codes import code_of
from tests.browser.page_checks import overflow, shoot
from tests.browser.page_setup import PASSWORD
from tests.helpers.nodes.cluster import LightCluster, wait_until
from tests.helpers.nodes.machines import Machine

pytestmark = pytest.mark.timeout(1200)
SECONDS = 90


class Operator:
    def __init__(self, page, name, password):
        self.page, self._login = page, {"Username": name, "Password": password}

    def log_in(self):
        self.fill(self._login)
        self.press("Log in")

    def open(self, section, *links):
        self.page.goto("/admin/")
        self.press("Sections")
        focused(self.page.locator("#sections").get_by_role("link", name=section)).press("Enter")
        self.page.wait_for_url(lambda url: not url.endswith("/admin/"))
        for name in links:
            self.press(name)

    def press(self, name):
        self.page.wait_for_load_state()
        name = re.compile(rf"^\W*{name}\s*$")
        link, button = (self.page.get_by_role(role, name=name) for role in ("link", "button"))
        focused(link.or_(button).first).press("Enter")

    def field(self, label):
        return self.page.locator("#content").get_by_label(re.compile(rf"^\s*{label}:?\s*$")).first

    def fill(self, values):
        for label, text in values.items():
            field = focused(self.field(label))
            if field.evaluate("field => field.tagName") == "SELECT":
                field.press_sequentially(text)
            else:
                replace_text(field, text)

    def sees(self, text, picture=""):
        self.page.locator("main").get_by_text(text).locator("visible=true").first.wait_for()
        self.page.wait_for_load_state()
        assert overflow(self.page) <= 0
        if picture:
            self.page.evaluate("scrollTo(0, 0)")
            assert violations_in_both_schemes(self.page) == []
            shoot(self.page, f"task-{picture}")


class MailServer(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                self.server.mails.append(b"".join(iter(self.rfile.readline, b".\r\n")).decode())
            self.wfile.write(b"250 ok\r\n")


@pytest.fixture(scope="module")
def smtp():
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), MailServer) as server:
        server.mails = []
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def world():
    with LightCluster(topology="us-east-1:2,eu-west-1:1") as cluster:
        cluster.s3(cluster.nodes[0]).create_bucket(Bucket="photos")
        yield cluster


@pytest.fixture
def visit(chromium, world):
    contexts, errors = [], []

    def log_in(node, name="admin", password=None):
        context = chromium.new_context(
            base_url=node["s3_url"],
            locale="de-DE",
            timezone_id="Europe/Berlin",
            viewport={"width": 390, "height": 844},
            reduced_motion="reduce",
            bypass_csp=True,
        )
        contexts.append(context)
        context.set_default_timeout(SECONDS * 1000)
        person = Operator(context.new_page(), name, password or world.report["admin_password"])
        person.page.on("pageerror", lambda error: errors.append(str(error)))
        person.page.goto("/admin/")
        person.log_in()
        person.page.wait_for_url(lambda url: "/login/" not in url)
        return person

    yield log_in
    for context in contexts:
        context.close()
    assert errors == []


@pytest.fixture
def me(visit, world):
    return visit(world.nodes[0])


def test_rule_form_input_survives_session_expiry(me, world):
    me.open("Replication", "Rules", "(Add|New) .*rule")
    assert me.field("Bucket").input_value() == ""
    for group in ("Names", "Which objects", "How fast"):
        focused(me.page.locator("summary", has_text=group)).press("Enter")
    me.fill(
        {"Name": "to-eu", "Bucket": "photos", "Destination region": "eu", "RPO target": "1,5 h"}
    )
    focused(me.page.locator(".lines input").first).press_sequentially("eu/")
    me.sees("starts with “eu/”")
    me.page.context.clear_cookies(name=re.compile("session"))
    me.press("Save")
    me.sees("What you typed is kept", "session-ended")
    me.log_in()
    me.sees("Here is what you typed", "rule")
    me.press("Save")
    me.sees("Created the rule")
    rule = world.api(world.nodes[0], "GET", "/api/rules/to-eu/")
    assert (rule["filter"], rule["rpo_seconds"]) == ({"prefix": "eu/"}, 5400)


def test_rule_change_appears_in_audit_log_and_can_be_reverted(me, world):
    world.api(world.nodes[0], "PATCH", "/api/rules/to-eu/", {"bandwidth_bytes_per_second": 2**20})
    me.open("Access", "Audit log")
    me.sees("Created rule “to-eu”", "audit")
    focused(me.page.get_by_role("row", name="Changed rule “to-eu”").get_by_role("link")).press(
        "Enter"
    )
    me.sees("1 MiB/s", "audit-entry")
    me.open("Replication", "Rules", "to-eu", "History", "Go back to this")
    me.page.locator(".messagelist .success").wait_for()
    assert not world.api(world.nodes[0], "GET", "/api/rules/to-eu/")["bandwidth_bytes_per_second"]


def test_bandwidth_is_limited_during_office_hours(me, world):
    me.open("Replication", "Bandwidth", "(Add|New) .*limit")
    me.fill({"Limits at certain hours": "Sat 1.500 MB/s"})
    me.sees("Write 1500 or 1.5")
    me.fill({"Limits at certain hours": "Sat 1,5 MB/s"})
    me.press("Mon 08:00")
    for key in ["ArrowRight"] * 4 + ["ArrowDown"] * 9 + ["Enter"]:
        me.page.keyboard.press(key)
    me.page.get_by_role("button", name="Fri 17:00 10 MiB/s", pressed=True).wait_for()
    me.sees("Time zone", "week")
    me.press("Save")
    me.sees("Mon-Fri 08:00-18:00, 10 MiB/s (Europe/Berlin)", "limits")


def test_mail_is_set_up_and_tested(me, smtp):
    me.open("Alerts", "Add mail")
    me.fill({"Name": "team", "Addresses": "ops@example.com"})
    me.press("Save")
    me.fill({"Server": "127.0.0.1", "Encryption": "None", "Port": "9"})
    me.fill({"Sender address": "s3@example.com", "Send a test to": "ops@example.com"})
    me.press("Save")
    me.sees("did not accept the mail", "mail")
    me.fill({"Port": str(smtp.server_address[1])})
    me.press("Save")
    me.sees("It accepted the test")
    focused(me.page.locator("summary", has_text="All alert rules")).press("Enter")
    me.press("Changes arrive late")
    me.fill({"Fires above": "5 s", "Ends at": "0", "Fires after": "0"})
    me.sees("fires above", "alert-rule")
    me.press("Save")
    me.sees("on every node")


def test_paused_replication_resumes_automatically(me, visit, world, smtp):
    first, second, west = world.nodes
    me.press("Pause all replication")
    me.fill({"Until": "03/04/2027 06:00", "Reason": "New router"})
    me.press("Pause")
    me.sees("could be the month", "pause")
    me.fill({"Until": "tomorrow 06:00"})
    me.press("Pause")
    other = visit(second)
    other.sees("“New router”")
    for key in ("eu/1", "tmp/1"):
        world.s3(second).put_object(Bucket="photos", Key=key, Body=b"waits")
    other.sees("is paused: 1 change waiting", "paused")
    late = wait_until(lambda: [m for m in smtp.mails if "has waited" in m], SECONDS, "a mail comes")
    assert f"{first['s3_url']}/admin/alerts/" in late[0]
    assert read(world.s3(west), "eu/1") is None
    other.page.goto("/admin/trace/?bucket=photos&key=eu/1")
    other.sees("replication is paused by admin", "trace")
    me.sees("Resume all replication")
    me.press("Change the pause")
    me.fill({"Until": "in 5 s"})
    me.press("Pause")
    wait_until(lambda: read(world.s3(west), "eu/1"), SECONDS, "the pause ends")
    # Each node ends the pause by its own clock.
    path = "/api/regions/eu-west-1/"
    wait_until(lambda: world.api(first, "GET", path)["is_enabled"], SECONDS, "it ends everywhere")


def test_conflict_is_resolved_and_resolution_is_undone(me, world):
    east, _, west = world.nodes
    world.api(
        west, "POST", "/api/rules/", {"name": "home", "bucket": "photos", "region": "us-east-1"}
    )
    for node in (east, west):
        world.api(node, "POST", "/api/replication/pause")
        world.s3(node).put_object(Bucket="photos", Key="eu/both", Body=node["region"].encode())
    for node in (east, west):
        world.api(node, "POST", "/api/replication/resume")
    wait_until(lambda: world.api(east, "GET", "/api/conflicts/")["results"], SECONDS, "a conflict")
    me.open("Replication", "Conflicts.*", "eu.both")
    focused(me.page.get_by_role("radio", name="us-east-1")).press("Space")
    me.press("Keep it everywhere")
    me.press("Undo the decision")
    me.sees("The version of eu-west-1 (decision undone)", "conflict")


def test_secret_key_is_retained_across_form_errors_but_never_shown(me, world):
    me.open("Replication", "Regions", "Connect a region")
    focused(me.page.get_by_role("radio", name="S3 endpoint")).press("Space")
    me.fill({"Name": "Not A Name", "Endpoints": world.nodes[2]["s3_url"], "Access key": "WRONG"})
    me.fill({"Secret key": world.report["secret_key"]})
    me.press("Test the connection")
    me.sees("keep what you entered before")
    me.fill({"Name": "archive"})
    me.press("Test the connection")
    me.sees("does not work", "wrong-key")
    me.fill({"Access key": world.report["access_key"]})
    me.press("Test again")
    me.sees(re.compile("needs works|It works"))
    assert world.report["secret_key"] not in me.page.content()


def test_required_second_factor_applies_on_every_node(me, visit, world):
    first, second, _ = world.nodes
    me.open("Teams", "People", "New person")
    me.fill({"Username": "vera", "Password": PASSWORD, "Repeat the password": PASSWORD})
    focused(me.field("Require a second factor")).press("Space")
    me.sees("Viewer", "person")
    me.press("Save")
    me.sees("Required, not set up")
    wait_until(
        lambda: world.api(second, "GET", "/api/people/")["count"] == 2, SECONDS, "she arrives"
    )
    vera = visit(second, "vera", PASSWORD)
    vera.sees("You need a second factor", "second-factor")
    vera.fill({"Password": PASSWORD})
    vera.press("Confirm")
    secret = vera.page.locator("#authenticator_secret").input_value()
    vera.page.fill("[name=code]", code_of(secret))
    vera.press("Activate")
    wait_until(
        lambda: world.api(first, "GET", "/api/people/vera/")["has_second_factor"],
        SECONDS,
        "it arrives",
    )
    vera = visit(first, "vera", PASSWORD)
    vera.page.fill("[name=code]", code_of(secret))
    vera.press("Log in")
    vera.sees("Ready for production?")
    vera.page.goto("/admin/pause/")
    vera.sees("Your role is viewer", "forbidden")


@pytest.fixture(scope="module")
def newcomer():
    machine = Machine("east-1")
    yield machine
    machine.remove()


def join_through_admin(me, visit, new, flags=""):
    """Let a node with an empty disk join, log in there, and stop it."""
    me.open("Nodes", "Add a node", "Save")
    me.sees("Copy it now", "join")
    _, in_folder, _ = me.page.locator(".secrets code").all_inner_texts()
    new.start(in_folder.replace("rs3gw setup", f"rs3gw setup {flags}"))
    try:
        me.open("Nodes", "Approve")
        new.wait_until_ready()
        visit(new.node).sees("Ready for production?")
    finally:
        new.kill()


def test_node_is_added(me, visit, newcomer):
    join_through_admin(me, visit, newcomer, "--name newcomer --address 10.0.0.5")


def test_node_disk_is_replaced(me, visit, newcomer):
    me.sees("newcomer has not answered")
    me.open("Nodes", "Replace a disk, back up, upgrade")
    me.sees("Give it an empty data directory", "maintenance")
    shutil.rmtree(newcomer.folder / "data")
    join_through_admin(me, visit, newcomer)


def test_permanently_lost_node_is_removed(me):
    me.open("Nodes", "Remove", "Remove newcomer")
    me.sees("Removed newcomer")
    me.page.goto("/admin/")
    me.sees("No further node may fail", "lost")
