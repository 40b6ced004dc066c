"""Majorities intersect, and a tracker never says yes too early.

Kills: a majority off by one, an answer counted twice, a stranger counted.
"""

from hypothesis import given
from hypothesis import strategies as st

from cluster.core.config import ReplicationMode
from replication.log.core.consistency_and_quorum_sizes import AckTracker, acks_needed

members = st.integers(1, 50)


@given(members)
def test_two_majorities_always_share_a_member(count):
    assert 2 * acks_needed(ReplicationMode.QUORUM, count) > count


@given(members)
def test_quorum_is_the_smallest_majority(count):
    assert 2 * (acks_needed(ReplicationMode.QUORUM, count) - 1) <= count


@given(members)
def test_required_acks_grow_from_async_to_quorum_to_sync(count):
    asynchronous, quorum, synchronous = (
        acks_needed(mode, count)
        for mode in (
            ReplicationMode.ASYNCHRONOUS,
            ReplicationMode.QUORUM,
            ReplicationMode.SYNCHRONOUS,
        )
    )
    assert asynchronous == 1 <= quorum <= synchronous == count


nodes = st.sampled_from(["a", "b", "c", "d", "stranger"])
steps = st.lists(st.tuples(st.sampled_from(["ack", "fail"]), nodes), max_size=12)


@given(st.integers(1, 4), st.lists(nodes, max_size=8), st.sampled_from("abcd"))
def test_acks_from_member_that_lost_its_disk_never_count(needed, acks, lost):
    tracker = AckTracker(needed=needed, members=["a", "b", "c", "d"])
    for node in acks:
        tracker.ack(node)
    tracker.revoke_ack(lost)
    tracker.ack(lost)
    assert tracker.acked_count == len(set(acks) - {lost, "stranger"})


@given(st.integers(1, 4), steps)
def test_tracker_counts_only_first_response_of_each_member(needed, answers):
    tracker = AckTracker(needed=needed, members=["a", "b", "c", "d"])
    first = {}
    for kind, node in answers:
        getattr(tracker, kind)(node)
        if node != "stranger":
            first.setdefault(node, kind)
        acked = sum(kind == "ack" for kind in first.values())
        left = 4 - len(first)
        assert tracker.acked_count == acked
        if acked >= needed:
            assert tracker.state == "reached"
        else:
            assert tracker.state == ("pending" if acked + left >= needed else "impossible")
