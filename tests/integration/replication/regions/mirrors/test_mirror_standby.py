"""A real mirror brings the settings of its buckets to each standby."""

from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    VERSIONING,
    mirror,
    pair,
    work,
)
from tests.simulation.regions.sites import key_of

LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    "<DefaultRetention><Mode>GOVERNANCE</Mode><Days>{days}</Days></DefaultRetention>"
    "</Rule></ObjectLockConfiguration>"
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


def test_weaker_lock_waits_even_if_a_third_region_passes_it_on(regions, new_region):
    us, eu = regions
    ap = new_region(AP)
    pair(us, ap)
    pair(ap, eu)
    assert us.put("photos") == us.put("photos", VERSIONING, {"versioning": ""}) == 200
    assert us.put("photos", LOCK.format(days=30), {"object-lock": ""}) == 200
    us.api("POST", "rules/", {"name": "third", "bucket": "photos", "region": AP})
    mirror(us, eu)
    work(us, ap)
    ap.api("POST", "rules/", {"name": "on", "bucket": "photos", "region": EU, "forwards": True})

    assert us.put("photos", LOCK.format(days=1), {"object-lock": ""}) == 200
    work(us, ap, eu)
    assert b"<Days>30<" in eu.s3(key_of("alice"), "GET", "/photos", {"object-lock": ""}).body
