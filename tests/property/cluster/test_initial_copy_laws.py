"""A node with a new disk copies every confirmed write, whichever nodes are lost or lag."""

from itertools import combinations

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.core.copy_sources import PendingSources, pending_sources, pending_sources_from_label
from cluster.core.voting_sets import majority

NAMES = "abcdefg"


@settings(max_examples=200)
@given(st.integers(2, 7), st.data())
def test_initial_copy_sources_hold_every_quorum_confirmed_write(size, data):
    members = frozenset(NAMES[:size])
    copied = data.draw(st.frozensets(st.sampled_from(sorted(members - {"a"}))))
    missing = pending_sources("a", [members], copied)
    writes = [frozenset(found) for found in combinations(members, majority(size))]
    is_safe = all((write - {"a"}) & copied for write in writes)
    assert (missing is None) == is_safe
    if missing is not None:
        assert pending_sources("a", [members], copied.union(missing.nodes[: missing.count])) is None


def test_initial_copy_in_three_member_cluster_needs_two_sources():
    three = frozenset("abc")
    assert pending_sources("a", [three], {"b"}) == PendingSources(1, ("c",))
    assert pending_sources("d", [three], {"b"}) == PendingSources(1, ("a", "c"))
    assert pending_sources("d", [three], {"b", "c"}) is None


def test_membership_change_needs_sources_from_old_and_new_sets():
    before, after = frozenset("abcde"), frozenset("abc")
    assert pending_sources("a", [after, before], {"b", "c"}) == PendingSources(1, ("d", "e"))
    assert pending_sources("a", [after, before], {"b", "c", "d"}) is None


def test_single_node_needs_no_initial_copy_sources():
    assert pending_sources("a", [frozenset("a")], ()) is None
    assert pending_sources("a", [], ()) is None


@given(st.integers(1, 9), st.lists(st.sampled_from(NAMES), min_size=1, unique=True))
def test_pending_copy_sources_round_trip_through_node_label(count, nodes):
    waits = PendingSources(count, tuple(nodes))
    assert pending_sources_from_label(waits.to_label()) == waits


def test_malformed_pending_sources_label_parses_as_none():
    for text in ("", "1:", "x:a", ":a", "a,b"):
        assert pending_sources_from_label(text) is None
