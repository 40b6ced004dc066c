"""No step lowers a body's protection below what is wanted, and no count is too good."""

import random

import pytest

from tests.simulation.bodies.fault_schedules import run_rival_drops, run_schedule, run_tight_rebuild
from tests.simulation.bodies.keeper_region import KeeperRegion
from tests.simulation.bodies.layouts import UNIT_BYTES, Layout
from tests.simulation.seeds import seeds


@pytest.mark.parametrize("seed", seeds(100))
def test_faults_break_no_law_and_bodies_come_to_rest_on_their_holders(seed):
    run_schedule(seed)


@pytest.mark.parametrize("seed", seeds(60))
def test_nodes_with_different_maps_never_drop_too_many_copies(seed):
    run_rival_drops(seed)


@pytest.mark.parametrize("seed", seeds(20))
def test_node_with_room_stands_in_for_nearly_full_ones(seed):
    run_tight_rebuild(seed)


@pytest.mark.parametrize("units", [(48, 48, 48, 144), (48, 48, 96, 96, 192)], ids=str)
@pytest.mark.parametrize("seed", seeds(2))
def test_unequal_nodes_fill_to_nine_tenths_with_all_copies(units, seed):
    region, rng = KeeperRegion(Layout(2, units)), random.Random(seed)
    while region.write(rng.choice(region.up), rng.randint(UNIT_BYTES // 2, 3 * UNIT_BYTES // 2)):
        pass
    region.settle()
    assert sum(region.sizes.values()) >= 0.9 * sum(units) * UNIT_BYTES / 2
    assert {len(region.nodes_with(body)) for body in region.needed} == {2}
