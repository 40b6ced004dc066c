"""Disks are replaced while other nodes lag: every majority still has each confirmed write."""

import pytest

from tests.simulation import aftermath
from tests.simulation.new_disk_schedules import confirmed_writes_meet_every_majority, run_schedule
from tests.simulation.seeds import seeds


@pytest.mark.parametrize("seed", seeds(150))
def test_confirmed_writes_survive_new_disks_one_at_a_time(seed):
    region = run_schedule(seed)
    region.settle()
    confirmed_writes_meet_every_majority(region)
    aftermath.check_all(region)
