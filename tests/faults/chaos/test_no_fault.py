"""Without a fault, every node shows every acknowledged change, and one conditional write wins."""

import pytest

from tests.faults.chaos.one_store import stories

MODES = ("async", "quorum", "sync")
TOURS, RACES = 2, 10
# Long enough for nodes to conclude that nobody writes.
QUIET_SECONDS = 3.0


@pytest.mark.parametrize("mode", MODES)
def test_healthy_region_behaves_as_one_store(run, mode):
    with run(mode, is_hasty=False) as experiment:
        for _ in range(TOURS):
            experiment.require(experiment.tour.run())
        experiment.require(experiment.tour.run(stories.RACES * RACES))
        experiment.workload.rest()
        # Now no other client's request makes a node catch up.
        experiment.require(experiment.tour.run(visitors=1))
        for story in (stories.write_and_delete, stories.race_to_create):
            experiment.require(experiment.tour.run([story], quiet_seconds=QUIET_SECONDS))
        experiment.converge()
    experiment.check(had_faults=False)
