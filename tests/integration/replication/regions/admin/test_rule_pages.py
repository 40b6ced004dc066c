"""The rule editor: filters as text, previews, concurrent edits and reverts."""

import json
import shlex
from types import SimpleNamespace

import boto3
import pytest
from django.contrib.auth import get_user_model
from django.contrib.auth.models import Permission
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from replication.core.filters import ReplicationFilter
from replication.log.sending.lanes import ensure_lanes
from replication.models import BucketReplicationConfig
from replication.regions.agreed import definitions
from replication.regions.region_endpoints import SPACE
from replication.regions.rules import rule_revisions, rule_writes
from rs3gw.s3.replication_rules.core.replication_xml import parse_replication
from tests.helpers.answers import peers_answer

NAME = "replication_bucketreplicationconfig"
LINES = {
    "filter-form": "lines",
    "filter-join": "all",
    "filter-subject": ["key", "tag", "key"],
    "filter-is": ["is", "not", "is"],
    "filter-text": ["a/", "tier=bulk", ""],
}


@pytest.fixture
def rule(bucket, region, monkeypatch):
    peers_answer(monkeypatch, SPACE.path, lambda _: None)
    return rule_writes.save_rule(
        name="out",
        bucket="photos",
        region=region,
        filter=ReplicationFilter.prefix("logs/"),
        author="vera",
    )


def form_of(rule, **fields):
    plain = {"bucket": "photos", "region": rule.region_id, "priority": 1, "is_enabled": "on"}
    return {**plain, "copies_existing": "on", **fields}


def url_of(action, *args):
    return reverse(f"admin:{NAME}_{action}", args=args)


@pytest.mark.usefixtures("lasting_caches")
def test_rule_list_shows_status_and_pauses_rules(console, rule, put_object, bucket):
    ensure_lanes()
    put_object(bucket, "logs/a")
    query_counts = []
    for group in ("more", "others"):
        for number in range(6):
            options = {"region": rule.region, "is_paused": number > 3, "priority": 0}
            rule_writes.save_rule(name=f"{group}-{number}", bucket="photos", **options)
        console.get(url_of("changelist"))  # fills the cache of rules
        with CaptureQueriesContext(connection) as queries:
            page = console.get(url_of("changelist")).content.decode()
        query_counts.append(len(queries))
    assert query_counts[1] == query_counts[0]
    assert "The key starts with “logs/”" in page
    assert "Copying, " in page
    told = console.post(url_of("steer", rule.pk, "pause"), follow=True).content.decode()
    assert "Paused out" in told
    assert "Paused, " in told
    console.post(url_of("steer", rule.pk, "resume"))
    assert not BucketReplicationConfig.objects.get(name="out").is_paused


def test_filter_lines_are_parsed_or_refused_with_reason(console, rule):
    url = url_of("change", rule.pk)
    assert console.post(url, form_of(rule, **LINES)).status_code == 302
    rule.refresh_from_db()
    assert rule.filter == {"prefix": "a/", "not": [{"tags": {"tier": "bulk"}}]}
    for fields, reason in (
        ({**LINES, "filter-text": ["a/", "tier", ""]}, "name=value"),
        ({"filter": '{"x": 1}'}, "x is not known"),
        ({"filter": "{"}, "not valid JSON"),
    ):
        answer = console.post(url, form_of(rule, **fields))
        assert reason in answer.content.decode()


def test_rule_is_previewed_while_editing(console, rule, put_object, bucket):
    put_object(bucket, "a/<b>&1")
    put_object(bucket, "b/2")
    asked = form_of(rule, **LINES, **{"try-key": "a/new", "try-tags": "tier=bulk"})
    url = f"{url_of('preview')}?rule={rule.pk}"
    page = console.post(url, asked, headers={"HX-Request": "true"}).content.decode()
    assert "the key starts with “a/” and the tag tier is not “bulk”" in page
    assert "of 2 objects match" in page
    assert "Not copied</strong>: <bdi>it is excluded" in page
    assert "a/&lt;b&gt;&amp;1" in page
    assert "{&quot;prefix&quot;: &quot;a/&quot;" in page
    whole = console.post(url_of("preview"), {"bucket": "photos"}).content.decode()
    assert "Choose a bucket and a destination" in whole
    assert "</html>" in whole
    assert BucketReplicationConfig.objects.get().filter == {"prefix": "logs/"}
    viewer = get_user_model().objects.create_user("vera", password="x", is_staff=True)
    rights = Permission.objects.filter(codename="view_bucketreplicationconfig")
    viewer.user_permissions.set(rights)
    console.force_login(viewer)
    page = console.post(url, asked, headers={"HX-Request": "true"}).content.decode()
    assert "the key starts with “logs/”" in page


def test_concurrent_rule_edit_shows_both_versions_before_saving(console, rule):
    url = url_of("change", rule.pk)
    seen = console.get(url).context["seen"]
    rule_writes.pause_rule(rule, author="vera")
    answer = console.post(url, form_of(rule, rpo_seconds="60 s", seen=seen))
    assert "vera changed this rule" in answer.content.decode()
    labels = {row["label"]: row for row in answer.context["both_sides"]["rows"]}
    assert labels["paused"]["stored"] == "yes"
    assert BucketReplicationConfig.objects.get().is_paused
    again = form_of(rule, rpo_seconds="60 s", seen=answer.context["seen"])
    assert console.post(url, again).status_code == 302
    assert BucketReplicationConfig.objects.get().rpo_seconds == 60


def test_rule_is_reverted_by_rest_and_in_admin(console, rule, region):
    address = "/api/rules/out/"
    mark = console.get(address)["ETag"]
    body = json.dumps({"priority": 7})
    kind = "application/json"
    changed = console.patch(address, body, content_type=kind, headers={"If-Match": mark})
    assert changed.status_code == 200
    late = console.patch(address, body, content_type=kind, headers={"If-Match": mark})
    assert late.status_code == 409
    now, first = console.get(f"{address}revisions/").json()
    assert now["changes"] == [{"name": "priority", "before": 1, "after": 7}]
    assert (now["is_current"], first["is_current"]) == (True, False)
    console.post(f"{address}restore/", {"revision": first["name"]})
    assert BucketReplicationConfig.objects.get().priority == 1
    page = console.get(url_of("history", rule.pk)).content.decode()
    assert "Go back to this" in page
    console.post(url_of("restore", rule.pk), {"revision": now["name"]})
    assert BucketReplicationConfig.objects.get().priority == 7
    assert len(definitions.RULES.history("out")) == 4


def test_reverting_rule_asks_how_to_handle_replicas(console, rule, region, put_object, bucket):
    put_object(bucket, "other/1")
    (first,) = rule_revisions.rule_revisions(rule)
    rule_writes.save_rule(
        name="out", bucket="photos", region=region, filter=ReplicationFilter(), author="vera"
    )
    url = url_of("restore", rule.pk)
    asked = console.post(url, {"revision": first.name})
    assert "What should happen to the copies" in asked.content.decode()
    assert BucketReplicationConfig.objects.get().filter == {}
    console.post(url, {"revision": first.name, "left": "keep"})
    assert BucketReplicationConfig.objects.get().filter == {"prefix": "logs/"}


def test_displayed_api_calls_create_the_same_rule(console, rule):
    """What the AWS command line would send is read back as the rule that it came from."""
    tags = {"it's": "<odd>"}
    asked = {"bucket": "photos", "region": "eu-west-1", "name": "new", "priority": 3}
    asked |= {"filter": {"prefix": "a/", "tags": tags}, "rpo_seconds": 900, "try_key": "a/1"}
    found = console.post("/api/rules/preview/", json.dumps(asked), content_type="application/json")
    calls, tried = found.json()["calls"], found.json()["tried"]
    assert not tried["is_sent"]
    assert json.loads(shlex.split(calls["rest"])[-1])["filter"]["tags"] == tags
    assert json.loads(shlex.split(calls["mirror"])[-1])["region"] == "us-east-1"
    assert calls["s3"]["unsaid"] == ["delete_markers", "version_deletes"]
    words = shlex.split(calls["s3"]["text"])
    sent = []
    client = boto3.client(
        "s3",
        "us-east-1",
        endpoint_url="http://127.0.0.1:9",
        aws_access_key_id="a",
        aws_secret_access_key="b",
    )

    def answer(params, **_):
        sent.append(params["body"])
        return SimpleNamespace(status_code=200), {}

    client.meta.events.register("before-call.s3.PutBucketReplication", answer)
    client.put_bucket_replication(Bucket="photos", ReplicationConfiguration=json.loads(words[-1]))
    _, documents = parse_replication(sent[0], new_id=str)
    made = {document.rule_id: document for document in documents}
    assert set(made) == {"out", "new"}
    assert made["new"].filter.tags == tuple(tags.items())
    assert (made["new"].priority, made["new"].time.minutes) == (3, 15)


def test_transforms_that_are_not_a_list_are_refused(console, rule):
    answer = console.patch("/api/rules/out/", {"transforms": 5}, content_type="application/json")
    assert answer.status_code == 400
    assert "transforms must be a list" in answer.content.decode()
    for url in (url_of("change", rule.pk), f"{url_of('preview')}?rule={rule.pk}"):
        page = console.post(url, form_of(rule, transforms="5"))
        assert "Write a list" in page.content.decode()


def test_conditions_are_shown_again_as_they_were_typed(console, rule):
    typed = {**LINES, "filter-subject": ["colour", "tag", "key"]}
    page = console.post(url_of("change", rule.pk), form_of(rule, **typed)).content.decode()
    assert "There is no condition on &#x27;colour&#x27;." in page
    assert '<option value="tag" data-yes="is" data-no="is not" selected>' in page
    assert '<option value="not" selected>' in page
    assert 'value="tier=bulk"' in page
    as_json = form_of(rule, filter='{"prefix": "b/"}')
    url = f"{url_of('preview')}?rule={rule.pk}"
    lines = console.post(url, as_json, headers={"HX-Request": "true"}).content.decode()
    assert 'name="filter-text" value="b/"' in lines


def test_preview_tells_matching_from_copying_beside_a_higher_rule(
    console, rule, put_object, bucket
):
    put_object(bucket, "logs/1"), put_object(bucket, "logs/2")
    rule_writes.save_rule(
        name="high", bucket="photos", region=rule.region, priority=9, author="vera"
    )
    page = console.post(url_of("preview"), form_of(rule)).content.decode()
    assert "<dt>0</dt><dd>of 2 objects would be copied by this rule" in page
    assert "2 objects match, but the rule high" in page
