"""The changes that a returning node lacks, and how long it waits for them."""

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.applied_sequences import AppliedRanges
from replication.repair.core.catch_up_state import (
    ALONE_SECONDS_MAX,
    FRESH_SECONDS,
    ROUNDS_MAX,
    CatchUp,
    count_changes,
    missing_ranges,
    remaining_missing_ranges,
)

WRITER = 7
WAIT_SECONDS = 30.0
NUMBERS = st.sets(st.integers(1, 12))


def applied(*numbers):
    return {WRITER: AppliedRanges().add_all(numbers)}


def numbers_in(lack):
    return {n for low, high in lack.get(WRITER, ()) for n in range(low, high + 1)}


@given(NUMBERS, st.dictionaries(st.sampled_from("abc"), NUMBERS), st.integers(1, 3), NUMBERS)
def test_missing_changes_are_those_held_by_enough_peers_but_not_locally(
    own, theirs, holders_min, arrived
):
    told = {node_id: applied(*numbers) for node_id, numbers in theirs.items()}
    lack = missing_ranges(applied(*own), told, lambda holders: len(holders) >= holders_min)
    wanted = {
        n for n in range(1, 13) if sum(n in has for has in theirs.values()) >= holders_min
    } - own

    assert numbers_in(lack) == wanted
    assert count_changes(lack) == len(wanted)
    assert numbers_in(remaining_missing_ranges(lack, applied(*own, *arrived))) == wanted - arrived


def test_up_to_date_node_finishes_catch_up_after_first_response():
    node = CatchUp(100.0, WAIT_SECONDS)
    assert node.explain(100.0).startswith("catching up")
    node.record(applied(1, 2), {"b": applied(1, 2)}, 100.1)

    assert node.is_over and node.explain(100.1) == ""


def test_catch_up_waits_for_missing_changes_and_reports_their_count():
    node = CatchUp(0.0, WAIT_SECONDS)
    node.record(applied(1), {"b": applied(*range(1, 10))}, 0.1)
    assert "lacks 8 changes that b has" in node.explain(0.1)
    assert f"within {WAIT_SECONDS:.0f} s" in node.explain(0.1)

    node.discard_arrived(applied(*range(1, 9)), 0.5)
    assert not node.is_over
    node.discard_arrived(applied(*range(1, 10)), 0.6)
    assert node.is_over


def test_slow_catch_up_queries_peers_again_a_limited_number_of_times():
    node, now, seq = CatchUp(0.0, WAIT_SECONDS), 0.0, 0
    for _ in range(ROUNDS_MAX):
        assert node.needs_peer_progress
        seq += 10
        node.record(applied(*range(1, seq - 9)), {"b": applied(*range(1, seq + 1))}, now)
        now += 2 * FRESH_SECONDS
        node.discard_arrived(applied(*range(1, seq + 1)), now)

    assert node.is_over


def test_node_without_reachable_peers_serves_after_timeout():
    node = CatchUp(0.0, WAIT_SECONDS)
    node.record(applied(1), {}, ALONE_SECONDS_MAX - 0.1)
    assert node.needs_peer_progress and "in 1 s" in node.explain(ALONE_SECONDS_MAX - 0.1)
    node.record(applied(1), {}, ALONE_SECONDS_MAX)
    assert node.is_over


def test_catch_up_times_out_only_without_progress():
    node = CatchUp(0.0, WAIT_SECONDS)
    node.record(applied(), {"b": applied(1, 2)}, 0.0)
    node.discard_arrived(applied(2), WAIT_SECONDS - 1)
    node.discard_arrived(applied(2), 2 * WAIT_SECONDS - 2)
    assert not node.is_over
    node.discard_arrived(applied(2), 2 * WAIT_SECONDS - 1)
    assert node.is_over


def test_catch_up_of_serving_node_times_out_despite_progress():
    node = CatchUp(0.0, WAIT_SECONDS, is_serving=True)
    node.record(applied(), {"b": applied(1, 2)}, 0.0)
    node.discard_arrived(applied(2), WAIT_SECONDS)
    assert node.is_over
