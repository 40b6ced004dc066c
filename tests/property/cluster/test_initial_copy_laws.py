"""A node with a new disk has whatever a majority confirmed, whoever was lost or is behind."""

from itertools import combinations

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.core.electorate import majority
from cluster.core.initial_copy import Awaited, awaited, awaited_from_label

NAMES = "abcdefg"


@settings(max_examples=200)
@given(st.integers(2, 7), st.data())
def test_of_those_that_were_copied_one_has_each_confirmed_write(size, data):
    members = frozenset(NAMES[:size])
    copied = data.draw(st.frozensets(st.sampled_from(sorted(members - {"a"}))))
    missing = awaited("a", [members], copied)
    writes = [frozenset(found) for found in combinations(members, majority(size))]
    is_safe = all((write - {"a"}) & copied for write in writes)
    assert (missing is None) == is_safe
    if missing is not None:
        assert awaited("a", [members], copied.union(missing.nodes[: missing.count])) is None


def test_three_members_need_both_others_and_a_newcomer_needs_two_of_them():
    three = frozenset("abc")
    assert awaited("a", [three], {"b"}) == Awaited(1, ("c",))
    assert awaited("d", [three], {"b"}) == Awaited(1, ("a", "c"))
    assert awaited("d", [three], {"b", "c"}) is None


def test_a_change_of_the_members_asks_for_enough_of_those_before_and_after():
    before, after = frozenset("abcde"), frozenset("abc")
    assert awaited("a", [after, before], {"b", "c"}) == Awaited(1, ("d", "e"))
    assert awaited("a", [after, before], {"b", "c", "d"}) is None


def test_a_node_alone_waits_for_nobody():
    assert awaited("a", [frozenset("a")], ()) is None
    assert awaited("a", [], ()) is None


@given(st.integers(1, 9), st.lists(st.sampled_from(NAMES), min_size=1, unique=True))
def test_whom_a_node_waits_for_survives_its_label(count, nodes):
    waits = Awaited(count, tuple(nodes))
    assert awaited_from_label(waits.to_label()) == waits


def test_a_label_that_says_nothing_is_nobody():
    for text in ("", "1:", "x:a", ":a", "a,b"):
        assert awaited_from_label(text) is None
