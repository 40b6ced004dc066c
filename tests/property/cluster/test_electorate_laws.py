"""Any two quorums intersect."""

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.core.voting_sets import (
    Electorate,
    is_change_acknowledged,
    joining_ids_from_header,
    member_sets_from_header,
)

NODES = st.frozensets(st.sampled_from("abcdefg"), min_size=1)


@settings(max_examples=300)
@given(NODES, NODES, NODES, NODES, NODES)
def test_quorums_overlap_across_membership_change(before, after, one, two, three):
    """Quorums of nodes that know of a change and of those that do not intersect."""
    old, joint = Electorate(before), Electorate(after, before)
    if old.is_reached(one) and joint.is_reached(two):
        assert one & two
    if joint.is_reached(two) and Electorate(after).is_reached(three):
        assert two & three


@settings(max_examples=300)
@given(NODES, NODES, NODES, NODES)
def test_membership_change_commits_only_if_known_in_every_old_majority(
    before, after, knowing, acks
):
    joint = Electorate(after, before)
    if is_change_acknowledged(joint, knowing) and Electorate(before).is_reached(acks):
        assert knowing & acks


@given(NODES, st.just(frozenset()) | NODES, st.just(frozenset()) | NODES)
def test_member_sets_round_trip_through_header(current, settled, joining):
    electorate = Electorate(current, settled, joining=joining)
    header = electorate.to_header()
    assert member_sets_from_header(header) == tuple(s for s, _ in electorate.sets())
    assert joining_ids_from_header(header) == joining


@given(NODES, NODES, NODES)
def test_joining_member_counts_in_quorum_size_but_cannot_vote(current, joining, nodes):
    is_reached = Electorate(current, joining=joining).is_reached(nodes)
    assert is_reached == (2 * len(current & nodes - joining) > len(current))


def test_empty_header_yields_no_member_sets():
    assert member_sets_from_header("") == ()
    assert member_sets_from_header(",;") == ()


@given(NODES, st.integers(0, 3), NODES)
def test_never_contacted_members_count_in_quorum_size(current, unmet, nodes):
    is_reached = Electorate(current, unmet=unmet).is_reached(nodes)
    assert is_reached == (2 * len(current & nodes) > len(current) + unmet)
