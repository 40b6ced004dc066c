"""Settings give a region its first protection, and never change one that is set."""

from replication.repair.protection import protection_goal
from rs3gw.bodies.core.schemes import Goal
from tests.simulation.regions.body_life.first_goals import goals, restart


def item(node):
    return next(one for one in node.api("GET", "checklist")["items"] if one["id"] == "protection")


def test_unprotected_disks_are_named_until_the_setting_protects_them(region_with_disks, settings):
    region = region_with_disks(4)
    region.put_some(1)
    assert item(region.nodes[0])["command"] == "rs3gw protection set --disks 2"

    restart(region, settings, disks=2)
    region.wait_for_forms(large={2: 4}, small={1: 3})
    assert item(region.nodes[0])["is_done"]
    for disks in (0, 1, 3):
        restart(region, settings, disks=disks)
        assert goals(region) == {Goal(disks=2)}
    with region.without(*region.disks[:2]):
        region.require_readable()


def test_setting_waits_for_enough_nodes_and_a_new_node_changes_nothing(region_with_disks, settings):
    settings.RS3GW_INIT_PROTECTION_DISKS = 2
    region = region_with_disks(2)
    assert goals(region) == {Goal(disks=1)} and "Add 1 disk" in item(region.nodes[0])["advice"]
    region.join(2)
    region.wait_for(lambda: goals(region) == {Goal(disks=2)})
    settings.RS3GW_INIT_PROTECTION_DISKS = 1
    region.join(2), region.wait(2)
    assert goals(region) == {Goal(disks=2)}


def test_node_that_has_not_heard_of_a_protection_does_not_replace_it(region_with_disks):
    region = region_with_disks(2, 2)
    first, second = region.nodes
    for store, disks in ((protection_goal.store_from_settings, 3), (protection_goal.store, 2)):
        region.stop(second)
        with first.entered():
            store(Goal(disks=disks))
        region.wait()
        with second.entered():
            protection_goal.store_from_settings(Goal(disks=1))
        region.start(second), region.wait(4)
        assert goals(region) == {Goal(disks=disks)}


def test_setting_takes_no_copy_from_stored_objects(region_with_disks, settings):
    region = region_with_disks(2, 2)
    region.put(), region.wait(2)
    restart(region, settings, disks=1, nodes=0)
    assert goals(region) == {None} and "a person must set it" in item(region.nodes[0])["advice"]
