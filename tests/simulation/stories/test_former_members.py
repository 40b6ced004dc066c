"""A restored region shuts out the members of the site that was given up, and takes new nodes."""

import pytest

from cluster import selectors
from cluster.core.node import Lifecycle
from cluster.models import Node
from cluster.services import joining, removal
from rs3gw.backup.region import first_node
from tests.simulation.regions.mirror_life.readings import as_owner
from tests.simulation.regions.mirror_life.second_copies import Copies, is_alarmed, keys, put


@pytest.fixture
def sites(new_life):
    with new_life() as life:
        life.wait(2)
        yield Copies(life)


def start(sites, number, *seeds):
    node = sites.machine(sites.main.region, sites.main.secret, number)
    set_seeds(node, *seeds)
    node.start()
    node.create_admin()
    return node


def set_seeds(node, *seeds):
    node.settings["RS3GW_CLUSTER_SEED_NODES"] = [f"{seed.host}:9" for seed in seeds]


def members(node):
    with node.entered():
        found = selectors.read_fresh_snapshot().members
    return {one.node_id for one in found if one.lifecycle == Lifecycle.ACTIVE}


def unite(sites, *nodes):
    sites.until(lambda: all(members(node) == {one.name for one in nodes} for node in nodes))


def restore_region(sites, backup, *seeds):
    old = sites.main
    node = sites.unpack(old, backup, old.number)
    set_seeds(node, *seeds)
    with node.entered():
        first_node.remove_former_members()
    node.start()
    node.api("POST", "confirmation", {"force": True})
    return node


def lose_site(sites, *numbers):
    """Return a backup, and nodes that joined after it. The last one has changes of its own."""
    backup = sites.main.back_up()
    late = [start(sites, number, sites.main) for number in numbers]
    unite(sites, sites.main, *late)
    put(late[-1], "of-late")
    assert as_owner(late[-1], "DELETE", "logs", "b").status == 204
    for node in (sites.main, sites.standby, *late):
        sites.switch_off(node)
    return backup, *late


def assert_shut_out(sites, new, late):
    put(new, "of-new")
    sites.wait(5)
    assert keys(new) & {"b", "of-late", "of-new"} == {"b", "of-new"}
    assert keys(late) & {"b", "of-late", "of-new"} == {"of-late"}
    assert as_owner(late, "PUT", "logs", "x").status == 503
    assert late.api("GET", "instances")["instances"][0]["instance"] == "first"
    assert is_alarmed(new)


@pytest.mark.parametrize("how", ["restarts", "was cut off", "is a seed", "removed the original"])
def test_member_that_joined_after_the_backup_is_shut_out(sites, how):
    backup, late = lose_site(sites, 2)
    new = restore_region(sites, backup, *([late] if how == "is a seed" else []))
    if how == "removed the original":
        with late.entered():
            removal.remove(Node.objects.get(is_self=False), removed_by="olga", is_forced=True)
        set_seeds(new, late)
        new.start()
    sites.switch_on(late)
    if how == "restarts":
        late.start()
    sites.wait(2)
    if how == "removed the original":
        assert is_alarmed(new) and "b" in keys(new)
    else:
        assert_shut_out(sites, new, late)
    assert members(new) == {new.name}


def test_former_member_does_not_displace_a_new_node_of_its_name(sites):
    backup, late = lose_site(sites, 2)
    new = restore_region(sites, backup)
    namesake = sites.machine(new.region, new.secret, 3)
    namesake.name = namesake.settings["RS3GW_CLUSTER_NODE_ID"] = late.name
    set_seeds(namesake, new)
    namesake.start()
    unite(sites, new, namesake)
    sites.switch_on(late)
    assert_shut_out(sites, new, late)
    unite(sites, new, namesake)


def test_former_member_joins_again_and_brings_no_other_along(sites):
    backup, wanted, other = lose_site(sites, 2, 3)
    new = restore_region(sites, backup)
    sites.switch_on(wanted)
    sites.until(lambda: is_alarmed(new))
    sites.wait(2)
    with wanted.entered():
        joining.join()
    unite(sites, new, wanted)
    assert not is_alarmed(new)
    sites.switch_on(other)
    sites.until(lambda: is_alarmed(new) and not members(other))
    unite(sites, new, wanted)


def test_node_that_joined_while_the_restored_one_was_down_is_a_member(sites):
    new = restore_region(sites, sites.main.back_up())
    second, third = start(sites, 2, new), start(sites, 3, new)
    unite(sites, new, second, third)
    sites.switch_off(new)
    fourth = start(sites, 4, second)
    sites.until(lambda: fourth.name in members(fourth))
    put(fourth, "x")
    sites.switch_on(new)
    unite(sites, new, second, third, fourth)
    sites.until(lambda: "x" in keys(new) and "x" in keys(sites.standby))
    assert not any(map(is_alarmed, (new, fourth, sites.standby)))


def test_region_that_0_3_0_has_restored_takes_new_nodes(sites):
    lost = start(sites, 2, sites.main)
    unite(sites, sites.main, lost)
    sites.switch_off(lost)
    with sites.main.entered():
        row = Node.objects.get(node_id=lost.name)
        removal.remove(row, removed_by="the restore of the region", is_forced=True)
    third = start(sites, 3, sites.main)
    unite(sites, sites.main, third)
    sites.switch_off(third)
    fourth = start(sites, 4, sites.main)
    sites.until(lambda: fourth.name in members(sites.main))
    sites.switch_on(third)
    unite(sites, sites.main, third, fourth)


def test_new_nodes_that_meet_each_other_first_are_members(sites):
    new = restore_region(sites, sites.main.back_up())
    sites.switch_off(new)
    second = start(sites, 2, new)
    third = start(sites, 3, new, second)
    sites.until(lambda: third.name in members(third))
    sites.switch_on(new)
    unite(sites, new, second, third)
    assert not is_alarmed(new)


@pytest.mark.parametrize("are_all_lost", [False, True])
def test_nodes_of_a_restored_region_return_from_their_own_files(sites, are_all_lost):
    first = restore_region(sites, sites.main.back_up())
    second = start(sites, 2, first)
    unite(sites, first, second)
    backups = first.back_up(), second.back_up()
    second = sites.restore(second, backups[1], number=2, is_confirmed=False)
    if are_all_lost:
        first = sites.restore(first, backups[0], number=1)
    sites.until(lambda: second.api("GET", "confirmation")["is_confirmed"])
    unite(sites, first, second)
    put(second, "x")
    sites.until(lambda: "x" in keys(first) and "x" in keys(sites.standby))
    assert not any(map(is_alarmed, (first, second, sites.standby)))


def test_former_member_that_joined_again_raises_nothing_once_it_is_gone(sites):
    backup, late = lose_site(sites, 2)
    new = restore_region(sites, backup)
    sites.switch_on(late)
    sites.until(lambda: is_alarmed(new) and not members(late))
    with late.entered():
        joining.join()
    unite(sites, new, late)
    sites.switch_off(late)
    with new.entered():
        removal.remove(Node.objects.get(is_self=False), removed_by="olga", is_forced=True)
    sites.wait()
    assert not is_alarmed(new)
