"""Two regions of two nodes each, a WAN between them, and writers of the same keys on all four."""

import pytest

from tests.faults.chaos import checkers, faults
from tests.faults.chaos.pairs import conflicts_of, decide_by
from tests.faults.chaos.workload import wait_converged
from tests.helpers.nodes.cluster import wait_until

REGIONS = ("us-east-1", "eu-west-1")
EAST, WEST = (0, 1), (2, 3)
PLAN = {
    "nodes": 4,
    "regions": REGIONS,
    # The clients delete more than a person would.
    "settings": (("RS3GW_DELETE_GUARD_COUNT", "0"),),
}
LOAD = {
    "clients_per_node": 1,
    "weights": (50, 15, 30, 5),
    "sizes_bytes": (200, 3_000, 20_000),
    "think_seconds": (0.05, 0.15),
}
WORK_SECONDS = 10
OUTAGE_SECONDS, QUICK_OUTAGE_SECONDS = 60, 10
EQUAL_SECONDS = 180
FIRST, SECOND = b"the first write, and the longer one", b"the second write"
WINNERS = {
    "last_write_wins": ("", SECOND, {"second"}),
    "first_write_wins": ("", FIRST, {"first"}),
    "vector_clock_merge": ("", SECOND, {"first", "second"}),
    "custom": ("largest; newest", FIRST, {"first"}),
}


def end(experiment):
    """Let the clients rest until all four nodes are equal, and count what those had to decide."""
    cluster, buckets = experiment.cluster, experiment.buckets
    experiment.workload.rest()
    experiment.figures.convergence_seconds = wait_converged(cluster, buckets, EQUAL_SECONDS)
    experiment.figures.conflicts = conflicts_of(cluster, EAST[0], buckets)
    experiment.show()
    experiment.has_recovered = True


def shown(cluster, node, bucket, key):
    """Return the bytes of an object and the names of its metadata."""
    answer = cluster.send(node, "GET", bucket, key)
    prefix = "x-amz-meta-"
    names = {name.removeprefix(prefix) for name in answer.headers if name.startswith(prefix)}
    return answer.body, names


def write_during_partition(cluster, bucket, key):
    """Write a key in both regions while neither hears the other, the eastern one first."""
    with faults.partitioned(cluster, EAST, WEST):
        for node, name, body in ((EAST[1], "first", FIRST), (WEST[1], "second", SECOND)):
            headers = {f"x-amz-meta-{name}": "1"}
            assert cluster.send(node, "PUT", bucket, key, body=body, headers=headers).status == 200


@pytest.mark.parametrize("strategy", WINNERS)
@pytest.mark.documented_as("clients write in both regions")
def test_concurrent_writes_in_both_regions_converge(run, strategy):
    resolver, body, names = WINNERS[strategy]
    with run("async", **PLAN, load=LOAD) as experiment:
        cluster, buckets = experiment.cluster, experiment.buckets
        experiment.figures.strategy = strategy
        decide_by(cluster, buckets, strategy, resolver)
        experiment.work(WORK_SECONDS)
        end(experiment)
    experiment.check()
    assert experiment.figures.conflicts, "no two writes of a key were concurrent"
    write_during_partition(cluster, buckets[0], "kept-by-rule")
    for node in cluster.all:
        wait_until(
            lambda node=node: shown(cluster, node, buckets[0], "kept-by-rule") == (body, names),
            EQUAL_SECONDS,
            f"node {node} shows the winner of {strategy}",
        )


def test_regions_converge_after_partition(run, request):
    is_quick = request.config.getoption("--quick")
    seconds = QUICK_OUTAGE_SECONDS if is_quick else OUTAGE_SECONDS
    with run("async", **PLAN, load=LOAD) as experiment:
        experiment.figures.scenario = f"regions are cut off for {seconds} s"
        experiment.figures.strategy = "last_write_wins"
        experiment.work(WORK_SECONDS)
        with faults.partitioned(experiment.cluster, EAST, WEST):
            apart = experiment.work(seconds)
            experiment.workload.rest()
        experiment.require(checkers.all_accepted(experiment.history, EAST + WEST, *apart))
        end(experiment)
    experiment.check()


def test_filtered_objects_stay_in_source_region(run):
    with run("async", **PLAN, load=LOAD) as experiment:
        cluster, bucket = experiment.cluster, experiment.buckets[0]
        experiment.workload.rest()
        assert cluster.send(EAST[0], "PUT", bucket, "home", body=FIRST).status == 200
        assert cluster.send(EAST[0], "PUT", bucket, "known", body=SECOND).status == 200
        for node in WEST:
            wait_until(
                lambda node=node: cluster.send(node, "GET", bucket, "known").body == SECOND,
                EQUAL_SECONDS,
                f"node {node} has what the filter lets through",
            )
            assert cluster.send(node, "HEAD", bucket, "home").status == 404
