"""Five nodes: a partition of two from three, and many faults at once."""

import contextlib

import pytest

from tests.faults.chaos import faults
from tests.faults.chaos.durations import CALM_SECONDS, FAULT_SECONDS
from tests.faults.chaos.partitions import split

MODES = ("async", "quorum", "sync")


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("two nodes of five are cut off")
def test_cluster_survives_three_two_partition(run, mode):
    with run(mode, nodes=5, load={"clients_per_node": 1}) as experiment:
        split(experiment, [0, 1, 2], [3, 4])
    experiment.check()


@pytest.mark.parametrize("mode", ["async", "quorum"])
def test_cluster_survives_simultaneous_faults(run, mode):
    with run(mode, nodes=5, load={"clients_per_node": 1}) as experiment:
        cluster = experiment.cluster
        experiment.work(CALM_SECONDS)
        with contextlib.ExitStack() as stack:
            for fault in (
                faults.without_broker(cluster, 0),
                faults.without_worker(cluster, 1),
                faults.full_disk(cluster, 2),
                faults.drifting_clock(cluster, 3, 2.0),
                faults.lossy(cluster, 0.1),
                faults.killed(cluster, 4),
            ):
                stack.enter_context(fault)
            experiment.work(2 * FAULT_SECONDS)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()
