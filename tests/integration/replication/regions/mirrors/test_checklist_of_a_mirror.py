"""The checklist follows what a mirror does, and not only that it exists."""

from datetime import timedelta

from replication.regions.failover import drills
from rs3gw.common import clock
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    mirror,
)


def item(region, item_id):
    return next(one for one in region.api("GET", "checklist")["items"] if one["id"] == item_id)


def test_pause_opens_the_second_site(regions):
    us, eu = regions
    mirror(us, eu)
    assert item(us, "second_site")["is_done"]
    us.api("POST", "replication/pause", {})
    assert "is paused" in item(us, "second_site")["advice"]


def test_drill_from_before_the_mirror_does_not_count(regions):
    us, eu = regions
    mirror(us, eu)
    fields = {"other_region": EU, "node": "node-1", "author": "", "state": drills.PASSED}
    for days, is_done in ((1, False), (0, True)):
        with us.entered():
            at = clock.utcnow() - timedelta(days=days)
            drills.save(drills.Drill(name=f"drill-{days}", started_at=at, **fields))
        assert item(us, "drill")["is_done"] == is_done
