"""Admins grant and revoke destinations in the admin, by REST and in the configuration file."""

import pytest
from django.test import Client
from django.urls import reverse

from replication.log.writes import bucket_writes
from replication.models import BucketReplicationConfig
from replication.regions.agreed import grant_rows
from replication.regions.connections import region_writes
from replication.regions.grants import services
from replication.regions.rules import rule_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.config import services as config
from rs3gw.people import services as people
from rs3gw.s3.accounts import users

JSON = "application/json"
PATH = "/api/grants/cloud/alice/"


@pytest.fixture(autouse=True)
def cloud(region):
    users.create_user(user_id="alice")
    options = region_writes.S3Options(access_key="key", secret_key="secret")
    return region_writes.save_s3_region(
        name="cloud", endpoints=["http://127.0.0.1:9"], options=options
    )


def test_only_admins_can_create_and_revoke_grants_by_rest(api):
    _, token = people.make_token(people.make_person(username="otto", role="operator"))
    operator = Client(headers={"Authorization": f"Token {token}"})
    assert operator.put(PATH, {}, JSON).status_code == 403
    assert api.put(PATH, {"buckets": "b-*,a"}, JSON).json()["buckets"] == ["a", "b-*"]
    assert api.put(PATH, {}, JSON).json()["buckets"] == ["a", "b-*"]
    assert any("cloud/alice" in str(entry.changes) for entry in AuditEntry.objects.all())
    assert len(operator.get("/api/grants/?account=alice").json()["results"]) == 1
    assert operator.delete(PATH).status_code == 403
    assert api.post(f"{PATH}revoke/", {}, JSON).json() == {"turned_off": []}
    assert api.delete(PATH).status_code == 404


@pytest.mark.parametrize(
    ("name", "buckets", "reason"),
    [
        ("cloud/nobody", [], "no team"),
        ("cloud/root", [], "needs no grant"),
        ("nowhere/alice", [], "no region"),
        ("cloud/alice", ["Upper/case"], "not a bucket name"),
        ("eu-west-1/alice", ["payroll"], "decides itself"),
    ],
)
def test_invalid_grant_is_refused_with_its_reason(api, name, buckets, reason):
    answer = api.put(f"/api/grants/{name}/", {"buckets": buckets}, JSON)
    assert (answer.status_code, reason in answer.text) == (400, True)


def test_config_file_sets_grants_and_missing_section_revokes_none():
    def apply(document):
        config.apply(config.plan(document, is_pruning=True), secret_of=str, author="olga")

    wanted = {"cloud/alice": {"buckets": ["a-*"]}, "eu-west-1/alice": {}}
    apply({"grants": wanted})
    exported = config.export()
    assert exported.pop("grants") == wanted
    apply(exported)
    assert grant_rows.grants().count() == 2
    apply({"grants": {}})
    assert not grant_rows.grants()


def test_admin_creates_shows_and_revokes_grants(console, cloud):
    values = {"account": "alice", "region": "cloud", "buckets": "acme-*"}
    assert (
        console.post(reverse("admin:replication_replicationgrant_add"), values).status_code == 302
    )
    for page in (
        reverse("admin:access-user", query={"user": "alice"}),
        reverse("admin:replication_replicationregion_change", args=[cloud.pk]),
    ):
        assert "acme-*, and new ones" in console.get(page).text

    bucket_writes.create_bucket(name="app", owner="alice")
    rule_writes.save_rule(name="app:copy", bucket="app", region=cloud)
    grant = services.get(account="alice", region="cloud")
    revoke = reverse("admin:replication_replicationgrant_delete", args=[grant.pk])
    assert "app:copy" in console.get(revoke).text
    console.post(revoke, {"post": "yes"})
    assert not grant_rows.grants() and not BucketReplicationConfig.objects.get().is_enabled
