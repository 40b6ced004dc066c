"""`AppliedRanges` is a set of numbers. Kills: a frontier over gaps, islands that touch."""

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.applied_sequences import AppliedRanges

numbers = st.lists(st.integers(1, 25), max_size=30)
spans = st.lists(st.tuples(st.integers(1, 20), st.integers(0, 6)), max_size=8)


def filled(seqs):
    ranges = AppliedRanges()
    for seq in seqs:
        ranges, _ = ranges.add(seq)
    return ranges


@given(numbers)
def test_applied_ranges_contain_exactly_the_added_numbers(seqs):
    ranges = filled(seqs)
    assert {seq for seq in range(-1, 40) if ranges.contains(seq)} == set(seqs)


@given(numbers)
def test_frontier_ends_before_the_first_gap(seqs):
    expected = 0
    while expected + 1 in seqs:
        expected += 1
    assert filled(seqs).frontier == expected


@given(numbers)
def test_applied_ranges_report_each_sequence_number_as_new_once(seqs):
    ranges, added = AppliedRanges(), []
    for seq in seqs:
        ranges, is_new = ranges.add(seq)
        added += [seq] if is_new else []
    assert sorted(added) == sorted(set(seqs))


@given(numbers, st.randoms(use_true_random=False))
def test_applied_ranges_do_not_depend_on_insertion_order(seqs, rng):
    shuffled = list(seqs)
    rng.shuffle(shuffled)
    assert filled(seqs) == filled(shuffled)


@given(numbers)
def test_ranges_beyond_frontier_are_sorted_and_never_adjacent(seqs):
    ranges = filled(seqs)
    end = ranges.frontier
    for low, high in ranges.islands:
        assert end + 1 < low <= high
        end = high


@given(numbers, numbers)
def test_applied_ranges_add_all_equals_repeated_add(before, seqs):
    assert filled(before).add_all(seqs) == filled([*before, *seqs])


@given(spans, numbers)
def test_applied_ranges_add_through_equals_adding_each_number(added, seqs):
    ranges, plain = filled(seqs), set(seqs)
    for low, more in added:
        ranges = ranges.add_through(low, low + more)
        plain |= set(range(low, low + more + 1))
    assert ranges == filled(sorted(plain))


@given(numbers)
def test_applied_ranges_round_trip_through_json(seqs):
    ranges = filled(seqs)
    assert AppliedRanges.from_json(ranges.to_json()) == ranges
