"""With default settings, every node accepts writes within two heartbeats after a cut has ended."""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests.faults.chaos import faults
from tests.faults.chaos.durations import CALM_SECONDS
from tests.helpers.servers import patience

DEFAULT_HEARTBEAT_SECONDS = 5
RETRY_PAUSE_SECONDS = 0.2
# Clients write slowly, because they only have to keep requests under way in every web process.
LOAD = {"think_seconds": (0.1, 0.3)}


def isolate_all(cluster):
    return faults.partitioned(cluster, [0], [1], [2])


def isolate_one(cluster):
    return faults.partitioned(cluster, [0, 1], [2])


def seconds_until_writes_work(experiment, ended_at, node):
    """Return the seconds from the end of a fault until a node has accepted a round of writes."""
    while not experiment.tour.accepts_writes(node) and time.monotonic() < ended_at + 60:
        time.sleep(RETRY_PAUSE_SECONDS)
    return round(time.monotonic() - ended_at, 1)


# TCP repeats a lost packet after 13 seconds, and then not before 25. Within a minute, circuit
# breakers open and their waits grow.
@pytest.mark.parametrize(
    ("mode", "fault", "seconds"),
    [
        pytest.param("sync", isolate_all, 14, id="sync-all-14s"),
        pytest.param("sync", partial(faults.mute, node=2), 14, id="sync-mute-14s"),
        pytest.param("sync", partial(faults.frozen, node=2), 20, id="sync-frozen-20s"),
        pytest.param("quorum", partial(faults.deaf, node=2), 14, id="quorum-deaf-14s"),
        pytest.param("quorum", isolate_one, 60, id="quorum-one-60s"),
    ],
)
def test_writes_work_within_two_heartbeats_after_a_cut(run, record_property, mode, fault, seconds):
    with run(mode, is_hasty=False, load=LOAD) as experiment:
        cluster = experiment.cluster
        experiment.work(CALM_SECONDS)
        with fault(cluster):
            time.sleep(seconds)
        measure = partial(seconds_until_writes_work, experiment, time.monotonic())
        with ThreadPoolExecutor(len(cluster.all)) as pool:
            waits = list(pool.map(measure, cluster.all))
        record_property("seconds_until_writes_work", waits)
        assert max(waits) <= 2 * DEFAULT_HEARTBEAT_SECONDS * patience()
        # These clients never retry. They send parts, conditional writes and settings, and read.
        experiment.require(experiment.tour.run())
        experiment.converge()
    experiment.check()
