"""Disks that fill up or fail, clocks that are wrong, and services that die."""

import math

import pytest

from tests.faults.chaos import checkers, faults
from tests.helpers.servers import wait_until

MODES = ("async", "quorum")
VICTIM, OTHERS = 2, (0, 1)
CALM_SECONDS, FAULT_SECONDS = 1.0, 3.0
HOUR_SECONDS, DAY_SECONDS = 3600, 86_400


def run_with_fault(experiment, fault):
    """Let clients work before, during and after a fault, and wait until it has left no trace."""
    experiment.work(CALM_SECONDS)
    with fault:
        begin, end = experiment.work(FAULT_SECONDS)
        experiment.look(OTHERS)
    experiment.work(CALM_SECONDS)
    experiment.converge()
    return begin, end


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("a disk is full")
def test_cluster_survives_full_disk(run, mode):
    with run(mode) as experiment:
        window = run_with_fault(experiment, faults.full_disk(experiment.cluster, VICTIM))
    told = [op for op in experiment.history if op.is_write and op.node == VICTIM]
    during = [op for op in told if window[0] < op.start and op.end < window[1]]
    assert during
    large = [op for op in during if op.outcome != "ok"]
    assert {op.status for op in large} <= {503, 507}
    experiment.require(checkers.all_read(experiment.history, OTHERS, *window))
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("a disk fails to sync")
def test_cluster_survives_fsync_errors(run, mode):
    with run(mode) as experiment:
        run_with_fault(experiment, faults.failing_disk(experiment.cluster, VICTIM))
    experiment.check()


@pytest.mark.parametrize("mode", ["quorum"])
def test_node_whose_disk_hangs_is_avoided_and_named(run, mode):
    with run(mode) as experiment:
        cluster = experiment.cluster
        experiment.work(CALM_SECONDS)
        cluster.disks[VICTIM].freeze()
        try:
            experiment.work(FAULT_SECONDS)
            wait_until(
                lambda: cluster.http(VICTIM, "/healthz/ready") == (503, "disk hangs"),
                seconds=30,
                what="the node says that its disk hangs",
            )
            assert cluster.http(VICTIM, "/any/key", method="PUT", body=b"x")[0] == 503
            wait_until(
                lambda: "has a disk that hangs" in str(cluster.api(OTHERS[0], "/api/overview")),
                seconds=30,
                what="another node names the disk",
            )
        finally:
            cluster.disks[VICTIM].thaw()
        cluster.wait_whole()
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
def test_cluster_survives_disk_write_errors(run, mode):
    with run(mode) as experiment:
        window = run_with_fault(
            experiment, faults.failing_disk(experiment.cluster, VICTIM, "write")
        )
    experiment.require(checkers.all_refused(experiment.history, [VICTIM], *window))
    experiment.require(checkers.all_read(experiment.history, OTHERS, *window))
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
def test_cluster_survives_disk_read_errors(run, mode):
    """Bodies that a node cannot read are fetched from a peer."""
    with run(mode) as experiment:
        fault = faults.failing_disk(experiment.cluster, VICTIM, "read", place="blobs")
        window = run_with_fault(experiment, fault)
    # It cannot send what it takes meanwhile either, so the only copy of that may be there.
    told = checkers.all_read(experiment.history, OTHERS, *window, lacks_bodies=True)
    experiment.require(told)
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
def test_cluster_survives_file_creation_errors(run, mode):
    with run(mode) as experiment:
        window = run_with_fault(experiment, faults.disk_without_names(experiment.cluster, VICTIM))
    experiment.require(checkers.all_read(experiment.history, OTHERS, *window))
    experiment.check()


@pytest.mark.parametrize("rate", [0.5, 2.0], ids=["slow", "fast"])
@pytest.mark.parametrize("mode", MODES)
def test_cluster_survives_clock_drift(run, mode, rate):
    with run(mode) as experiment:
        run_with_fault(experiment, faults.drifting_clock(experiment.cluster, VICTIM, rate))
    experiment.check()


@pytest.mark.parametrize("seconds", [HOUR_SECONDS, DAY_SECONDS], ids=["an-hour", "a-day"])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("a clock is an hour or a day behind")
def test_cluster_survives_clock_set_back(run, mode, seconds):
    with run(mode) as experiment:
        window = run_with_fault(
            experiment, faults.wrong_clock(experiment.cluster, VICTIM, -seconds)
        )
    if mode == "async":
        told = checkers.all_accepted(experiment.history, experiment.cluster.all, *window)
        experiment.require(told)
    experiment.check()


@pytest.mark.parametrize("seconds", [HOUR_SECONDS, DAY_SECONDS], ids=["an-hour", "a-day"])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("a clock is an hour or a day ahead")
def test_cluster_recovers_from_clock_that_was_ahead(run, mode, seconds):
    """The others are unaffected, and get all of the node's writes once its clock is right."""
    with run(mode) as experiment:
        experiment.work(CALM_SECONDS)
        with faults.wrong_clock(experiment.cluster, VICTIM, seconds):
            experiment.detect([VICTIM], by=OTHERS)
            window = experiment.work(FAULT_SECONDS)
        experiment.work(CALM_SECONDS)
        experiment.converge()
    experiment.require(checkers.all_accepted(experiment.history, OTHERS, *window))
    experiment.check()


def test_others_take_writes_while_a_clock_is_two_minutes_ahead(run):
    """The node is not cut off, so the others meet its timestamps on every key that it writes."""
    with run("quorum") as experiment:
        begin, _ = run_with_fault(experiment, faults.wrong_clock(experiment.cluster, VICTIM, 120))
    experiment.require(checkers.all_accepted(experiment.history, OTHERS, begin, math.inf))
    experiment.check()
