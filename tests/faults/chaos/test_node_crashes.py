"""Nodes that are killed, lose power, or freeze."""

import time

import pytest

from tests.faults.chaos import checkers, faults
from tests.faults.chaos.durations import CALM_SECONDS, FAULT_SECONDS
from tests.faults.chaos.experiment import CONVERGENCE_SECONDS_MAX
from tests.faults.chaos.region import TIMEOUT_SECONDS

MODES = ("async", "quorum", "sync")
VICTIM, OTHERS = 2, (0, 1)


def expect_table(experiment, nodes, begin, end):
    """With a node gone sync refuses; async and quorum go on; everybody reads."""
    if experiment.mode == "sync":
        experiment.require(checkers.all_refused(experiment.history, nodes, begin, end))
    else:
        experiment.require(checkers.all_accepted(experiment.history, nodes, begin, end))
    experiment.require(checkers.all_read(experiment.history, nodes, begin, end))


def check_during_outage(experiment, struck):
    """Measure and check what the others do while the victim is away."""
    experiment.detect([VICTIM], by=OTHERS)
    expect_table(experiment, OTHERS, *experiment.work(FAULT_SECONDS))
    if experiment.mode != "sync":
        gap = checkers.write_gap_seconds(experiment.history, OTHERS, struck)
        experiment.figures.gap_seconds = gap
    experiment.look(OTHERS)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("one node of three is killed")
def test_cluster_survives_one_killed_node(run, mode):
    with run(mode) as experiment:
        experiment.work(CALM_SECONDS)
        struck = time.monotonic()
        with faults.killed(experiment.cluster, VICTIM):
            check_during_outage(experiment, struck)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("one node of three hangs")
def test_cluster_survives_long_freeze_of_one_node(run, mode):
    with run(mode) as experiment:
        experiment.work(CALM_SECONDS)
        struck = time.monotonic()
        with faults.frozen(experiment.cluster, VICTIM):
            check_during_outage(experiment, struck)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("one node hangs for a moment")
def test_short_pause_does_not_mark_node_failed(run, mode):
    with run(mode) as experiment:
        cluster = experiment.cluster
        experiment.work(CALM_SECONDS)
        seen = set()
        with faults.frozen(cluster, VICTIM):
            begin = time.monotonic()
            while time.monotonic() - begin < TIMEOUT_SECONDS / 2:
                seen.add(cluster.liveness(0)[VICTIM])
        _, end = experiment.work(2 * CALM_SECONDS)
        seen |= {cluster.liveness(node).get(VICTIM) for node in OTHERS}
        experiment.converge()
    assert "failed" not in seen
    experiment.figures.gap_seconds = checkers.write_gap_seconds(experiment.history, OTHERS, begin)
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("all nodes are killed")
def test_cluster_recovers_after_all_nodes_are_killed(run, mode):
    with run(mode) as experiment:
        experiment.work(2 * CALM_SECONDS)
        with faults.killed(experiment.cluster, *experiment.cluster.all):
            pass
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("all nodes lose power")
def test_cluster_recovers_after_total_power_loss(run, mode):
    with run(mode) as experiment:
        experiment.work(2 * CALM_SECONDS)
        with faults.power_lost(experiment.cluster, *experiment.cluster.all):
            pass
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("mode", ["async", "quorum"])
@pytest.mark.documented_as("a disk is replaced by an empty one")
def test_cluster_survives_disk_replacement(run, mode):
    with run(mode) as experiment:
        cluster = experiment.cluster
        experiment.work(2 * CALM_SECONDS)
        if mode == "async":
            # What only the lost disk had is lost; wait until others have it.
            experiment.converge()
            experiment.workload.go_on()
        with faults.replaced_disk(cluster, VICTIM):
            experiment.work(CALM_SECONDS)
        cluster.wait_ready(VICTIM)
        experiment.work(2 * CALM_SECONDS)
        # All that the others wrote while it joined waits for it.
        experiment.converge(3 * CONVERGENCE_SECONDS_MAX)
    experiment.check(but=[VICTIM])
