"""A new limit is shared, and one that 0.5.0 has stored remains for each node until converted."""

import hashlib
import json

import pytest
from django.urls import reverse

from replication.core.rule_options import LATER_OPTIONS
from replication.log.writes import bandwidth_limits
from replication.log.writes.register_writes import write_register
from replication.manager import AdvancedReplicationManager
from replication.models import BandwidthLimit, BucketReplicationConfig
from replication.regions.agreed import definitions
from replication.regions.rules import rule_revisions, rule_writes
from rs3gw.config import services as config
from tests.integration.admin_messages import said_after

RATE = 200_000
JSON = {"content_type": "application/json"}
RULE = {"name": "out", "bucket": "photos", "region": "eu-west-1"}


@pytest.fixture
def _stored(bucket, region):
    """Store a rule's limit and one for all regions in the form of 0.5.0."""
    rule_writes.save_rule(
        name="out", bucket="photos", region=region, bandwidth_bytes_per_second=RATE, expiries=True
    )
    value = dict(definitions.RULES.read("out"))
    del value["limit_per_node"]
    write_register(definitions.RULES, "out", value)
    write_register(bandwidth_limits.LIMITS, "node/", {"bytes_per_second": RATE, "schedule": []})


def are_per_node():
    rule, limit = BucketReplicationConfig.objects.get(), BandwidthLimit.objects.get(scope="node")
    return rule.limit_per_node, limit.per_node


def by_rest(console, of_rule, of_limit):
    rule = {**RULE, "bandwidth_bytes_per_second": 2 * RATE, **of_rule}
    is_stored = BucketReplicationConfig.objects.exists()
    send, path = (console.put, "/api/rules/out/") if is_stored else (console.post, "/api/rules/")
    assert send(path, rule, **JSON).status_code in (200, 201)
    limit = {"bytes_per_second": 2 * RATE, **of_limit}
    assert console.put("/api/bandwidth", limit, **JSON).status_code == 200


def by_file(_console, of_rule, of_limit):
    rule = {"bucket": "photos", "region": "eu-west-1", "bandwidth_bytes_per_second": 2 * RATE}
    document = {
        "rules": {"out": rule | of_rule},
        "bandwidth": {"node": {"bytes_per_second": 2 * RATE, **of_limit}},
    }
    config.apply(config.plan(document), secret_of=lambda _: None, author="olga")
    assert config.plan(document).changes == ()


@pytest.mark.parametrize("save", [by_rest, by_file])
def test_new_limit_is_shared_unless_each_node_is_chosen(console, bucket, region, save):
    save(console, {}, {})
    assert are_per_node() == (False, False)
    save(console, {"limit_per_node": True}, {"per_node": True})
    assert are_per_node() == (True, True)


@pytest.mark.usefixtures("_stored")
@pytest.mark.parametrize("save", [by_rest, by_file])
def test_stored_limit_keeps_its_meaning_until_another_is_chosen(console, save):
    save(console, {}, {})
    assert are_per_node() == (True, True)
    save(console, {"limit_per_node": False}, {"per_node": False})
    assert are_per_node() == (False, False)


@pytest.mark.usefixtures("_stored")
def test_stored_limit_keeps_its_meaning_through_other_changes(region):
    rule_writes.pause_rule(BucketReplicationConfig.objects.get(), author="olga")
    rule_writes.save_rule(
        name="out", bucket="photos", region=region, bandwidth_bytes_per_second=RATE
    )
    bandwidth_limits.lift_limit(scope="node", seconds=60)
    AdvancedReplicationManager().set_bandwidth_limit(RATE)
    assert are_per_node() == (True, True)


@pytest.mark.usefixtures("_stored")
def test_limit_that_is_set_after_a_stored_one_was_removed_is_shared(console):
    by_rest(console, {"bandwidth_bytes_per_second": 0}, {"bytes_per_second": 0})
    by_rest(console, {}, {})
    assert are_per_node() == (False, False)


@pytest.mark.usefixtures("_stored")
def test_admin_offers_to_convert_stored_limits(console):
    url = reverse("admin:replication_bandwidthlimit_changelist")
    assert console.get(url).content.decode().count("Convert to a shared limit") == 2
    for key in ("rule/out", "node/"):
        said = said_after(console, f"{url}share/", {"limit": key})
        assert said == "success: The nodes now share the limit."
    assert are_per_node() == (False, False)
    assert BucketReplicationConfig.objects.get().bandwidth_bytes_per_second == RATE
    assert "Convert" not in console.get(url).content.decode()
    assert "There is no rule" in said_after(console, f"{url}share/", {"limit": "rule/gone"})


@pytest.mark.usefixtures("_stored")
def test_etag_of_a_stored_rule_is_that_of_the_last_release_until_its_limit_is_converted(console):
    options = rule_revisions.options_from_row(BucketReplicationConfig.objects.get())
    for unknown_to_0_5_0 in LATER_OPTIONS:
        del options[unknown_to_0_5_0]
    text = json.dumps(options, sort_keys=True, separators=(",", ":"))
    released = f'"{hashlib.sha256(text.encode()).hexdigest()[:32]}"'
    assert console.get("/api/rules/out/")["ETag"] == released
    bandwidth_limits.share_limit(scope="rule", name="out")
    assert console.get("/api/rules/out/")["ETag"] != released
