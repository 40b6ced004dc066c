"""The documented ways to get back the changes that a restored main region has lost."""

import pytest

from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    VERSIONING,
    exchange_reports,
    findings,
    mirror,
    pair,
    repair,
    restore,
    work,
)

pytestmark = pytest.mark.long


@pytest.fixture
def restored(regions, network):
    """The main region has lost changes of two accounts, and has taken a write since."""
    us, eu = regions
    assert us.put("photos") == us.put("logs", account="bob") == us.put("same") == 200
    assert us.put("logs", VERSIONING, {"versioning": ""}, "bob") == 200
    for path in ("photos/changed", "photos/deleted", "same/a"):
        assert us.put(path, "old") == 200
    mirror(us, eu)
    backup = us.back_up()
    assert us.put("photos/changed", "new") == us.put("photos/added", "new") == 200
    assert us.delete("photos/deleted") == 204
    assert us.put("logs/a", "first", account="bob") == us.put("logs/a", "new", account="bob") == 200
    assert us.put("fresh", account="bob") == us.put("fresh/a", "new", account="bob") == 200
    us.api("PUT", "buckets/fresh/history/", {"days": 9})
    work(us, eu)
    us = restore(network, us, backup)
    assert us.put("photos/after", "new") == 200
    repair(us, eu, rounds=2)
    return us, eu


def contents(region):
    alice = [region.get(f"photos/{key}") for key in ("changed", "added", "after", "deleted")]
    return alice + [region.get(path, "bob") for path in ("logs/a", "fresh/a")]


COMPLETE = ["new", "new", "new", 404, "new", "new"]


def test_finding_names_the_buckets_and_ends_once_their_objects_are_copied_back(restored):
    us, eu = restored
    assert contents(eu) == COMPLETE
    for text in map(findings, restored):
        assert "us-east-1 has lost the last change of 5 objects" in text
        assert "fresh, logs, photos" in text
        assert "same" not in text

    assert us.put("fresh", account="bob") == 200
    us.api("PUT", "buckets/fresh/history/", {"days": 9})
    for path in ("logs/a", "fresh/a"):
        assert us.put(path, eu.get(path, "bob"), account="bob") == 200
    for path in ("photos/changed", "photos/added"):
        assert us.put(path, eu.get(path)) == 200
    assert us.delete("photos/deleted") == 204
    repair(us, eu, rounds=2)
    assert contents(us) == contents(eu) == COMPLETE
    assert "has lost" not in findings(us) + findings(eu)
    assert us.buckets_of(EU)["copied"] == ["fresh", "logs", "photos", "same"]


def test_replacement_of_the_restored_region_gets_versions_and_settings(
    restored, network, new_region
):
    (us, eu), ap = restored, new_region(AP)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    work(us, eu)
    del network.sites[US]
    eu.api("DELETE", f"mirrors/{US}")
    pair(eu, ap)
    mirror(eu, ap)
    assert contents(ap) == COMPLETE
    assert ap.version_count("logs", "bob") == 2
    assert ap.api("GET", "buckets/fresh/history/")["days"] == 9
    assert "has lost" not in findings(eu)


def test_restored_standby_that_had_become_main_is_treated_like_the_origin(regions, network):
    us, eu = regions
    assert us.put("logs", account="bob") == 200
    mirror(us, eu)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    work(eu, us)
    backup = eu.back_up()
    assert eu.put("logs/a", "new", account="bob") == 200
    work(eu, us)
    eu = restore(network, eu, backup)
    repair(eu, us, rounds=2)
    assert us.get("logs/a", "bob") == "new"
    assert all(
        "eu-west-1 has lost the last change of 1 object" in findings(one) for one in (us, eu)
    )

    assert eu.put("logs/a", "new", account="bob") == 200
    repair(eu, us, rounds=2)
    assert "has lost" not in findings(us) + findings(eu)


def test_origin_restored_from_before_a_failover_steps_down_and_catches_up(regions, network):
    us, eu = regions
    assert us.put("logs", account="bob") == 200
    mirror(us, eu)
    backup = us.back_up()
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    assert eu.put("logs/a", "a", account="bob") == eu.put("fresh", account="bob") == 200
    assert eu.put("fresh/a", "a", account="bob") == 200
    work(eu, us)
    eu.api("POST", f"rules/logs@{US}/pause/")

    us = restore(network, us, backup)
    exchange_reports((us, EU))
    repair(us, eu, rounds=2)
    assert us.put("logs/b", account="bob") == 503
    assert "us-east-1 was restored" in findings(us)
    eu.api("POST", f"rules/logs@{US}/resume/")
    repair(eu, us, rounds=2)
    assert [us.get(path, "bob") for path in ("logs/a", "fresh/a")] == ["a", "a"]
    assert us.get("fresh/a") == 403
    assert "restored" not in findings(us) + findings(eu)


def test_standby_restored_from_before_its_takeover_becomes_main_again(regions, network):
    us, eu = regions
    assert us.put("logs", account="bob") == 200
    mirror(us, eu)
    backup = eu.back_up()
    assert us.put("logs/before", "a", account="bob") == 200
    work(us, eu)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})
    assert eu.put("logs/after", "b", account="bob") == 200
    work(eu, us)

    eu = restore(network, eu, backup)
    exchange_reports((eu, US))
    repair(eu, us, rounds=3)
    assert [us.get(f"logs/{key}", "bob") for key in ("before", "after")] == ["a", "b"]
    assert (eu.get("logs/before", "bob"), eu.put("logs/new", account="bob")) == ("a", 200)
    assert all(
        "eu-west-1 has lost the last change of 1 object" in findings(one) for one in (us, eu)
    )
