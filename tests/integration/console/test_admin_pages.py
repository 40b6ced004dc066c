"""Admin pages when empty and when full, with and without permission."""

import re
from urllib.parse import quote

import pytest
from django.contrib import admin
from django.contrib.auth import get_user_model
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from replication.models import Lane
from replication.regions.connections import region_writes
from replication.regions.rules import rule_writes
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role

OURS = {"storage", "cluster", "replication", "s3"}
LISTS = sorted(
    f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist"
    for model in admin.site._registry
)
ADD_FORMS = [
    "admin:storage_bucket_add",
    "admin:replication_replicationregion_add",
    "admin:replication_bucketreplicationconfig_add",
    "admin:s3_accesskey_add",
    "admin:s3_s3group_add",
    "admin:s3_s3policy_add",
    "admin:s3_s3user_add",
    "admin:auth_user_add",
]
RECORDS = [
    "replication_replicationeventrecord",
    "replication_delivery",
    "replication_registerrevision",
    "replication_lane",
    "storage_objectversion",
]


def queries_of(client, url):
    with CaptureQueriesContext(
        connection,
    ) as captured:
        answer = client.get(url)
    assert answer.status_code == 200
    return len(captured)


def test_every_operator_facing_model_has_an_admin_page():
    names = {model._meta.label for model in admin.site._registry}

    assert names >= {
        "replication.ReplicationRegion",
        "cluster.Node",
        "storage.Bucket",
        "storage.ObjectVersion",
        "replication.BucketReplicationConfig",
        "replication.ReplicationEventRecord",
        "replication.Lane",
        "replication.Delivery",
        "replication.RegisterRevision",
        "s3.AccessKey",
        "s3.S3User",
    }
    assert "authtoken.TokenProxy" not in names


@pytest.mark.parametrize("name", [*LISTS, *ADD_FORMS, "admin:index", "admin:work"])
def test_page_renders_on_an_empty_node(console, name):
    answer = console.get(reverse(name))

    assert answer.status_code == 200
    page = answer.content.decode()
    assert "node-1" in page
    assert "us-east-1" in page
    assert "<style" not in page
    assert " style=" not in page
    assert "<script>" not in page
    assert "onclick" not in page


@pytest.mark.parametrize("name", ["admin:index", "admin:work", *LISTS])
def test_page_requires_login(client, node, name):
    answer = client.get(reverse(name))

    assert answer.status_code == 302
    assert "/admin/login/" in answer["Location"]


def test_csp_of_every_page_forbids_external_and_inline_scripts(console):
    policy = console.get(reverse("admin:index"))["Content-Security-Policy"]

    assert "script-src 'self'" in policy
    assert "unsafe" not in policy


@pytest.mark.parametrize(
    "name",
    [
        "admin:index",
        "admin:work",
        "admin:replication_replicationeventrecord_changelist",
        "admin:replication_delivery_changelist",
        "admin:replication_lane_changelist",
        "admin:replication_registerrevision_changelist",
    ],
)
@pytest.mark.usefixtures("lasting_caches")
def test_number_of_queries_does_not_grow_with_the_rows(console, make_events, park, region, name):
    url = reverse(name)
    park(make_events(1))
    queries_of(console, url)
    few = queries_of(console, url)
    for number in range(5):
        region_writes.save_region(
            name=f"region-{number}", endpoints=["127.0.0.9:9"], pairing_key="k" * 40
        )
    # What a new region has counted is read once, and then cached.
    queries_of(console, url)
    park(make_events(40, start=5000))
    for shard in range(1, 20):
        Lane.objects.create(destination_kind="member", destination=f"node-{shard}", shard=shard)

    many = queries_of(console, url)

    assert many <= few
    assert many <= (131 if name == "admin:index" else 40)


def test_row_count_of_huge_list_is_capped(console, make_events, monkeypatch):
    monkeypatch.setattr("rs3gw.common.web.admin.COUNT_MAX", 20)
    make_events(60)

    page = console.get(reverse("admin:replication_replicationeventrecord_changelist"))

    assert "More than 20 events" in " ".join(page.content.decode().split())


@pytest.mark.parametrize("name", RECORDS)
def test_read_only_models_cannot_be_added_or_deleted_in_admin(console, make_events, park, name):
    park(make_events(1))

    assert console.get(reverse(f"admin:{name}_add")).status_code == 403
    assert console.post(reverse(f"admin:{name}_delete", args=[1])).status_code in {302, 403}


def test_event_page_shows_delivery_state(console, make_events, park, lane):
    event, waiting = make_events(2)
    park([event])
    url = reverse("admin:replication_replicationeventrecord_change", args=[event.pk])
    page = console.get(url).content.decode()

    assert "AccessDenied" in page
    assert "Parked" in page
    url = reverse("admin:replication_replicationeventrecord_change", args=[waiting.pk])
    assert "Waiting" in console.get(url).content.decode()


def test_untrusted_text_is_escaped(console, make_events, park):
    evil = "<img src=x onerror=alert(1)>"
    events = make_events(1, key=evil)
    park(events, reason=evil)
    for name in (
        "admin:index",
        "admin:replication_delivery_changelist",
        "admin:replication_replicationeventrecord_changelist",
    ):
        page = console.get(reverse(name)).content.decode()

        assert evil not in page
        assert "&lt;img" in page
    fragment = console.get(reverse("admin:index") + "?live").json()["fragments"]["needs"]
    assert evil not in fragment


def test_lists_can_be_searched_and_filtered(console, make_events, park, lane, bucket):
    event = make_events(1)[0]
    park([event])
    looks = [
        ("admin:replication_replicationeventrecord_changelist", f"q={event.key}", "1 event"),
        ("admin:replication_delivery_changelist", "state__exact=parked", "1 delivery"),
        ("admin:replication_delivery_changelist", "state__exact=done", "Nothing matches"),
        ("admin:replication_lane_changelist", "q=node-2", "1 lane"),
        ("admin:storage_bucket_changelist", "q=phot", "1 bucket"),
        ("admin:storage_bucket_changelist", "state=deleted", "Nothing matches"),
        ("admin:storage_objectversion_changelist", "q=a/", "Nothing matches"),
    ]
    for name, query, expected in looks:
        page = " ".join(console.get(f"{reverse(name)}?{query}").content.decode().split())
        assert expected in page, (name, query)


def test_viewer_has_read_only_access(client, node, lane, make_events, park):
    viewer = get_user_model().objects.create_user("vera", password="look only 42", is_staff=True)
    client.force_login(viewer)
    delivery = park(make_events(1))[0]

    page = client.get(reverse("admin:index")).content.decode()
    paused = client.post(reverse("admin:link", args=["pause"]), {"link": "member:node-2"})
    skipped = client.post(reverse("admin:parked", args=["skip"]), {"delivery": delivery.pk})

    assert "Pause" not in page
    assert paused.status_code == 403
    assert skipped.status_code == 403
    lane.refresh_from_db()
    assert lane.state == "running"


def test_viewer_can_open_every_menu_item(client, operator, bucket, region, lane):
    """Reads the menu as a browser does, and the first row of each list behind it."""
    rule_writes.save_rule(name="out", bucket="photos", region=region, author="olga")
    client.force_login(people.make_person(username="vera", role=Role.VIEWER))
    menu = client.get("/admin/").text.partition('<nav class="sections"')[2].partition("</nav>")[0]
    offered = re.findall(r'<a [^>]*href="([^"]+)"', menu)
    offered += [tab.url for url in offered for tab in client.get(url).context["menu"].tabs]
    offered = set(offered)
    assert len(offered) > 10
    refused = [url for url in offered if client.get(url).status_code != 200]
    assert refused == []
    for model in admin.site._registry:
        rows = reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")
        first = model._default_manager.first()
        if first is not None and client.get(rows).status_code == 200:
            page = client.get(rows + f"{quote(str(first.pk))}/change/", follow=True)
            assert page.status_code == 200 and "login" not in page.request["PATH_INFO"], model
