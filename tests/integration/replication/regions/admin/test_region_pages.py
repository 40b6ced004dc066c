"""Regions as operators connect, pause and remove them."""

import json
import re
from unittest.mock import ANY

import pytest
from django.urls import reverse

from replication.models import BucketReplicationConfig, CopyJob, ReplicationRegion
from replication.regions.agreed import definitions
from replication.regions.connections import connecting, region_writes
from replication.regions.core.region_checks import Check, Verdict
from replication.regions.rules import rule_writes
from replication.regions.s3_endpoints import connection_test
from tests.integration.admin_messages import said_after

SECRET = "never-to-be-shown"
FORM = {
    "kind": "s3",
    "name": "archive",
    "endpoints": "https://127.0.0.7:9",
    "access_key": "AK",
    "secret_key": SECRET,
    "creates_buckets": "on",
}


@pytest.fixture
def found(monkeypatch):
    """The endpoint's stubbed behaviour, and the credentials that were used."""
    asked = []
    outcome = Check(
        name="versioning",
        title="Object versions",
        verdict=Verdict.WARNING,
        found="off",
        meaning="The newest state is there, and none before it.",
    )

    def check(accesses, buckets, *, creates_buckets):
        asked.append((accesses[0].endpoint, accesses[0].secret_key, buckets[0]))
        return [outcome]

    monkeypatch.setattr(connection_test, "check_region", check)
    return asked


def test_region_is_saved_after_connection_test_is_shown(console, found):
    url = reverse("admin:connect")
    assert console.get(url).status_code == 200
    answer = console.post(url, FORM)
    page = answer.content.decode()
    assert "none before it" in page
    assert SECRET not in page
    assert found[0][:2] == ("https://127.0.0.7:9", SECRET)
    assert not ReplicationRegion.objects.exists()

    tried = answer.context["tried"]
    changed = {**FORM, "secret_key": "", "bucket": "canaries", "tried": tried, "save": "yes"}
    again = console.post(url, changed)
    assert "they were tested again" in again.content.decode()
    assert found[1][1:] == (SECRET, "canaries")
    saved = console.post(url, {**changed, "tried": again.context["tried"]}, follow=True)
    assert "Connected archive" in saved.content.decode()
    assert ReplicationRegion.objects.get().last_test.checks[0]["found"] == "off"
    taken = console.post(url, FORM).content.decode()
    assert "The region archive already exists" in taken


def chosen_region(console, url):
    choices = console.get(url).text.partition('<select name="region"')[2].partition("</select>")[0]
    return re.findall(r'<option value="[^"]+" selected>(.*?)<', choices)


def test_connecting_a_region_ends_with_a_rule_form_for_it(console, found, region):
    url = reverse("admin:connect")
    tried = console.post(url, FORM).context["tried"]
    saved = console.post(url, {**FORM, "tried": tried, "save": "yes"}, follow=True)

    [link] = re.findall(r'href="([^"]+)">Add a rule<', saved.text)
    assert link.endswith("/add/?region=archive")
    assert chosen_region(console, link) == ["archive"]


def test_region_that_was_paired_from_the_other_side_offers_a_rule_in_the_list(console, region):
    page = console.get(reverse("admin:replication_replicationregion_changelist")).text

    assert '/add/?region=eu-west-1">Add a rule<' in page


def test_rule_form_chooses_no_other_region_than_the_one_named(console, region):
    url = reverse("admin:replication_bucketreplicationconfig_add")

    assert chosen_region(console, url) == ["eu-west-1"]
    assert chosen_region(console, f"{url}?region=not-here-yet") == []
    assert chosen_region(console, f"{url}?region={region.pk}") == []


def test_region_connection_is_tested_by_rest(console, found):
    asked = {"name": "archive", "endpoints": ["https://127.0.0.7:9"], "access_key": "AK"}
    url = "/api/regions/try/"
    refused = console.post(url, json.dumps(asked), content_type="application/json")
    assert "belong together" in refused.json()["message"]
    asked["secret_key"] = SECRET
    told = console.post(url, json.dumps(asked), content_type="application/json").json()
    assert told["verdict"] == "warning"
    assert not ReplicationRegion.objects.exists()


def test_all_links_to_a_region_are_paused_on_every_node(console, region):
    before = definitions.REGIONS.read(region.name)
    steered = console.post(reverse("admin:region_steer", args=[region.name, "pause"]), follow=True)
    assert "Resume all links" in steered.content.decode()
    paused = {**before, "is_enabled": False, "pause": ANY, "changes": ANY}
    assert definitions.REGIONS.read(region.name) == paused
    assert console.post(f"/api/regions/{region.name}/pause/").status_code == 400
    assert console.post(f"/api/regions/{region.name}/resume/").json()["is_enabled"]


def test_region_deletion_removes_only_confirmed_rules(console, region, bucket):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    url = reverse("admin:replication_replicationregion_delete", args=[region.pk])
    assert "deletes 1 rule" in console.get(url).content.decode()
    agreed = {"post": "yes", "rules": ["out"]}
    assert "Nothing was removed" in console.post(url, agreed, follow=True).content.decode()
    rule_writes.save_rule(name="later", bucket="photos", region=region)
    named = {**agreed, "name": region.name}
    assert "later" in console.post(url, named, follow=True).content.decode()
    assert BucketReplicationConfig.objects.count() == 2
    console.post(url, {**named, "rules": ["out", "later"]})
    assert not ReplicationRegion.objects.exists()


def test_region_that_cannot_be_removed_keeps_its_rules(console, region, bucket):
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    CopyJob.objects.update(kind="import", state="running")
    answer = console.post(
        f"/api/regions/{region.name}/remove/", {"rules": ["out"]}, content_type="application/json"
    )
    assert "photos is being imported" in answer.content.decode()
    assert BucketReplicationConfig.objects.get().name == "out"


def test_region_whose_test_failed_is_not_called_connected(console, monkeypatch):
    failed = Check(name="credentials", title="Keys", verdict=Verdict.FAILED, found="refused")
    monkeypatch.setattr(connection_test, "check_region", lambda *_, **__: [failed])
    url = reverse("admin:connect")
    tried = console.post(url, FORM).context["tried"]
    said = said_after(console, url, FORM | {"tried": tried, "save": "yes"})
    assert said == "warning: Saved archive. The test “Keys” failed: refused."


def test_changed_address_of_a_region_is_tested(console, region):
    url = reverse("admin:replication_replicationregion_change", args=[region.pk])
    said = said_after(console, url, {"endpoints": "127.0.0.1:9", "priority": 1, "is_enabled": "on"})
    assert said.startswith("warning: Saved the region") and "failed" in said


def test_result_of_a_test_is_dropped_when_the_keys_change(console, found):
    def save(secret):
        options = region_writes.S3Options(access_key="AK", secret_key=secret)
        return region_writes.save_s3_region(
            name="archive", endpoints=[FORM["endpoints"]], options=options
        )

    connecting.run_region_test(save(SECRET))
    save(SECRET)
    assert console.get("/api/regions/archive/").json()["last_test"]
    save("mistyped")
    assert console.get("/api/regions/archive/").json()["last_test"] is None
