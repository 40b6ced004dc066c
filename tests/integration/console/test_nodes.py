"""The nodes page, node lifecycle steps, the sidebar and the search."""

import json
from datetime import timedelta

import pytest
from django.contrib import admin
from django.contrib.auth import get_user_model
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from cluster import selectors as cluster
from cluster.core.token_states import TokenState
from cluster.models import JoinToken, LeaveRun, Node, PeerView, RemovedNode
from cluster.services import disk_space, reachability
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.writes import bucket_writes
from replication.models import DeleteHold, HealingJob, Lane
from replication.regions.rules import rule_writes
from rs3gw.alerts.models import AlertStanding
from rs3gw.common import clock
from rs3gw.console import navigation
from rs3gw.console.templatetags.lists import HINTS
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role

GIB = 2**30


@pytest.fixture
def members(node, settings):
    """Three nodes; node-3 has failed half an hour ago."""
    settings.RS3GW_CLUSTER_ENABLED = True
    now = clock.utcnow()
    for name, liveness in (("node-1", "alive"), ("node-2", "alive"), ("node-3", "failed")):
        Node.objects.create(
            node_id=name,
            region="us-east-1",
            address="127.0.0.1:9",
            admin_url=f"https://{name}.example/admin/",
            state="active",
            liveness=liveness,
            is_self=name == node.node_id,
            is_member=True,
            actor=256 * int(name[-1]),
            last_seen=now - timedelta(minutes=30 if liveness == "failed" else 0),
            state_changed_at=now - timedelta(minutes=30),
        )
    PeerView.objects.create(
        observer="node-1", node_id="node-2", liveness="alive", reaches=True, since=now, told_at=now
    )
    cluster.invalidate_cache()
    yield


def test_page_and_status_say_what_the_region_and_its_buckets_can_lose(bucket, members, console):
    def set_mode(**fields):
        text = make_consistency(**fields).to_text()
        bucket_writes.put_bucket_setting(bucket=bucket, name="consistency", value=text)
        return console.get("/api/cluster/status").json()["durability"]

    found = set_mode(write="quorum")
    assert (found["mode"], found["members"], found["members_down"]) == ("async", 3, 1)
    assert (found["nodes_without_data_loss"], found["nodes_without_refusing_writes"]) == (0, 2)
    [own] = found["other_modes"]
    assert (own["buckets"], own["nodes_without_data_loss"]) == ([bucket.name], 1)
    page = console.get(reverse("admin:nodes")).text
    for text in (
        "In async mode, writes go on after the loss of one more node",
        f"In {bucket.name} (quorum mode), writes stop if one more node is down",
        "No answer from node-3",
        "Use quorum",
    ):
        assert text in page
    assert set_mode(write="sync", degrade_after_seconds=60)["other_modes"] == []


def test_nodes_page_shows_free_space_data_share_and_failure_impact(members, console):
    disk_space.SECTION.receive("node-2", [5 * GIB, 100 * GIB])
    disk_space.SECTION.receive("node-2", [-1, "much"])
    cluster.invalidate_cache()
    page = console.get(reverse("admin:nodes")).content.decode()
    assert "5.0 GiB free" in page
    assert "no node to spare" in page
    assert "No majority" in page
    assert "by node-1" in page
    assert "Its copies are being rebuilt on the other nodes" in page
    assert 'href="/admin/node/node-2/nodes/node-2/leave/"' in page
    assert "node-2.example/admin" not in page
    told = {n["node_id"]: n for n in console.get("/api/cluster/nodes").json()["nodes"]}
    assert told["node-2"]["disk_free_bytes"] == 5 * GIB
    assert told["node-3"]["disk_free_bytes"] is None


def test_disk_space_is_not_reported_with_s3_body_store(members, console, settings):
    disk_space.SECTION.receive("node-2", [5 * GIB, 100 * GIB])
    cluster.invalidate_cache()
    settings.RS3GW_BODY_STORE = "s3"
    assert disk_space.SECTION.produce() is None
    disk_space.SECTION.receive("node-2", None)
    cluster.invalidate_cache()
    told = {n["node_id"]: n for n in console.get("/api/cluster/nodes").json()["nodes"]}
    assert [told[name]["disk_free_bytes"] for name in ("node-1", "node-2")] == [None, None]
    assert console.get(reverse("admin:nodes")).status_code == 200


@pytest.mark.usefixtures("lasting_caches")
def test_query_count_does_not_grow_with_nodes(members, console):
    url = reverse("admin:nodes")
    console.get(url)
    counts = []
    for names in ((), [f"more-{n}" for n in range(20)]):
        now = clock.utcnow()
        Node.objects.bulk_create(
            Node(node_id=name, state="active", is_member=True, last_seen=now, state_changed_at=now)
            for name in names
        )
        cluster.invalidate_cache()
        with CaptureQueriesContext(connection) as queries:
            assert console.get(url).status_code == 200
        counts.append(len(queries))
    assert counts[0] == counts[1]


def test_node_leave_is_previewed_started_and_cancelled(members, console, bucket):
    url = reverse("admin:node-step", args=["node-1", "leave"])
    page = console.get(url).content.decode()
    assert "Let node-1 leave the cluster?" in page
    assert "A majority is then 2 of 2" in page
    assert "quorum writes are refused" in page
    effects = console.get("/api/cluster/nodes/node-1/effects", {"step": "leave"}).json()
    assert effects["effects"][0]["text"] in page
    assert not LeaveRun.objects.exists()
    console.post(url)
    assert LeaveRun.objects.get().requested_by == "olga"
    Node.objects.filter(node_id="node-1").update(state="leaving")
    cluster.invalidate_cache()
    assert "Resume" in console.get(reverse("admin:nodes")).content.decode()
    console.post(reverse("admin:node-step", args=["node-1", "resume"]))
    assert LeaveRun.objects.get().is_cancelled


def test_failed_node_can_be_removed_but_live_node_cannot(members, console, put_object, bucket):
    Lane.objects.create(
        destination_kind="member", destination="node-2", peak_bytes_per_second=1000.0
    )
    put_object(bucket, "large", b"x" * 5000)
    url = reverse("admin:node-step", args=["node-3", "remove"])
    assert "Remove node-3 from the cluster?" in console.get(url).content.decode()
    console.post(url)
    assert RemovedNode.objects.get().removed_by.startswith("olga")
    console.post(reverse("admin:node-step", args=["node-2", "remove"]))
    assert "only a failed node" in console.get(reverse("admin:nodes")).content.decode()
    refused = console.get("/api/cluster/nodes/node-2/effects", {"step": "remove"})
    assert refused.status_code == 400
    assert console.get(reverse("admin:node-step", args=["node-2", "melt"])).status_code == 404


def test_node_rebuild_action_starts_healing_job(members, console):
    url = reverse("admin:node-step", args=["node-1", "rebuild"])
    assert "are on its disk" in console.get(url).content.decode()
    console.post(url)
    assert HealingJob.objects.get().changed_by == "olga"


def test_node_actions_require_manage_permission(members, client):
    viewer = get_user_model().objects.create_user("vera", password="x", is_staff=True)
    people.set_role(viewer, Role.VIEWER)
    client.force_login(viewer)
    assert "Drain" not in client.get(reverse("admin:nodes")).content.decode()
    assert client.get(reverse("admin:node-step", args=["node-1", "leave"])).status_code == 403
    assert client.post(reverse("admin:newcomer", args=["approve"])).status_code == 403


def test_pending_node_is_admitted_from_the_page(members, console):
    now = clock.utcnow()
    JoinToken.objects.create(
        token_id="a1b2c3d4e5f6",
        state=TokenState.WAITING,
        node_id="node-4",
        address="127.0.0.4:9",
        fingerprint="1234-5678-9abc",
        created_at=now,
        changed_at=now,
        expires_at=now + timedelta(hours=1),
    )
    page = console.get(reverse("admin:nodes"))
    assert "1234-5678-9abc" in page.content.decode()
    nodes = next(i for i in page.context["menu"].entries if i.label == "Nodes")
    assert nodes.waiting == "1"
    console.post(reverse("admin:newcomer", args=["approve"]), {"token": "a1b2c3d4e5f6"})
    assert JoinToken.objects.get().state == TokenState.APPROVED


def test_every_admin_list_belongs_to_one_section(node):
    for model in admin.site._registry:
        path = reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")
        items = navigation.staff_menu(path, {}, lambda right: True).entries
        assert sum(item.is_current for item in items) == 1, path


def test_menu_has_at_most_ten_entries_and_opens_only_permitted_pages():
    def entries(has_perm):
        return {one.label: one.url for one in navigation.staff_menu("", {}, has_perm).entries}

    of_admin, of_viewer = entries(lambda _: True), entries(lambda _: False)
    assert len(of_admin) <= 10
    assert {"/admin/teams/", "/admin/backups/", "/admin/disks/"} < set(of_admin.values())
    assert of_viewer["Replication"] == "/admin/replication/bucketreplicationconfig/"
    assert "/admin/teams/" not in of_viewer.values()


def test_menu_and_tabs_show_counts_of_pending_decisions(console):
    assert "Held deletes" not in console.get("/admin/events/").text
    DeleteHold.objects.create(name="photos", bucket="photos", state="held", held=140)
    AlertStanding.objects.create(rule="disk-full", since=1.0)
    response = console.get("/admin/events/")
    menu = response.context["menu"]
    counts = {one.label: one.waiting for one in (*menu.entries, *menu.tabs) if one.waiting}
    assert counts == {"Alerts": "1", "Replication": "99+", "Held deletes": "99+"}
    assert "Held deletes" in response.text


def test_admin_search_finds_objects_rules_regions_users_and_pages_by_name(
    console, bucket, region, put_object
):
    key = "2026/<b>cat</b>.jpg"
    put_object(bucket, key)
    rule_writes.save_rule(name="photos-out", bucket="photos", region=region)
    url = reverse("admin:search")

    def find(text):
        return json.loads(console.get(url, {"q": text, "live": 1}).content)["fragments"]["found"]

    found = find("photos")
    assert reverse("admin:browse") + "?bucket=photos" in found
    assert "photos-out" in found
    found = find("s3://photos/2026/")
    assert "&lt;b&gt;cat&lt;/b&gt;" in found
    assert reverse("admin:trace") in found
    assert "why it is not here" in find("photos/none")
    assert "Europe" not in find("eu-west")
    assert "eu-west-1" in find("eu-west")
    assert "olga" in find("olg")
    assert "Nothing matches" in find("nothing-like-it")
    assert "Lanes" in console.get(url, {"q": "lanes"}).content.decode()


def test_empty_list_shows_explanation(console):
    labels = {model._meta.label_lower for model in admin.site._registry}
    # The page of bandwidth limits is no plain list, and has its own text.
    assert labels - {"replication.bandwidthlimit"} == set(HINTS)
    url = reverse("admin:replication_comparison_changelist")
    page = console.get(url).content.decode()
    assert HINTS["replication.comparison"] in page
    assert f'<a href="{reverse("admin:diagnosis")}">Diagnosis</a>' in page
    assert "Nothing matches" in console.get(url, {"state__exact": "done"}).content.decode()


@pytest.mark.parametrize("do_others_reach_it", [True, False])
def test_member_that_only_others_reach_is_reported(members, api, do_others_reach_it):
    then = clock.utcnow() - timedelta(minutes=5)
    PeerView.objects.create(observer="node-1", node_id="node-3", since=then, told_at=then)
    reachability.SECTION.receive("node-2", {"node-3": ["alive", do_others_reach_it, 1.5, 0]})
    found = {one["id"] for one in api.get("/api/overview").json()["findings"]}
    assert ("node_unreachable" in found) == do_others_reach_it
