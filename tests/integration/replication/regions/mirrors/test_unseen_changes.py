"""Lifecycle rules never beat a change that their region has not seen."""

from datetime import timedelta

import pytest

from replication.regions.expiry import unseen_changes
from rs3gw.common import clock
from rs3gw.s3.lifecycle.expiry_run import Checkpoint, LifecycleScan
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    VERSIONING,
    findings,
    mirror,
    repair,
    work,
)
from tests.simulation.regions.sites import key_of

ALICE = key_of("alice")
DRAFTS = (
    "<Filter><Tag><Key>draft</Key><Value>yes</Value></Tag></Filter>"
    "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
)
OLD_VERSIONS = (
    "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>"
    "</NoncurrentVersionExpiration>"
)
HOLD = "<LegalHold><Status>ON</Status></LegalHold>"
each_versioning = pytest.mark.parametrize("versioning", ["", "Enabled", "Suspended"])


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr(unseen_changes, "ARRIVAL_SECONDS", 0.0)


def prepare(regions, rule=DRAFTS, versioning="", headers=None):
    """Mirror a bucket with a rule and two drafts; return the version id of `k`."""
    us, _ = regions
    us.s3(ALICE, "PUT", "/app", headers=headers)
    if versioning:
        us.put("app", VERSIONING.replace("Enabled", versioning), {"versioning": ""})
    if rule:
        text = f"<Rule><Status>Enabled</Status>{rule}</Rule>"
        document = f"<LifecycleConfiguration>{text}</LifecycleConfiguration>"
        assert us.put("app", document, {"lifecycle": ""}) == 200
    for key in ("untouched", "k"):
        put = us.s3(
            ALICE, "PUT", f"/app/{key}", body="draft", headers={"x-amz-tagging": "draft=yes"}
        )
    mirror(*regions, writes="both")
    return put.headers.get("x-amz-version-id")


def expire(region, **options):
    later = clock.utcnow() + timedelta(days=3)
    with region.entered():
        LifecycleScan(now=later, day_seconds=1, start=Checkpoint(), **options).run(is_acting=True)


def take_over(network, us, eu):
    network.is_cut = True
    eu.api(
        "POST", "failover/promote", {"region": eu.region, "other_region": us.region, "force": True}
    )


def expire_during_and_after_a_cut(network, us, eu):
    network.is_cut = True
    expire(us)
    assert "Lifecycle rules wait in app" in findings(us)
    network.is_cut = False
    # The other region answers again, but has yet to send its changes.
    eu.skip_waits()
    expire(us)
    work(us, eu)
    expire(us)
    work(us, eu)
    assert "Lifecycle rules wait" not in findings(us)


@each_versioning
def test_object_that_was_untagged_elsewhere_stays(network, regions, versioning):
    us, eu = regions
    prepare(regions, versioning=versioning)
    eu.delete("app/k", {"tagging": ""})
    expire_during_and_after_a_cut(network, us, eu)
    assert [(one.get("app/k"), one.get("app/untouched")) for one in regions] == [("draft", 404)] * 2


def test_rule_that_was_removed_elsewhere_deletes_nothing(network, regions):
    us, eu = regions
    prepare(regions)
    take_over(network, us, eu)
    assert eu.delete("app", {"lifecycle": ""}) == 204
    expire_during_and_after_a_cut(network, us, eu)
    assert us.get("app/k") == "draft"


def test_version_that_was_put_on_hold_elsewhere_stays(network, regions):
    us, eu = regions
    version = prepare(regions, OLD_VERSIONS, headers={"x-amz-bucket-object-lock-enabled": "true"})
    us.put("app/k", "new"), us.put("app/untouched", "new")
    assert eu.put("app/k", HOLD, {"legal-hold": "", "versionId": version}) == 200
    expire_during_and_after_a_cut(network, us, eu)
    assert [one.version_count("app") for one in regions] == [3, 3]


def test_object_that_was_undeleted_elsewhere_stays(network, regions):
    us, eu = regions
    prepare(regions, OLD_VERSIONS, "Enabled")
    marker = us.s3(ALICE, "DELETE", "/app/k").headers["x-amz-version-id"]
    work(us, eu)
    eu.delete("app/k", {"versionId": marker})
    expire_during_and_after_a_cut(network, us, eu)
    assert [one.get("app/k") for one in regions] == ["draft"] * 2


def test_clean_up_of_history_waits_too(network, regions):
    us, _ = regions
    prepare(regions, "", "Enabled")
    us.api("PUT", "buckets/app/history/", {"days": 1, "delete_older": True})
    us.put("app/k", "new")
    expire_during_and_after_a_cut(network, *regions)


@each_versioning
@pytest.mark.parametrize("strategy", ["last_write_wins", "vector_clock_merge"])
def test_write_wins_against_a_later_expiry_that_did_not_wait(regions, versioning, strategy):
    us, eu = regions
    prepare(regions, versioning=versioning)
    us.api("PUT", "buckets/app/conflict-resolution/", {"strategy": strategy})
    eu.put("app/k", "final")
    expire(us, is_forced=True)
    assert us.get("app/k") == 404
    work(us, eu)
    expire(us)
    assert [(one.get("app/k"), one.get("app/untouched")) for one in regions] == [("final", 404)] * 2
    assert [one["state"] for one in us.api("GET", "conflicts/")["results"]] == ["auto"]


@each_versioning
def test_untagged_object_can_be_brought_back_after_a_forced_run(regions, versioning):
    us, eu = regions
    prepare(regions, versioning=versioning)
    eu.delete("app/k", {"tagging": ""})
    refused = us.rest("POST", "buckets/app/lifecycle/run/", {})
    assert (refused.status_code, eu.region in refused.text) == (503, True)
    assert us.api("POST", "buckets/app/lifecycle/run/", {"force": True})["objects"] == 2
    work(us, eu)
    [conflict] = eu.api("GET", "conflicts/?state=open&reason=expiry")["results"]
    eu.api("POST", f"conflicts/{conflict['identity']}/keep/", {"write": "oldest"})
    work(us, eu)
    expire(us)
    assert [one.get("app/k") for one in regions] == ["draft"] * 2


def test_wait_ends_after_its_limit(network, regions, settings):
    us, _ = regions
    prepare(regions)
    network.is_cut, settings.RS3GW_LIFECYCLE_WAIT_MAX_SECONDS = True, 0.001
    expire(us)
    assert us.get("app/k") == "draft"
    expire(us)
    assert us.get("app/k") == 404


def test_region_that_was_given_up_is_not_waited_for(network, regions):
    us, eu = regions
    prepare(regions)
    take_over(network, us, eu)
    expire(us), expire(eu)
    assert (us.get("app/k"), eu.get("app/k")) == ("draft", 404)


def copy_by_rule(source, destination, bucket="app", **options):
    rule = {"name": bucket, "bucket": bucket, "region": destination.region, **options}
    source.api("POST", "rules/", rule)
    work(source, destination)


def bucket_that_expires(region):
    region.put("app")
    text = f"<Rule><Status>Enabled</Status>{DRAFTS}</Rule>"
    region.put("app", f"<LifecycleConfiguration>{text}</LifecycleConfiguration>", {"lifecycle": ""})
    region.s3(ALICE, "PUT", "/app/k", body="draft", headers={"x-amz-tagging": "draft=yes"})


@pytest.mark.parametrize(
    ("rule_back", "has_answered", "left"),
    [
        (None, True, 404),
        ({"is_enabled": False}, True, 404),
        ({"bucket": "other"}, True, 404),
        ({}, True, "draft"),
        ({"is_paused": True}, True, "draft"),
        (None, False, "draft"),
    ],
    ids=["no rule", "off", "other bucket", "rule", "paused", "unknown"],
)
def test_silent_region_is_waited_for_only_if_it_may_send_the_bucket(
    network, regions, rule_back, has_answered, left
):
    us, eu = regions
    bucket_that_expires(us)
    copy_by_rule(us, eu, delete_markers=False, version_deletes=False)
    eu.put("other")
    if rule_back is not None:
        copy_by_rule(eu, us, **rule_back)
    if has_answered:
        repair(us, eu)
    network.is_cut = True
    expire(us)
    assert (us.get("app/k"), eu.get("app/k")) == (left, "draft")


def test_region_that_has_deleted_its_rule_is_no_longer_waited_for(network, regions):
    us, eu = regions
    bucket_that_expires(us)
    copy_by_rule(us, eu)
    text = f"<Rule><Status>Enabled</Status>{DRAFTS}</Rule>"
    eu.put("app", f"<LifecycleConfiguration>{text}</LifecycleConfiguration>", {"lifecycle": ""})
    repair(us, eu)
    assert us.rest("DELETE", "rules/app/").status_code == 204
    repair(us, eu)
    network.is_cut = True
    expire(eu)
    assert eu.get("app/k") == 404
