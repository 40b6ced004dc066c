"""An origin with two standbys."""

import pytest

from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    US,
    exchange_reports,
    findings,
    mirror,
    pair,
    synchronize,
    work,
)


@pytest.fixture
def three(regions, new_region):
    (us, eu), ap = regions, new_region(AP)
    pair(us, ap)
    us.put("photos")
    return us, eu, ap


def test_second_standby_follows_the_new_main_region_or_says_that_it_does_not(three, network):
    us, eu, ap = three
    mirror(us, eu)
    mirror(us, ap)
    synchronize(us)
    eu.api("POST", "failover/promote", {"region": EU, "force": True})

    assert [eu.put(path) for path in ("photos/a", "later", "later/a")] == [200] * 3
    eu.api("PUT", "buckets/later/history/", {"days": 3})
    work(eu, us, ap)
    exchange_reports((us, EU), (ap, US))

    assert (ap.get("photos/a"), ap.get("later/a"), ap.put("later/b")) == ("", "", 503)
    assert ap.api("GET", "buckets/later/history/")["days"] == 3
    assert ap.buckets_of(US)["copied"] == us.buckets_of(AP)["copied"] == ["later", "photos"]
    assert f"{EU} is the main region" in findings(ap)

    del network.sites[EU]
    exchange_reports((us, EU), (ap, US))
    assert f"does not follow the main region {EU}" in findings(ap)

    network.sites[EU] = eu
    del network.sites[US]
    exchange_reports((eu, US))
    assert f"do not reach {AP}" in findings(eu)


def test_only_buckets_made_under_a_standbys_mirror_reach_the_other_standby(three, network):
    us, eu, ap = three
    mirror(us, ap)
    mirror(us, eu, writes="both", exclude=["own-*"])
    for name in ("shared", "own-1"):
        eu.put(name)
    eu.api("POST", "rules/", {"name": "own", "bucket": "own-1", "region": US})
    work(eu, us, ap)
    synchronize(us)
    work(us, ap)
    assert ap.buckets_of(US)["copied"] == ["photos", "shared"]

    us.api("DELETE", f"mirrors/{EU}")
    synchronize(us)
    eu.put("after")
    eu.api("POST", "rules/", {"name": "after", "bucket": "after", "region": US})
    us.put("shared/a")
    work(eu, us, ap)

    groups = us.buckets_of(AP)
    assert (groups["copied"], groups["left_out"]) == (["photos", "shared"], ["after", "own-1"])
    assert ap.get("shared/a") == ""
