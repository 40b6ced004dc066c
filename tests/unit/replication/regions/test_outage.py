"""What an outage would mean, on regions small enough to count by hand."""

from cluster.core.config import ReplicationMode
from cluster.core.voting_sets import Electorate
from replication.regions.outages.core.outage_effects import (
    Backlog,
    BucketFacts,
    RegionFacts,
    predict_node_outage,
    predict_region_outage,
)
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import Tally

NAMES = ("a", "b", "c")
GROUPS = {frozenset(pair): Load(20, 200) for pair in ("ab", "ac", "bc")}
BUCKETS = (
    BucketFacts(name="loose", mode=ReplicationMode.ASYNCHRONOUS),
    BucketFacts(name="most", mode=ReplicationMode.QUORUM),
    BucketFacts(name="strict", mode=ReplicationMode.SYNCHRONOUS),
    BucketFacts(name="patient", mode=ReplicationMode.SYNCHRONOUS, degrade_after_seconds=60),
)


def region(**fields):
    values = {
        "electorate": Electorate(current=frozenset(NAMES)),
        "reachable": frozenset(NAMES),
        "buckets": BUCKETS,
        "copies": Tally(own="a", wanted_copies=2, groups=GROUPS, live=frozenset(NAMES)),
        "only_there": {"a": 7, "b": 0},
    }
    return RegionFacts(**{**values, **fields})


def test_outage_of_no_nodes_has_no_effect():
    found = predict_node_outage([], region())
    assert (found.has_majority, found.refusing, found.degrading) == (True, (), ())
    assert (found.single, found.unreadable) == (Load(), Load())


def test_losing_one_of_three_nodes_stops_only_synchronous_buckets():
    found = predict_node_outage(["a"], region())
    assert found.has_majority
    assert found.refusing == ("strict",)
    assert found.degrading == ("patient",)
    assert found.only_there == {"a": 7}
    assert found.single == Load(40, 400)
    assert found.unreadable == Load()


def test_losing_two_of_three_nodes_loses_majority_and_some_bodies():
    found = predict_node_outage(["a", "b"], region())
    assert found.refusing == ("most", "strict")
    assert found.single.bodies + found.unreadable.bodies == 60
    assert found.unreadable.bodies > 0


def test_outage_includes_members_already_down():
    found = predict_node_outage(["a"], region(reachable=frozenset({"a", "b"})))
    assert not found.has_majority


def test_region_outage_misses_backlog_and_new_writes():
    backlog = Backlog(
        destination="eu",
        size_bytes=1000,
        age_seconds=5,
        written_bytes_per_second=10,
        rate_bytes_per_second=60,
    )
    found = predict_region_outage(backlog, lasts_seconds=100)
    assert found.missing_seconds == 105
    assert found.missing_bytes == 2000
    assert found.catch_up_seconds == 40


def test_link_that_is_slower_than_its_writers_never_catches_up():
    slow = Backlog(destination="eu", written_bytes_per_second=10, rate_bytes_per_second=10)
    assert predict_region_outage(slow, lasts_seconds=100).catch_up_seconds is None
    assert predict_region_outage(Backlog(destination="eu"), lasts_seconds=100).catch_up_seconds == 0
