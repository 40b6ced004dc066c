"""Split a region in two, and check both sides."""

import time

from tests.faults.chaos import checkers, faults
from tests.faults.chaos.durations import CALM_SECONDS, FAULT_SECONDS
from tests.faults.chaos.region import COPIES


def expect_sides(experiment, majority, minority, begin, end):
    """The minority refuses quorum writes, the majority goes on; both read. Sync refuses on both."""
    told, refused, accepted = experiment.history, checkers.all_refused, checkers.all_accepted
    on_majority = refused if experiment.mode == "sync" else accepted
    on_minority = accepted if experiment.mode == "async" else refused
    if majority:
        experiment.require(on_majority(told, majority, begin, end))
    experiment.require(on_minority(told, minority, begin, end))
    # All copies of a large body may be on the other side.
    if majority:
        may_lack = len(minority) >= COPIES
        experiment.require(checkers.all_read(told, majority, begin, end, lacks_bodies=may_lack))
    experiment.require(checkers.all_read(told, minority, begin, end, lacks_bodies=True))


def split(experiment, majority, minority):
    """Part the nodes, check both sides, and let them find each other again."""
    cluster = experiment.cluster
    experiment.work(CALM_SECONDS)
    struck = time.monotonic()
    with faults.partitioned(cluster, majority, minority):
        experiment.detect(minority, by=majority)
        experiment.detect(majority, by=minority)
        expect_sides(experiment, majority, minority, *experiment.work(FAULT_SECONDS))
        experiment.look(cluster.all)
    if experiment.mode != "sync":
        gap = checkers.write_gap_seconds(experiment.history, majority, struck)
        experiment.figures.gap_seconds = gap
    experiment.work(CALM_SECONDS)
    experiment.converge()
