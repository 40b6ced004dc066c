"""The pages that trace a key and list failed deliveries: content, permissions, query counts."""

import pytest
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Permission
from django.db import connection
from django.test.utils import CaptureQueriesContext

from replication.models import CopyJob, Delivery, Lane, ReplicationEventRecord
from replication.regions.region_endpoints import TRACE
from replication.regions.rules import rule_writes
from rs3gw.common.logs import request_ids
from rs3gw.common.web.admin import trace_url
from tests.helpers.answers import peers_answer

KEY = 'a/"<b>\u202e'


@pytest.fixture
def traced(bucket, region, put_object, monkeypatch):

    peers_answer(monkeypatch, TRACE.path, lambda *_: {"served": None})
    rule_writes.save_rule(name="out", bucket="photos", region=region, is_enabled=False)
    put_object(bucket, KEY)
    return trace_url("photos", KEY)


def test_trace_page_explains_missing_replica_and_offers_copy(console, traced):
    assert b"Enter a bucket and a key" in console.get("/admin/trace/").content
    page = console.get(traced).content.decode()
    assert "Not in eu-west-1, because the rule excludes it: the rule is off" in page
    assert "&lt;b&gt;" in page and "<b>" not in page
    assert "Open rule" in page and "Copy it there once" in page
    form = {"bucket": "photos", "key": KEY, "copy": "eu-west-1"}
    assert b"is being copied to" in console.post("/admin/trace/act/", form, follow=True).content
    assert CopyJob.objects.get().key == KEY
    form = {"bucket": "photos", "key": KEY, "hurry": "eu-west-1"}
    assert b"Retrying the link" in console.post("/admin/trace/act/", form, follow=True).content


def test_untraceable_key_shows_error(console, bucket):
    for address, said in (
        ("bucket=none&key=a", "does not exist"),
        ("bucket=photos&key=a%00", "The address contains a NUL character"),
        ("bucket=photos&key=", "Give a bucket, and a key"),
        ("bucket=photos&key=never", "No node of this region has this key"),
    ):
        assert said in console.get(f"/admin/trace/?{address}").content.decode()
    assert console.post("/admin/trace/act/", {"retry": "x"}).status_code == 302


def test_viewer_is_offered_no_actions(client, traced, make_events, park):
    viewer = get_user_model().objects.create_user("viewer", password="v", is_staff=True)
    client.force_login(viewer)
    [row] = park(make_events(1))
    assert b"Open rule" in client.get(traced).content
    for address in (traced, "/admin/events/", f"/admin/events/?delivery={row.pk}"):
        page = client.get(address).content
        assert b"Copy it there once" not in page and b'<button class="small"' not in page
    form = {"bucket": "photos", "key": KEY, "copy": "eu-west-1"}
    assert client.post("/admin/trace/act/", form).status_code == 403
    assert client.post("/admin/events/settle/", {"retry": "1"}).status_code == 403
    viewer.user_permissions.add(Permission.objects.get(codename="change_delivery"))
    assert (
        client.post(f"/admin/events/settle/?delivery={row.pk}", {"retry": "1"}).status_code == 302
    )
    row.refresh_from_db()
    assert row.state == "retry"


def test_changes_are_found_by_request_id(console, make_events):
    make_events(2)
    request_id = request_ids.begin().request_id
    row = ReplicationEventRecord.objects.order_by("-pk").first()
    ReplicationEventRecord.objects.filter(pk=row.pk).update(event_id=request_ids.new_event_id())
    request_ids.end()
    found = console.get("/admin/events/", {"log": 1, "key": request_id}).context["lines"]
    assert [line.pk for _, line in found] == [row.pk]
    address = f"/admin/replication/replicationeventrecord/{row.pk}/change/"
    assert request_id in console.get(address).content.decode()
    # A key may look like one.
    ReplicationEventRecord.objects.exclude(pk=row.pk).update(key=request_id)
    assert len(console.get("/admin/events/", {"log": 1, "key": request_id}).context["lines"]) == 2


def queries_of(client, url):
    with CaptureQueriesContext(connection) as captured:
        answer = client.get(url)
    assert answer.status_code == 200
    return len(captured), answer.content.decode()


@pytest.mark.usefixtures("lasting_caches")
def test_query_count_does_not_grow_with_events(console, make_events, park, monkeypatch):
    addresses = (
        "/admin/events/",
        "/admin/events/?log=1&bucket=photos&kind=put_object",
        "/admin/events/?cause=other&kind=member&destination=node-2",
    )
    park(make_events(2))
    Lane.objects.update(cursor=10_000)
    # The list of members is read once, and then cached.
    queries_of(console, addresses[0])
    first = [queries_of(console, address)[0] for address in addresses]
    park(make_events(200, start=5000))
    found = [queries_of(console, address) for address in addresses]
    assert [count for count, _ in found] == first
    groups, log, changes = (page for _, page in found)
    assert "202 changes" in groups and "refused: AccessDenied" in groups
    assert "Older changes" in log and "Needs you" in log
    assert "Give up all 202" in changes and "The newest 50 of 202" in changes
    form = {"cause": "other", "kind": "member", "destination": "node-2", "state": "parked"}
    said = console.post("/admin/events/settle/", {**form, "skip": "all"}, follow=True)
    assert b"Enter why" in said.content
    console.post("/admin/events/settle/", {**form, "skip": "all", "reason": "old"})
    assert Delivery.objects.filter(state="skipped", reason="olga: old").count() == 202
