"""A region codes its bodies, repairs and moves their pieces, and goes back to copies."""

from itertools import combinations

import pytest

from replication.repair.placement import scheme_changes
from rs3gw.common import clock
from rs3gw.storage.disks import disk_probes
from tests.simulation.regions.body_life.disk_region import own_file_system
from tests.simulation.regions.body_life.storage_nodes import lifecycle_of

THREE_COPIES = {1: 3}
LAYOUTS = {
    "4 disks": ((4,), {2: 4}),
    "7 disks": ((7,), {4: 6}),
    "2 nodes": ((2, 2), {2: 4}),
    "3 nodes": ((2, 2, 2), {4: 6}),
}
each_layout = pytest.mark.parametrize(("disks", "form"), LAYOUTS.values(), ids=LAYOUTS)


@pytest.fixture(autouse=True)
def _check_room_as_in_a_large_region(monkeypatch):
    monkeypatch.setattr(scheme_changes, "CHECKED_BYTES_MIN", 1)


@pytest.fixture
def coded(region_with_disks):
    def start(disks, form, count=2):
        region = region_with_disks(*disks)
        region.put_some(count)
        region.wait()
        region.protect(disks=2)
        region.wait()
        region.put_some(1)
        region.wait_for_forms(large=form, small=THREE_COPIES)
        region.wait(2)
        return region

    return start


@each_layout
def test_every_pair_of_disks_may_be_taken_away(coded, disks, form):
    region = coded(disks, form)
    for pair in combinations(region.disks, 2):
        with region.without(*pair):
            region.require_readable()


@each_layout
def test_region_goes_back_to_copies(coded, disks, form):
    region = coded(disks, form)
    region.protect(disks=2, copies_only=True)
    region.wait_for_forms(large=THREE_COPIES, small=THREE_COPIES)
    region.protect(disks=1, copies_only=True)
    region.wait_for_forms(large={1: 2}, small={1: 2})
    region.require_readable()


@each_layout
def test_pieces_of_two_dead_disks_are_rebuilt_on_new_ones(coded, disks, form):
    region = coded(disks, form)
    region.pull(region.disks[0], region.disks[-1])
    region.wait(3)
    region.put_some(1)
    region.wait(3)
    region.add_disk(region.up[0])
    region.add_disk(region.up[-1])
    region.wait_for_forms(large=form, small=THREE_COPIES)
    region.require_readable()


def test_region_grows_by_a_disk_and_by_nodes(coded):
    region = coded((4,), {2: 4}, count=5)
    fifth = region.add_disk(region.up[0])
    region.wait_for(lambda: len(list(fifth.glob("*/pieces/*/*.2.?"))) >= 3)
    region.wait_for_forms(large={2: 4}, small=THREE_COPIES)
    region.join(2)
    region.join(2)
    region.wait_for_forms(large={4: 6}, small=THREE_COPIES)
    region.stop(region.up[0])
    region.require_readable()


def test_pieces_of_a_lost_node_are_rebuilt_on_the_others(coded):
    region = coded((2, 2, 2, 2), {4: 6})
    region.stop(region.up[-1])
    region.wait(6)
    clock.sleep(600)
    region.wait_for_forms(large={4: 6}, small=THREE_COPIES)


def test_leaving_node_stays_until_the_others_have_a_narrower_code(coded):
    region = coded((2, 2, 2), {4: 6})
    first, _, last = region.nodes
    assert last.rest("POST", f"cluster/nodes/{last.name}/leave").status_code < 300
    region.wait_for(lambda: lifecycle_of(last) == "left")
    region.stop(last)
    with region.without(*first.disks):
        region.require_readable()
    region.wait_for_forms(large={2: 4}, small=THREE_COPIES)


def test_pieces_move_apart_when_two_folders_come_onto_one_file_system(coded, monkeypatch):
    region = coded((5,), {2: 4})
    first, second = (path.parents[3] for path in region.files("object-0")[:2])
    monkeypatch.setattr(
        disk_probes,
        "space_at",
        lambda path: own_file_system(first if path == str(second) else path),
    )
    region.wait_for(
        lambda: {first, second} - {path.parents[3] for path in region.files("object-0")}
    )
    assert region.form("object-0") == {2: 4}


def test_lower_protection_does_without_a_dead_disk(coded):
    region = coded((4,), {2: 4})
    region.pull(region.files("object-0")[0].parents[3])
    region.protect(disks=1)
    region.wait_for_forms(large={2: 3}, small={1: 2})
    region.wait(6)
    assert region.up[0].api("GET", "protection/progress")["is_done"]
