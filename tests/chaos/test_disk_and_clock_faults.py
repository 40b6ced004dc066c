"""Disks that fill up or fail, clocks that are wrong, and services that die."""

import time

import pytest

from tests.chaos import checkers, faults
from tests.chaos.history import FAILED, doubted
from tests.probe.cluster import wait_until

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


def stored_since(experiment, node, since):
    """Return the writes that a node took after a moment, confirmed by others or not."""
    found = [op for op in experiment.history if op.is_write and op.node == node]
    return [op for op in found if op.start > since and op.outcome != FAILED and op.status]


def held_back(cluster, node):
    """Return how many events wait on a node, for time to pass or for a person."""
    names = "rs3gw_replication_events_parked", "rs3gw_replication_events_pending"
    return sum(value for name, value in cluster.metrics(node).items() if name.startswith(names))


@pytest.mark.parametrize("seconds", [HOUR_SECONDS, DAY_SECONDS], ids=["an-hour", "a-day"])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("a clock is an hour or a day ahead")
def test_writes_of_node_with_future_clock_are_held_back(run, mode, seconds):
    """The node's writes stay queued on it and are reported; the others are unaffected."""
    with run(mode) as experiment:
        # Its own clock has seen the future, and does not forget it.
        experiment.is_spoiled = True
        cluster = experiment.cluster
        experiment.work(CALM_SECONDS)
        with faults.wrong_clock(cluster, VICTIM, seconds):
            struck = time.monotonic()
            experiment.detect([VICTIM], by=OTHERS)
            window = experiment.work(FAULT_SECONDS)
            experiment.workload.rest()
        # A node that finds nobody to confirm a write soon takes none.
        is_any_held = bool(stored_since(experiment, VICTIM, struck))
        assert is_any_held or mode == "quorum"
        if is_any_held:
            wait_until(lambda: held_back(cluster, VICTIM), 30, "the node tells of what waits")
        experiment.show_alike(OTHERS)
    experiment.require(checkers.all_accepted(experiment.history, OTHERS, *window))
    experiment.check(history=doubted(experiment.history, VICTIM), but=[VICTIM])


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("Redis is flushed and killed")
def test_writes_continue_when_redis_is_flushed_and_killed(run, mode):
    with run(mode) as experiment:
        window = run_with_fault(
            experiment, faults.without_broker(experiment.cluster, *experiment.cluster.all)
        )
        accepted = checkers.all_accepted(experiment.history, experiment.cluster.all, *window)
        experiment.require(accepted)
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("a worker is killed")
def test_cluster_survives_worker_crash(run, mode):
    with run(mode) as experiment:
        run_with_fault(experiment, faults.without_worker(experiment.cluster, VICTIM))
    experiment.check()


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.documented_as("PostgreSQL restarts")
def test_cluster_survives_postgres_restart(run, mode):
    with run(mode, database="postgres") as experiment:
        window = run_with_fault(experiment, faults.without_database(experiment.cluster, VICTIM))
    refused = [
        op for op in experiment.history if op.node == VICTIM and window[0] < op.start < window[1]
    ]
    assert refused
    assert {op.status for op in refused if op.outcome != "ok"} <= {503, 0}
    experiment.check()
