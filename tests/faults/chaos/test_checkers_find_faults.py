"""The checkers detect each deliberately broken node, and pass intact ones."""

import pytest

from tests.faults.chaos import faults
from tests.faults.chaos.durations import CALM_SECONDS
from tests.faults.chaos.workload import wait_sent

# Enough for a fault that shows in one key of some.
OPERATIONS = 400
FOUND_BY = {
    "forgets-a-write": ("lost", "differ", "lack it", "version"),
    "resurrects": ("came back", "differ", "lack it", "version"),
    "prefers-its-own": ("lost", "differ", "lack it", "came back"),
    "acknowledges-alone": ("lack it",),
}


def partition_and_heal(experiment):
    """Part the nodes before they notice, look, and let them find each other again."""
    experiment.work_through(OPERATIONS)
    with faults.partitioned(experiment.cluster, [0], [1], [2]):
        experiment.work(CALM_SECONDS)
        experiment.look(experiment.cluster.all)
    experiment.work(CALM_SECONDS)
    experiment.workload.rest()
    wait_sent(experiment.cluster)


@pytest.mark.parametrize("mutant", FOUND_BY)
def test_consistency_checkers_detect_deliberately_broken_node(run, mutant):
    with run("quorum", mutant=mutant, load={"weights": (45, 30, 20, 5)}) as experiment:
        partition_and_heal(experiment)
        experiment.show()
    with pytest.raises(AssertionError) as caught:
        experiment.check()
    assert any(words in str(caught.value) for words in FOUND_BY[mutant]), str(caught.value)


def test_consistency_checkers_pass_on_correct_nodes(run):
    with run("quorum") as experiment:
        partition_and_heal(experiment)
        experiment.converge()
    experiment.check()
