"""Conflicts are listed, compared and resolved in the admin and by REST."""

import json
from dataclasses import replace

import pytest

from replication.regions.conflicts import resolving
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import commit, selectors, versions
from rs3gw.storage.models import ConflictRecord, ConflictState, ObjectVersion

PAGE = "/admin/storage/conflictrecord/"


@pytest.fixture
def conflict(bucket, put_object):
    """A conflict between what was written here and the same a moment later elsewhere."""

    def make(key="k"):
        mine = put_object(bucket, key, b"mine")
        headers = replace(mine.headers, metadata={"colour": "red"}, content_type="image/png")
        theirs = replace(
            mine,
            row_id=None,
            actor=4096,
            seq=ObjectVersion.objects.count(),
            hlc=mine.hlc + (1000 << 16),
            context=VectorClock(),
            headers=headers,
            origin_node="node-2",
        )
        commit.run(lambda: versions.merge_entry(theirs, inline=None))
        return ConflictRecord.objects.get(key=key)

    return make


def send(client, method, path, body):
    return getattr(client, method)(path, json.dumps(body), content_type="application/json")


def test_conflicts_are_listed_and_filtered_by_rest(api, conflict):
    record = conflict()
    conflict("other/k")
    found = api.get("/api/conflicts/?bucket__name=photos&key__startswith=other/").json()["results"]
    assert [row["key"] for row in found] == ["other/k"]
    assert api.get("/api/conflicts/?state=open").json()["results"] == []
    told = api.get(f"/api/conflicts/{record.identity}/").json()
    assert [write["node"] for write in told["writes"]] == ["node-1", "node-2"]
    assert [write["is_shown"] for write in told["writes"]] == [False, True]


def test_conflict_is_resolved_by_rest(api, conflict, bucket):
    path = f"/api/conflicts/{conflict().identity}"
    first = api.get(path).json()["writes"][0]["write"]
    content = api.get(f"{path}/content?write={first}")
    assert b"".join(content.streaming_content) == b"mine"
    assert send(api, "post", f"{path}/keep/", {"write": "1.1"}).status_code == 400
    told = send(api, "post", f"{path}/keep/", {"write": first}).json()
    assert (told["state"], told["settled_by"]) == ("resolved", "olga")
    assert selectors.find_entry(bucket, "k").headers.metadata == {}


def test_conflicts_are_resolved_in_bulk_by_rest(api, conflict, bucket):
    resolving.save_strategy(bucket=bucket, kind="vector_clock_merge")
    for key in "abc":
        conflict(key)
    body = {"bucket": "photos", "rule": "type image/*", "limit": 2}
    dry = send(api, "post", "/api/conflicts/settle/", {**body, "is_dry_run": True}).json()
    assert (dry["count"], dry["done"]) == (3, 0)
    told = send(api, "post", "/api/conflicts/settle/", body).json()
    assert told == {"count": 3, "done": 2, "failed": [], "has_more": True}
    assert send(api, "post", "/api/conflicts/settle/", {"bucket": "none"}).status_code == 404
    refused = send(api, "post", "/api/conflicts/settle/", {"bucket": "photos", "rule": "x()"})
    assert "not a preference" in refused.json()["message"]


def test_strategy_of_a_bucket_is_set_by_rest(api, bucket):
    path = "/api/buckets/photos/conflict-resolution"
    assert api.get(path).json()["strategy"] == "last_write_wins"
    told = send(api, "put", path, {"strategy": "custom", "resolver": "largest"}).json()
    assert (told["resolver"], told["rollout"]) == ("largest", {"done": [], "waiting": ["node-1"]})
    refused = send(api, "put", path, {"strategy": "custom", "resolver": "os.remove"})
    assert refused.status_code == 400
    assert "RS3GW_CONFLICT_RESOLVERS" in refused.json()["message"]


def test_conflict_page_shows_differences_and_resolves(console, conflict, bucket):
    record = conflict()
    assert b"photos" in console.get(PAGE).content
    page = console.get(f"{PAGE}{record.pk}/change/?text=1").content.decode()
    assert "node-1 and node-2 wrote this object 1.0 s apart" in page
    assert "at the same time" not in page
    assert "colour=red" in page and "Both versions contain the same text." in page
    assert page.count("(differs)") == 4
    write = str(record.values.first())
    console.post(f"{PAGE}{record.pk}/keep/", {"write": write, "standing": "True"})
    record.refresh_from_db()
    assert record.state == ConflictState.RESOLVED
    again = {"write": write, "standing": "True"}
    said = console.post(f"{PAGE}{record.pk}/keep/", again, follow=True)
    assert b"in the meantime" in said.content
    assert b"Undo the decision" in said.content
    said = console.post(f"{PAGE}{record.pk}/undo/", follow=True)
    assert b"Undo the decision" not in said.content
    assert "Decision undone" in said.text and "Resolved by a person" not in said.text
    assert "(decision undone)" in console.get(f"{PAGE}{record.pk}/served/").text
    assert selectors.find_entry(bucket, "k").headers.metadata == {"colour": "red"}


def test_kept_write_is_marked_until_the_key_changes(console, api, conflict, bucket, put_object):
    record = conflict()

    def marks():
        told = api.get(f"/api/conflicts/{record.identity}/").json()
        return [write["write"] == told.get("kept_write") for write in told["writes"]]

    assert marks() == [False, False]
    earlier = {"write": str(record.values.first()), "standing": "True"}
    page = console.post(f"{PAGE}{record.pk}/keep/", earlier, follow=True).text
    kept, rejected = page.split('<section class="card side')[1:]
    assert "Kept: readers see this" in kept and "Readers saw this before" in rejected
    assert " checked" not in rejected
    assert marks() == [True, False]
    assert "the version of node-1" in console.get(PAGE).text
    console.post(f"{PAGE}{record.pk}/undo/")
    assert marks() == [False, True]
    put_object(bucket, "k", b"newer")
    assert marks() == [False, False]
    listed = console.get(PAGE).text
    assert "a later change" in listed and "the latest write" not in listed


def test_keep_both_resolution_can_be_applied_to_conflicts_under_prefix(console, conflict, bucket):
    records = [conflict(key) for key in ("a/1", "a/2", "b/3")]
    path = f"{PAGE}{records[0].pk}/"
    page = console.get(f"{path}change/").content.decode()
    assert "1 more below a/" in page and "2 more in the whole bucket" in page
    broken = {"write": "both", "standing": "True", "others_to": "a\0"}
    assert b"Choose one of the" in console.post(f"{path}keep/", broken, follow=True).content
    form = {"write": "both", "standing": "True", "others_to": "a/1.other"}
    said = console.post(f"{path}keep/", {**form, "similar": "1", "scope": "a/"}, follow=True)
    assert b"1 more decided by the rule" in said.content
    assert selectors.find_entry(bucket, "a/1").headers.metadata == {"colour": "red"}
    for key in ("a/1.other", "a/2.conflict-other"):
        assert selectors.find_entry(bucket, key).headers.metadata == {}
    assert ConflictRecord.objects.get(is_standing=True).key == "b/3"


def test_rest_diffs_conflicting_versions_and_undoes_resolution(api, conflict, bucket):
    path = f"/api/conflicts/{conflict().identity}"
    writes = [write["write"] for write in api.get(path).json()["writes"]]
    told = api.get(f"{path}/difference?write={writes[0]}&other={writes[1]}").json()
    assert told == {"lines": [], "problem": "Both versions contain the same text.", "is_cut": False}
    assert send(api, "post", f"{path}/undo/", {}).status_code == 409
    send(api, "post", f"{path}/keep/", {"write": writes[0]})
    assert send(api, "post", f"{path}/undo/", {}).status_code == 200
    assert selectors.find_entry(bucket, "k").headers.metadata == {"colour": "red"}


def test_list_action_resolves_selected_conflicts(console, conflict):
    record = conflict()
    chosen = {"action": "keep_shown", "_selected_action": [record.pk]}
    assert b"1 settled" in console.post(PAGE, chosen, follow=True).content


def test_bucket_page_has_conflict_strategy(console, bucket):
    page = console.get(f"/admin/buckets/settings/?bucket={bucket.name}&rollout=1")
    assert b"in effect on 1 of 1 nodes" in page.content
    path = f"/admin/buckets/setting/?bucket={bucket.name}&name=conflict_resolution"
    wrong = {"strategy": "custom", "resolver": "import os"}
    assert b"not a preference" in console.post(path, wrong).content
    right = {"strategy": "first_write_wins"}
    assert console.post(path, right).status_code == 302
    bucket.refresh_from_db()
    assert str(resolving.get_strategy(bucket).kind) == "first_write_wins"


def test_viewer_cannot_resolve_conflicts(client, conflict, django_user_model):
    from django.contrib.auth.models import Permission

    viewer = django_user_model.objects.create_user("viewer", password="v", is_staff=True)
    viewer.user_permissions.add(Permission.objects.get(codename="view_conflictrecord"))
    client.force_login(viewer)
    record = conflict()
    page = client.get(f"{PAGE}{record.pk}/change/").content
    assert b"colour=red" in page and b"Keep it everywhere" not in page
    assert client.post(f"{PAGE}{record.pk}/keep/", {"write": "1.1"}).status_code == 403
