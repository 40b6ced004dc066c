"""Nodes that trim, forget, evict, lose disks and join again: deletes stay deleted.

`RS3GW_SIM_SCHEDULES` sets how many schedules run; `SEED=n` runs that one and tells its story.
"""

import os

import pytest

from tests.simulation import aftermath, tales
from tests.simulation.seeds import seeds
from tests.simulation.tombstone_schedules import run_schedule

SCHEDULES = int(os.environ.get("RS3GW_SIM_SCHEDULES", 250))
SCHEDULES_A_TEST = 25


def blocks():
    chosen = seeds(SCHEDULES)
    return [chosen[i : i + SCHEDULES_A_TEST] for i in range(0, len(chosen), SCHEDULES_A_TEST)]


@pytest.mark.parametrize("block", blocks(), ids=lambda block: f"{block[0]}-{block[-1]}")
def test_deletes_stay_deleted_and_metadata_stays_bounded(block):
    for seed in block:
        region = run_schedule(seed)
        try:
            aftermath.check_all(region)
        except AssertionError as error:
            raise AssertionError(f"make test-part PART=simulations SEED={seed}: {error}") from error


@pytest.mark.parametrize("seed", seeds(10))
@pytest.mark.parametrize(
    "tale", [tales.a_rival_is_on_its_way, tales.half_a_write_and_a_long_absence]
)
def test_delete_wins_over_delayed_write(tale, seed):
    region = run_schedule(seed, workload=tale)
    aftermath.check_all(region)
    assert not any(key == "a" for node in region.nodes.values() for _, _, key, _ in node.listing())
