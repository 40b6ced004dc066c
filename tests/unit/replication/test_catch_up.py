"""What a node lacks that was away, and when it has waited long enough for it."""

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.applied import AppliedRanges
from replication.repair.core.catch_up import (
    ALONE_SECONDS_MAX,
    MOMENT_SECONDS,
    QUESTIONS_MAX,
    CatchUp,
    count,
    lack_of,
    still_lacking,
)

WRITER = 7
WAIT_SECONDS = 30.0
NUMBERS = st.sets(st.integers(1, 12))


def applied(*numbers):
    return {WRITER: AppliedRanges().add_all(numbers)}


def numbers_in(lack):
    return {n for low, high in lack.get(WRITER, ()) for n in range(low, high + 1)}


@given(NUMBERS, st.dictionaries(st.sampled_from("abc"), NUMBERS), st.integers(1, 3), NUMBERS)
def test_what_is_lacking_is_what_enough_others_have_and_this_node_has_not(
    own, theirs, holders_min, arrived
):
    told = {node_id: applied(*numbers) for node_id, numbers in theirs.items()}
    lack = lack_of(applied(*own), told, lambda holders: len(holders) >= holders_min)
    wanted = {
        n for n in range(1, 13) if sum(n in has for has in theirs.values()) >= holders_min
    } - own

    assert numbers_in(lack) == wanted
    assert count(lack) == len(wanted)
    assert numbers_in(still_lacking(lack, applied(*own, *arrived))) == wanted - arrived


def test_a_node_that_missed_nothing_is_done_with_the_first_answer():
    node = CatchUp(100.0, WAIT_SECONDS)
    assert node.explain(100.0).startswith("catching up")
    node.record(applied(1, 2), {"b": applied(1, 2)}, 100.1)

    assert node.is_over and node.explain(100.1) == ""


def test_a_node_waits_for_what_there_was_and_says_how_much_that_is():
    node = CatchUp(0.0, WAIT_SECONDS)
    node.record(applied(1), {"b": applied(*range(1, 10))}, 0.1)
    assert "lacks 8 changes that b has" in node.explain(0.1)
    assert f"within {WAIT_SECONDS:.0f} s" in node.explain(0.1)

    node.settle(applied(*range(1, 9)), 0.5)
    assert not node.is_over
    node.settle(applied(*range(1, 10)), 0.6)
    assert node.is_over


def test_after_a_long_wait_the_others_are_asked_again_but_not_for_ever():
    node, now, seq = CatchUp(0.0, WAIT_SECONDS), 0.0, 0
    for _ in range(QUESTIONS_MAX):
        assert node.has_to_ask
        seq += 10
        node.record(applied(*range(1, seq - 9)), {"b": applied(*range(1, seq + 1))}, now)
        now += 2 * MOMENT_SECONDS
        node.settle(applied(*range(1, seq + 1)), now)

    assert node.is_over


def test_a_lone_survivor_serves_after_a_while():
    node = CatchUp(0.0, WAIT_SECONDS)
    node.record(applied(1), {}, ALONE_SECONDS_MAX - 0.1)
    assert node.has_to_ask and "in 1 s" in node.explain(ALONE_SECONDS_MAX - 0.1)
    node.record(applied(1), {}, ALONE_SECONDS_MAX)
    assert node.is_over


def test_what_does_not_arrive_is_waited_for_only_while_something_else_does():
    node = CatchUp(0.0, WAIT_SECONDS)
    node.record(applied(), {"b": applied(1, 2)}, 0.0)
    node.settle(applied(2), WAIT_SECONDS - 1)
    node.settle(applied(2), 2 * WAIT_SECONDS - 2)
    assert not node.is_over
    node.settle(applied(2), 2 * WAIT_SECONDS - 1)
    assert node.is_over


def test_a_node_that_was_cut_off_waits_no_longer_than_that_whatever_arrives():
    node = CatchUp(0.0, WAIT_SECONDS, is_serving=True)
    node.record(applied(), {"b": applied(1, 2)}, 0.0)
    node.settle(applied(2), WAIT_SECONDS)
    assert node.is_over
