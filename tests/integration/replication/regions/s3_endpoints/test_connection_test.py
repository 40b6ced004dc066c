"""The connection test exercises each feature and cleans up."""

import json
from io import StringIO

import pytest
from django.contrib.auth import get_user_model
from django.urls import reverse

from replication.models import RegionTest, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.connections.connecting import overall_verdict, run_region_test
from replication.regions.core.region_checks import Verdict
from tests.helpers.command_lines import CommandFailed, call_rs3gw

PASSWORD = "open sesame 42"


def region():
    return ReplicationRegion.objects.get(name="far")


def verdicts(test):
    return {check["name"]: check["verdict"] for check in test.checks}


@pytest.fixture
def operator(client, node):
    user = get_user_model().objects.create_superuser("olga", password=PASSWORD)
    client.force_login(user)
    return client


def test_connection_test_tries_every_feature_and_cleans_up(far):
    far.send()
    test = run_region_test(region(), author="olga")
    found = verdicts(test)
    assert found.pop("versioning") == "warning"
    assert set(found.values()) == {"ok"}, test.checks
    assert {"endpoint", "clock", "bucket", "write", "read", "tags", "multipart"} <= set(found)
    assert {"encryption", "object_lock", "delete"} <= set(found)
    listed = far.client.list_objects_v2(Bucket=far.bucket.name)
    assert not listed.get("Contents")
    assert RegionTest.objects.get().asked_by == "olga"


def test_region_without_rules_is_tested_in_temporary_bucket(node, server):
    from tests.helpers.fixtures.s3_endpoint import Far

    far = Far(server)
    before = len(far.client.list_buckets()["Buckets"])
    assert overall_verdict(run_region_test(far.save())) is not Verdict.FAILED
    assert len(far.client.list_buckets()["Buckets"]) == before


def test_wrong_credentials_and_dead_endpoints_are_reported(far, server):
    far.save(
        access_key="RSNOBODY", secret_key="0" * 30, endpoints=[server.url, "http://127.0.0.1:9"]
    )
    test = run_region_test(region())
    first, second = test.checks
    assert first["verdict"] == second["verdict"] == "failed"
    assert "access key" in first["found"]
    assert "does not answer" in second["found"]


def test_command_prints_each_check_and_fails_for_broken_region(far):
    far.send()
    out = StringIO()
    call_rs3gw("region_test", "far", "--json", stdout=out)
    assert json.loads(out.getvalue())["verdict"] == "warning"
    far.save(endpoints=["http://127.0.0.1:9"])
    out = StringIO()
    with pytest.raises(CommandFailed):
        call_rs3gw("region_test", "far", stdout=out)
    assert "Nothing is sent through this endpoint." in out.getvalue()


def test_admin_and_the_api_test_a_region_and_show_the_outcome(far, operator):
    far.send()
    page = reverse("admin:replication_replicationregion_change", args=[region().pk])
    assert "Test connection" in operator.get(page).content.decode()
    url = reverse("admin:replication_replicationregion_test", args=[region().pk])
    assert operator.get(url).status_code == 405
    shown = operator.post(url, follow=True).content.decode()
    assert "Multipart uploads" in shown and "UTC" in shown
    listed = operator.get(reverse("admin:replication_replicationregion_changelist"))
    assert "With limits" in listed.content.decode()
    answer = operator.post("/api/regions/far/test/").json()
    assert answer["verdict"] == "warning"
    stored = operator.get("/api/regions/far/").json()
    assert stored["last_test"]["checks"] == answer["checks"]
    assert stored["has_credentials"] and not {"access_key", "secret_key"} & set(stored)


def test_rest_creates_and_updates_s3_region_without_exposing_keys(node, operator, server):
    wish = {
        "name": "archive",
        "kind": "s3",
        "endpoints": [server.url],
        "access_key": "RSKEY",
        "secret_key": "very secret",
    }
    json_type = {"content_type": "application/json"}
    made = operator.post("/api/regions/", wish, **json_type)
    assert made.status_code == 201, made.content
    assert "very secret" not in made.content.decode()
    changed = operator.patch("/api/regions/archive/", {"label": "Cold"}, **json_type)
    assert changed.json()["label"] == "Cold"
    assert changed.json()["has_credentials"]
    alone = operator.patch("/api/regions/archive/", {"access_key": "RSOTHER"}, **json_type)
    assert alone.status_code == 400 and "belong together" in alone.json()["message"]
    bad = operator.post("/api/regions/", {**wish, "name": "b", "endpoints": ["x"]}, **json_type)
    assert bad.status_code == 400 and "not an S3 endpoint" in bad.json()["message"]
    events = operator.get("/api/events/").content.decode()
    assert "very secret" not in events


def test_admin_creates_and_updates_s3_region(operator, server):
    form = {
        "name": "archive",
        "kind": "s3",
        "endpoints": server.url,
        "access_key": "RSKEY",
        "secret_key": "very secret",
        "signing_region": "us-east-1",
        "addressing": "path",
        "creates_buckets": "on",
        "priority": "1",
        "is_enabled": "on",
    }
    added = operator.post(reverse("admin:replication_replicationregion_add"), form)
    assert added.status_code == 302, added.content.decode()
    saved = ReplicationRegion.objects.get(name="archive")
    page = reverse("admin:replication_replicationregion_change", args=[saved.pk])
    assert "very secret" not in operator.get(page).content.decode()
    again = {**form, "access_key": "", "secret_key": "", "label": "Cold"}
    assert operator.post(page, again).status_code == 302
    saved.refresh_from_db()
    assert saved.label == "Cold" and saved.sealed_credentials


def test_connection_test_supports_rs3gw_regions(node):
    near = region_writes.save_region(name="near", endpoints=["127.0.0.1:9"], pairing_key="k" * 40)
    test = run_region_test(near)
    assert overall_verdict(test) is Verdict.FAILED
    assert test.checks[0]["name"] == "endpoint"
