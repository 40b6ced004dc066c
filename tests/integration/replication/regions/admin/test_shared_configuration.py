"""An operator selects the configuration that two regions share, and sees the result."""

import pytest
from django.urls import reverse

from replication.log.writes.register_writes import write_register
from replication.models import BucketReplicationConfig, RegionPairing
from replication.regions import region_endpoints
from replication.regions.agreed import definitions
from replication.regions.connections.region_writes import S3Options, save_s3_region
from tests.helpers.answers import peers_answer

SHARES = "/api/regions/eu-west-1/shares/"


@pytest.fixture
def asked(region, monkeypatch):
    """The requests sent to the other region, which agrees to them."""
    told = []

    def ask(request):
        told.append(sorted(request["shares"]))
        return {"shares": request["shares"]}

    peers_answer(monkeypatch, region_endpoints.SHARES.path, ask)
    return told


def test_shared_sections_are_selected_on_page_and_by_rest(console, api, region, bucket, asked):
    page = reverse("admin:replication_replicationregion_change", args=[region.pk])
    form = {"endpoints": "127.0.0.5:9", "priority": 1, "is_enabled": "on"}
    lonely = console.post(page, {**form, "shares": ["rules"]})
    assert "share regions too" in lonely.content.decode()
    assert not asked
    assert console.post(page, {**form, "shares": ["regions", "rules"]}).status_code == 302
    assert asked == [["regions", "rules"]]

    options = S3Options(access_key="a", secret_key="b")
    archive = save_s3_region(name="archive", endpoints=["https://127.0.0.7:9"], options=options)
    for name, home in (("mine", "eu-west-1"), ("theirs", "")):
        value = {"bucket": "photos", "region": "archive" if home else "eu-west-1"}
        value["region_home"] = home
        write_register(*definitions.rule_register(name, "eu-west-1"), value)
    text = console.get(page).content.decode()
    assert "Another region" in text and "In effect" in text
    rule = BucketReplicationConfig.objects.get(name="theirs")
    rules = console.get(reverse("admin:replication_bucketreplicationconfig_changelist"))
    assert "shared by eu-west-1" in rules.content.decode()
    changed = reverse("admin:replication_bucketreplicationconfig_change", args=[rule.pk])
    assert "eu-west-1" in console.get(changed).content.decode()

    found = api.get(SHARES).json()
    assert (found["shares"], found["their_shares"]) == (["regions", "rules"],) * 2
    assert [(each["kind"], each["name"], each["standing"]) for each in found["received"]] == [
        ("rule", "mine", "other_region"),
        ("rule", "theirs", "in_effect"),
    ]
    json_type = {"content_type": "application/json"}
    for name, shares in (("archive", ["users"]), ("eu-west-1", ["rules"])):
        refused = api.put(f"/api/regions/{name}/shares/", {"shares": shares}, **json_type)
        assert refused.status_code == 400
    ended = api.put(SHARES, {"shares": ["users"]}, **json_type).json()
    assert (ended["shares"], ended["received"], ended["problem"]) == (["users"], [], "")
    assert list(RegionPairing.objects.get().shares) == ["users"]
    rule.refresh_from_db()
    archive.refresh_from_db()
    assert (rule.home, archive.home) == ("", "")
