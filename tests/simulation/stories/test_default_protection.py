"""A region whose operator has chosen nothing survives a dead drive."""

import pytest

from cluster import selectors as cluster
from replication.repair.protection import default_goal, protection_goal
from rs3gw.bodies.core.schemes import Goal
from tests.simulation.regions.body_life.first_goals import goals, restart
from tests.simulation.regions.body_life.small_disks import MB, use_small_disks

SETTING = "RS3GW_INIT_PROTECTION_DISKS"


@pytest.fixture
def by_default(region_with_disks, monkeypatch):
    monkeypatch.delenv(SETTING)
    return region_with_disks


@pytest.fixture
def upgraded(by_default, monkeypatch):
    """Starts a region that has stored its objects under a release without a default."""

    def start(*disks, count, size_bytes=600_000):
        with monkeypatch.context() as patch:
            patch.setattr(default_goal, "needed", lambda: None)
            region = by_default(*disks)
            for _ in range(count):
                region.put(size_bytes)
            region.wait(2)
        return region

    return start


def lack(region):
    overview = region.nodes[0].api("GET", "overview")
    return {one["id"]: one["detail"] for one in overview["findings"]}.get("disks_unprotected")


def require_any_disk_may_fail(region):
    for disk in region.disks:
        with region.without(disk):
            region.require_readable()


def test_new_node_protects_its_first_writes_and_its_index(by_default):
    region = by_default(4)
    region.put_some(1)
    require_any_disk_may_fail(region)
    region.wait_for(lambda: sum(any(disk.glob("*/index*")) for disk in region.disks) == 2)


def test_added_disk_brings_the_protection(by_default):
    region = by_default(1)
    region.put_some(1)
    assert goals(region) == {None} and not lack(region)
    region.add_disk(region.nodes[0])
    region.wait_for_forms(large={1: 2}, small={1: 2})


def test_upgraded_node_is_not_done_before_it_survives_a_disk(upgraded):
    region = upgraded(3, count=2)
    region.wait_for(lambda: region.nodes[0].api("GET", "protection/progress")["is_done"])
    require_any_disk_may_fail(region)


def test_region_that_grows_from_one_node_keeps_two_copies_on_two_nodes(by_default):
    region = by_default(3)
    region.put_some(1)
    region.wait_for_forms(large={2: 3}, small={1: 2})
    region.join(1), region.join(1)
    region.wait_for(lambda: region.nodes[0].api("GET", "protection")["may_fail"]["nodes"] == 1)
    region.wait_for_forms(large={1: 2}, small={1: 2})


def test_full_node_says_what_is_missing_until_it_has_room_to_spare(upgraded, monkeypatch):
    sizes = use_small_disks(monkeypatch)
    sizes.update({"1-disk-0": 20 * MB, "1-disk-1": 20 * MB, "1-disk-2": 40 * MB})
    region = upgraded(2, count=26)
    region.wait(3)
    assert goals(region) == {None} and "more for new ones" in lack(region)
    region.add_disk(region.nodes[0])
    region.wait_for(lambda: goals(region) == {Goal(disks=1)})
    assert not lack(region)


def test_nodes_that_keep_one_copy_get_the_default_once_all_are_upgraded(
    upgraded, settings, monkeypatch
):
    settings.RS3GW_REPLICATION_FACTOR = 1
    region = upgraded(2, 2, count=2, size_bytes=40_000)
    with monkeypatch.context() as patch:
        patch.setattr(cluster, "nodes_below", lambda _: ["old-1"])
        region.wait(2)
        assert goals(region) == {None} and "Upgrade old-1" in lack(region)
    restart(region, settings)
    region.wait_for_forms(large={}, small={1: 2})


def test_nodes_that_copy_to_each_other_stay_as_they_are(upgraded):
    region = upgraded(2, 2, count=1)
    region.wait(3)
    assert goals(region) == {None} and not lack(region)
    require_any_disk_may_fail(region)


def test_choice_of_no_protection_outlasts_its_setting(region_with_disks, settings, monkeypatch):
    region = region_with_disks(2)
    monkeypatch.delenv(SETTING)
    restart(region, settings)
    assert goals(region) == {None} and not lack(region)


def test_default_gives_way_to_settings_and_to_a_person(by_default, settings):
    region = by_default(4)
    restart(region, settings, disks=2)
    assert goals(region) == {Goal(disks=2)}
    region.protect(disks=0)
    with region.nodes[0].entered():
        protection_goal.store_default(Goal(disks=1))
    restart(region, settings)
    assert goals(region) == {Goal(disks=0)}
