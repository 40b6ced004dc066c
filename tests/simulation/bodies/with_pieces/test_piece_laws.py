"""The laws of copies hold for pieces too, by disks and by nodes."""

import pytest

from tests.simulation.bodies.with_pieces import piece_schedules
from tests.simulation.seeds import seeds


@pytest.mark.parametrize("seed", seeds(70))
def test_faults_break_no_law_and_bodies_come_to_rest_in_their_final_form(seed):
    piece_schedules.run_schedule(seed)


@pytest.mark.parametrize("seed", seeds(100))
def test_nodes_with_different_maps_never_drop_or_move_too_much(seed):
    piece_schedules.run_rival_forms(seed)


@pytest.mark.parametrize("seed", seeds(3))
def test_nearly_full_nodes_code_all_bodies_in_whatever_order_each_begins(seed):
    piece_schedules.run_tight_coding(seed)


@pytest.mark.parametrize("seed", seeds(14))
def test_bodies_get_copies_while_one_full_disk_prevents_their_code(seed):
    piece_schedules.run_one_full_disk(seed)


@pytest.mark.parametrize("seed", seeds(3))
def test_bodies_get_further_copies_while_one_full_node_prevents_their_code(seed):
    piece_schedules.run_one_full_node(seed)
