"""A real mirror brings the settings of its buckets to each standby."""

from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    mirror,
    pair,
    work,
)


def keep_history(region, days):
    region.api("PUT", "buckets/photos/history/", {"days": days})


def history_days(region):
    return region.api("GET", "buckets/photos/history/")["days"]


def test_mirror_sends_existing_bucket_settings_to_every_standby(regions, new_region):
    us, eu = regions
    ap = new_region(AP)
    pair(us, ap)
    assert us.put("photos") == 200
    us.api("POST", "rules/", {"name": "old", "bucket": "photos", "region": EU})
    keep_history(us, 30)
    work(us, eu)
    keep_history(eu, 7)
    mirror(us, eu)
    mirror(us, ap)
    assert (history_days(eu), history_days(ap)) == (30, 30)

    keep_history(us, 1)
    work(us, eu, ap)
    [held] = eu.api("GET", "held-changes/")["results"]
    eu.api("POST", f"held-changes/{held['id']}/approve/")
    work(us, eu, ap)
    assert (history_days(eu), history_days(ap)) == (1, 30)
