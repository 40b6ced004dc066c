"""Partitions, one-way links, and links that drop, duplicate and delay packets."""

import time

import pytest

from tests.faults.chaos import checkers, faults
from tests.faults.chaos.durations import CALM_SECONDS, FAULT_SECONDS
from tests.faults.chaos.partitions import expect_sides, split

MODES = ("async", "quorum", "sync")
# TCP repeats a lost packet after 13 seconds, and then not before 25.
LONG_CUT_SECONDS = 14


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("one node of three is cut off")
def test_cluster_survives_two_one_partition(run, mode):
    with run(mode) as experiment:
        split(experiment, [0, 1], [2])
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("all nodes are cut off from each other")
def test_cluster_survives_isolation_of_every_node(run, mode):
    with run(mode) as experiment:
        experiment.work(CALM_SECONDS)
        with faults.partitioned(experiment.cluster, [0], [1], [2]):
            for node in experiment.cluster.all:
                experiment.detect(experiment.cluster.all, by=[node])
            expect_sides(experiment, [], [0, 1, 2], *experiment.work(FAULT_SECONDS))
            experiment.look(experiment.cluster.all)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()


def test_cluster_accepts_writes_again_after_a_long_cut(run):
    with run("sync") as experiment:
        experiment.work(CALM_SECONDS)
        with faults.partitioned(experiment.cluster, [0], [1], [2]):
            experiment.work(LONG_CUT_SECONDS)
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
def test_cluster_survives_partial_partition(run, mode):
    with run(mode) as experiment:
        experiment.work(CALM_SECONDS)
        with faults.bridged(experiment.cluster, 0, 2):
            experiment.work(FAULT_SECONDS)
            window = experiment.work(FAULT_SECONDS)
            experiment.look(experiment.cluster.all)
        if mode != "sync":
            # Either of them is a majority together with the third.
            accepted = checkers.all_accepted(experiment.history, [0, 1, 2], *window)
            experiment.require(accepted)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("fault", [faults.mute, faults.deaf], ids=["mute", "deaf"])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("one node is cut off in one direction")
def test_cluster_survives_one_way_partition(run, mode, fault):
    with run(mode) as experiment:
        experiment.work(CALM_SECONDS)
        struck = time.monotonic()
        with fault(experiment.cluster, 2):
            experiment.work(2 * FAULT_SECONDS)
            experiment.look(experiment.cluster.all)
        if mode != "sync":
            gap = checkers.write_gap_seconds(experiment.history, [0, 1], struck)
            experiment.figures.gap_seconds = gap
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("percent", [10, 30])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("the network loses 10 or 30 % of all packets")
def test_cluster_survives_packet_loss(run, mode, percent):
    with run(mode) as experiment:
        struck, _ = experiment.work(CALM_SECONDS)
        with faults.lossy(experiment.cluster, percent / 100):
            experiment.work(2 * FAULT_SECONDS)
            experiment.look(experiment.cluster.all)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.figures.gap_seconds = checkers.write_gap_seconds(
        experiment.history, experiment.cluster.all, struck
    )
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("the network of one node has 80 ms and 2 Mbit/s")
def test_cluster_survives_slow_link(run, mode):
    with run(mode) as experiment:
        struck, _ = experiment.work(CALM_SECONDS)
        with faults.slow(experiment.cluster, 2, delay_ms=80, jitter_ms=40, kbit=2000):
            experiment.work(2 * FAULT_SECONDS)
            experiment.look(experiment.cluster.all)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.figures.gap_seconds = checkers.write_gap_seconds(experiment.history, [0, 1], struck)
    experiment.check()
