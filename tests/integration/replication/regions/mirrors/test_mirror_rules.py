"""The rules of a mirror, and the buckets that they cannot copy."""

import pytest

from replication.regions.mirrors import mirror_rules
from tests.helpers.mirrors import fail_over
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    VERSIONING,
    findings,
    mirror,
    work,
)
from tests.simulation.regions.sites import key_of
from tests.simulation.regions.world import policy_document

REPLICATION = (
    "<ReplicationConfiguration><Role>arn:aws:iam::1:role/copy</Role><Rule><ID>copy</ID>"
    "<Priority>99</Priority><Status>Enabled</Status><Filter><Prefix>a</Prefix></Filter>"
    "<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication><Destination>"
    f"<Bucket>arn:aws:s3:{EU}::{{}}</Bucket></Destination></Rule></ReplicationConfiguration>"
)


def test_mirror_replicates_first_write_of_new_and_recreated_buckets(regions):
    us, eu = regions
    mirror(us, eu)
    name = "n" * 63
    for path in (name, f"{name}/first"):
        us.put(path)
    us.work()
    work(us, eu)
    assert eu.get(f"{name}/first") == ""

    for account, group in (("alice", "copied"), ("bob", "name_taken")):
        us.delete(f"{name}/first")
        us.delete(name)
        assert us.put(name, account=account) == us.put(f"{name}/first", "2", account=account) == 200
        work(us, eu)
        assert us.buckets_of(EU)[group] == [name]
    assert sorted(rule["owner"] for rule in us.rules().values()) == ["alice", "bob"]


def test_mirror_rule_cannot_be_deleted_narrowed_or_overridden(regions):
    us, eu = regions
    us.put("photos")
    us.put("photos", VERSIONING, {"versioning": ""})
    mirror(us, eu)
    path = f"rules/photos@{EU}"

    assert f"mirror leave-out {EU} photos" in us.rest("DELETE", path).json()["message"]
    edits = ({"is_enabled": False}, {"filter": {"prefix": "a"}}, {"copies_existing": False})
    assert [us.rest("PATCH", path, edit).status_code for edit in edits] == [400] * 3
    assert us.api("PATCH", path, {"rpo_seconds": 60})["is_mirror"]
    us.api("PUT", f"grants/{EU}/alice/")
    assert us.put("photos", REPLICATION.format("other"), {"replication": ""}) == 400
    assert us.put("photos", REPLICATION.format("photos"), {"replication": ""}) == 200
    us.put("photos/a")
    us.delete("photos/a")
    assert us.delete("photos", {"replication": ""}) == 204
    us.put("photos/b")
    work(us, eu)

    assert (eu.get("photos/a"), eu.get("photos/b")) == (404, "")
    assert list(us.rules()) == [f"photos@{EU}"]


def test_mirror_adopts_compatible_rules_and_reports_conflicting_ones(regions):
    us, eu = regions
    rules = {
        "plain": {"delete_markers": False},
        "filtered": {"filter": {"prefix": "a"}},
        "moved": {"destination_bucket": "archive"},
    }
    for name, options in rules.items():
        us.put(name)
        us.put(f"{name}/b")
        us.api("POST", "rules/", {"name": name, "bucket": name, "region": EU, **options})
    mirror(us, eu)

    marked = [name for name, rule in us.rules().items() if rule["is_mirror"] and rule["encryption"]]
    assert sorted(marked) == [f"filtered@{EU}", "plain"]
    assert eu.get("filtered/b") == ""
    assert us.buckets_of(EU)["blocked"] == eu.buckets_of(US)["blocked"] == ["moved"]

    us.api("DELETE", "rules/moved")
    work(us, eu)
    assert eu.get("moved/b") == ""


def test_mirror_reports_bucket_name_clash_and_keeps_standbys_bucket(regions):
    us, eu = regions
    for name, account in (("theirs", "bob"), ("unrelated", "alice"), ("fed", "alice")):
        eu.put(name, account=account)
        us.put(name)
        us.put(f"{name}/a", "from us")
    us.put("fed", policy_document("fed", "Public"), {"policy": ""})
    us.api("POST", "rules/", {"name": "feeding", "bucket": "fed", "region": EU})
    mirror(us, eu)

    for region, other in ((us, EU), (eu, US)):
        groups = region.buckets_of(other)
        assert (groups["name_taken"], groups["copied"]) == (["theirs", "unrelated"], ["fed"])
    assert (eu.get("unrelated/a"), eu.get("theirs/a", "bob")) == (404, 404)
    assert eu.put("unrelated/b") == eu.put("theirs/b", account="bob") == 200
    assert (eu.get("fed/a"), eu.put("fed/b")) == ("from us", 503)
    assert eu.s3("", "GET", "/fed/a").status == 200

    eu.delete("unrelated/b")
    eu.delete("unrelated")
    work(us, eu)
    assert eu.get("unrelated/a") == "from us"


def test_active_active_mirror_excludes_standbys_preexisting_buckets(regions):
    us, eu = regions
    us.put("photos")
    eu.put("private")
    mirror(us, eu, writes="both")

    for path in ("photos/a", "private/a", "later", "later/a"):
        eu.put(path)
    work(eu, us)
    us.put("later/b")
    work(us, eu)

    assert [us.get(f"{name}/a") for name in ("photos", "private", "later")] == ["", 404, ""]
    assert eu.get("later/b") == ""


def test_new_main_region_mirrors_its_buckets_back(regions):
    us, eu = regions
    us.put("photos")
    mirror(us, eu)
    assert eu.rules() == {}
    for region, other in ((us, EU), (eu, US)):
        with region.entered():
            fail_over(other, main=EU)

    for path in ("photos/a", "later", "later/a"):
        assert eu.put(path) == 200
    work(eu, us)

    assert (us.get("photos/a"), us.get("later/a")) == ("", "")


@pytest.mark.usefixtures("lasting_caches")
def test_mirror_rules_are_created_in_batches_and_idle_check_is_cheap(
    regions, django_assert_max_num_queries
):
    us, eu = regions
    mirror(us, eu)
    us.s3(key_of("alice"), "PUT", "/photos")
    with us.entered():
        assert mirror_rules.run_batch(seconds=-1)
        assert mirror_rules.is_pass_due()
        assert not mirror_rules.run_batch()
        mirror_rules.run_batch()
        with django_assert_max_num_queries(3):
            assert not mirror_rules.is_pass_due()
    assert list(us.rules()) == [f"photos@{EU}"]


def test_mirror_does_not_adopt_rule_into_another_accounts_bucket(regions):
    us, eu = regions
    eu.put("shared", account="bob")
    eu.api("PUT", f"openings/{US}/shared/alice/")
    us.put("shared")
    rule = {"name": "earlier", "bucket": "shared", "region": EU, "filter": {"prefix": "a"}}
    us.api("POST", "rules/", rule)
    mirror(us, eu)

    us.put("shared/a")
    us.put("shared/b")
    work(us, eu)

    assert (eu.get("shared/a", "bob"), eu.get("shared/b", "bob")) == ("", 404)
    assert us.buckets_of(EU)["name_taken"] == eu.buckets_of(US)["name_taken"] == ["shared"]


def test_new_mirror_of_bucket_with_history_leaves_out_what_was_deleted_before(regions):
    us, eu = regions
    assert us.put("plain") == us.put("plain/gone", "old") == us.put("plain/kept", "old") == 200
    assert (us.delete("plain/gone"), us.put("plain/kept", "new")) == (204, 200)
    us.api("PUT", "buckets/plain/history/", {"days": 7})

    mirror(us, eu)

    assert (eu.get("plain/gone"), eu.get("plain/kept")) == (404, "new")
    assert "protected" not in findings(us) + findings(eu)


def test_unversioned_delete_that_meets_history_is_refused_with_advice_that_helps(regions):
    us, eu = regions
    assert us.put("plain") == us.put("plain/gone", "old") == 200
    mirror(us, eu)
    eu.api("PUT", "buckets/plain/history/", {"days": 7})
    us.delete("plain/gone")
    work(us, eu)
    assert eu.get("plain/gone") == "old"
    assert "With versioning on at the source, delete the object again" in findings(us)

    us.put("plain", VERSIONING, {"versioning": ""})
    us.delete("plain/gone")
    work(us, eu)

    assert eu.get("plain/gone") == 404
