"""The admin's pages for a mirror with a taken bucket name, and for one where both regions write."""

import pytest

from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    mirror,
    page,
    restore,
    work,
)

BROWSE = "buckets/browse/?bucket=photos"


def mirror_with_taken_name(us, eu, account):
    eu.put("photos", account=account)
    for path in ("photos", "photos/a", "invoices"):
        us.put(path)
    mirror(us, eu)


def test_origin_does_not_show_refused_bucket_as_copied(regions):
    us, eu = regions
    mirror_with_taken_name(us, eu, "alice")

    assert page(us, "buckets/").count(f"refused by {EU}") == 1
    assert f"photos is not copied to {EU}" in page(us, BROWSE)
    assert "<small>1 of 2 buckets</small>" in page(us, "failover/")
    assert "Open mirrors" in page(us, "")
    assert 'chip-warn">Done' in page(us, "work/")


@pytest.mark.parametrize(("account", "remedy"), [("alice", "leave out"), ("bob", "delete")])
def test_standby_explains_taken_name_until_it_is_resolved(regions, account, remedy):
    us, eu = regions
    mirror_with_taken_name(us, eu, account)
    texts = {
        "": f"The bucket photos of {US} has no copy here: its name is taken",
        "buckets/": "blocks a mirror",
        BROWSE: f"This is not the copy of photos in {US}",
    }

    assert [path for path, text in texts.items() if text not in page(eu, path)] == []
    assert "Open this bucket to alice" not in page(eu, "buckets/settings/?bucket=photos")

    if remedy == "delete":
        eu.delete("photos", account=account)
        work(us, eu)
    else:
        eu.api("POST", f"mirrors/{US}/leave-out", {"bucket": "photos"})
    assert [path for path, text in texts.items() if text in page(eu, path)] == []


def test_copy_that_takes_writes_is_not_called_read_only(regions):
    us, eu = regions
    us.put("photos")
    mirror(us, eu, writes="both")

    assert "Writes made here are copied back" in page(eu, BROWSE)
    for path in ("buckets/", BROWSE, "failover/"):
        text = page(eu, path).lower()
        assert "read-only" not in text and "refuses writes" not in text


def test_page_offers_a_refill_for_a_silent_region_and_shows_one_under_way(regions, network):
    us, eu = regions
    mirror(us, eu)
    backup = us.back_up()
    del network.sites[US]
    assert "Refill a rebuilt region" in page(eu, "mirrors/")
    text = page(restore(network, us, backup), "mirrors/")
    assert "Catching up" in text and "Not working" not in text
