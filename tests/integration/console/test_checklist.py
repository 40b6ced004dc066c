"""The checklist "Ready for production?": its facts, and dismissing items."""

from datetime import timedelta

import pytest
from allauth.mfa.models import Authenticator
from django.contrib.auth.models import Group, User
from django.db import connection
from django.test.utils import CaptureQueriesContext

from cluster import conf
from cluster import selectors as cluster
from cluster.models import Node
from replication.regions.connections.region_writes import S3Options, save_s3_region
from replication.regions.failover import drills, report_exchange
from replication.regions.sync_status import remote_copies
from replication.regions.sync_status.remote_copies import RemoteCopies
from rs3gw.audit.models import AuditEntry
from rs3gw.command_line import printing
from rs3gw.common import clock
from rs3gw.conditions.core import declared
from rs3gw.console.checklist import checklist_items, readiness

IDS = [
    "tls",
    "cluster_tls",
    "durability",
    "second_site",
    "backup",
    "alerts",
    "second_factor",
    "drill",
]


def item(console, item_id):
    return {one["id"]: one for one in console.get("/api/checklist").json()["items"]}[item_id]


def set_member(number, **fields):
    """Add or change a member; it has this node's present settings."""
    now = clock.utcnow()
    usual = {
        "region": "us-east-1",
        "address": f"127.0.0.{number}:9",
        "state": "active",
        "is_self": number == 1,
        "is_member": True,
        "metadata": conf.configured_labels(),
        "last_seen": now,
        "state_changed_at": now,
    }
    Node.objects.update_or_create(node_id=f"node-{number}", defaults=usual | fields)
    cluster.invalidate_cache()


@pytest.fixture
def members(node, settings):
    settings.RS3GW_CLUSTER_ENABLED = True
    for number in (1, 2, 3):
        set_member(number)


def test_new_region_has_everything_to_do_and_says_how(console, members):
    found = console.get("/api/checklist").json()
    assert [one["id"] for one in found["items"] if not one["is_done"]] == IDS
    page, lines = console.get("/admin/").text, list(printing.checklist(found))
    assert max(map(len, lines)) <= 100
    for one in found["items"]:
        assert f"<code>{one['command']}</code>" in page
        assert one["command"] in "\n".join(map(str.strip, lines))
    for one in checklist_items.current(remote_copies.summary()).items:
        assert one.button is None or one.button.label in page


def test_tls_at_a_proxy_counts_once_every_node_is_behind_it(console, members, settings):
    settings.RS3GW_PUBLIC_URL = "https://s3.example.com"
    set_member(2, s3_url="https://127.0.0.2:9")
    assert "reach node-3 by" in item(console, "tls")["advice"]
    set_member(3, s3_url=settings.RS3GW_PUBLIC_URL)
    assert item(console, "tls")["is_done"]


@pytest.mark.parametrize(("factor", "is_done"), [(1, False), (3, True)])
def test_durability_needs_two_confirmed_copies_at_every_node(
    console, members, settings, factor, is_done
):
    settings.RS3GW_REPLICATION_MODE, settings.RS3GW_REPLICATION_FACTOR = "quorum", factor
    set_member(1)
    set_member(2)
    assert "async on node-3" in item(console, "durability")["advice"]
    set_member(3)
    assert item(console, "durability")["is_done"] == is_done


@pytest.mark.parametrize("gap", ["missing", "partial", "lacking", "under_way"])
def test_second_site_needs_a_confirmed_copy_of_every_bucket(node, gap):
    assert "all of logs" in readiness.second_site(RemoteCopies(total=2, **{gap: ["logs"]})).advice
    assert readiness.second_site(RemoteCopies(total=2, not_needed=["logs"])) is None
    assert readiness.second_site(RemoteCopies(total=1, not_needed=["logs"])) is not None


def test_second_factor_concerns_the_admins_who_can_use_a_password(console, operator):
    Authenticator.objects.create(user=operator, type=Authenticator.Type.TOTP, data={})
    User.objects.create_superuser("signs-on")
    other = User.objects.create_superuser("otto", password="a long password")
    assert item(console, "second_factor")["advice"].startswith("1 admin logs in")
    User.objects.filter(pk=other.pk).update(is_active=False)
    assert item(console, "second_factor")["is_done"]


def test_last_finished_drill_decides(console, region, monkeypatch):
    monkeypatch.setattr(report_exchange, "partners", lambda: [region.name])
    fields = {"other_region": region.name, "node": "node-1", "author": "olga"}
    for days, state, is_done in ((3, "passed", True), (2, "stopped", True), (1, "failed", False)):
        at = clock.utcnow() - timedelta(days=days)
        drills.save(drills.Drill(name=state, state=state, started_at=at, **fields))
        assert item(console, "drill")["is_done"] == is_done


def test_dismissing_is_audited_and_changes_neither_facts_nor_level(console):
    level = console.get("/api/overview").json()["level"]
    for item_id in IDS:
        found = console.post(f"/api/checklist/{item_id}/dismiss").json()
    assert found["is_ready"]
    assert (found["items"][0]["is_done"], found["items"][0]["dismissed_by"]) == (False, "olga")
    assert console.get("/api/overview").json()["level"] == level
    assert AuditEntry.objects.filter(who="olga", action__contains="/tls/dismiss").exists()
    assert not console.post("/api/checklist/tls/restore").json()["is_ready"]
    assert "cluster_tls" in console.post("/api/checklist/ssl/dismiss").json()["message"]


def test_operator_sees_the_checklist_and_cannot_dismiss(client, node):
    user = User.objects.create_user("otto", is_staff=True)
    user.groups.add(Group.objects.get(name="operator"))
    client.force_login(user)
    page = client.get("/admin/").text
    assert "Ready for production?" in page
    assert "/checklist/dismiss/" not in page
    assert client.post("/admin/checklist/dismiss/", {"item": "tls"}).status_code == 403


@pytest.mark.usefixtures("lasting_caches")
def test_checklist_takes_few_queries(bucket, region):
    copies = remote_copies.summary()
    with CaptureQueriesContext(connection) as captured:
        checklist_items.current(copies)
    assert len(captured) <= 18


def test_expired_certificate_is_not_tls(console, settings, monkeypatch):
    settings.RS3GW_PUBLIC_URL = "https://s3.example.com"
    for seconds, is_done in ((3600, True), (-1, False)):
        monkeypatch.setattr(
            readiness, "https_certificate_expiry", lambda s=seconds: clock.now() + s
        )
        assert item(console, "tls")["is_done"] == is_done


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_s3_endpoint_needs_tls_too(node, settings, scheme):
    settings.RS3GW_CLUSTER_ENABLED, settings.RS3GW_LOCAL_TARGETS = False, ["loopback"]
    keys = S3Options(access_key="a", secret_key="s")
    save_s3_region(name="far", endpoints=[f"{scheme}://127.0.0.1:9"], options=keys)
    assert (readiness.cluster_tls() is None) == (scheme == "https")


@pytest.mark.parametrize(("about", "is_done"), [("eu-west-1", False), ("node-2", True)])
def test_second_site_is_open_while_a_region_refuses_changes(members, about, is_done):
    findings = [declared.PARKED.finding(about=about, value=3)]
    items = checklist_items.current(RemoteCopies(total=1), findings).items
    assert next(one.is_done for one in items if one.id == "second_site") == is_done
