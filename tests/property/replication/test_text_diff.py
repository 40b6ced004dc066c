"""A diff contains both texts, whatever they are, and is minimal."""

from hypothesis import given
from hypothesis import strategies as st

from replication.regions.conflicts import core as conflict_choices
from replication.regions.conflicts.core import (
    KEY_BYTES_MAX,
    Line,
    collapse_unchanged,
    diff_lines,
    key_for_losing_value,
    parent_prefixes,
    preference_selecting,
)
from rs3gw.storage.core.conflict_preferences import Candidate, parse_rule, preferred_index

texts = st.lists(st.sampled_from(["a", "b", "c", ""]), max_size=12)


@given(texts, texts)
def test_both_texts_can_be_recovered_from_diff(old, new):
    found = diff_lines(old, new)
    assert [line.text for line in found if line.kind != "new"] == old
    assert [line.text for line in found if line.kind != "old"] == new
    changed = [line for line in collapse_unchanged(found) if line.kind != "gap"]
    assert [x for x in changed if x.kind != "same"] == [x for x in found if x.kind != "same"]


def test_diff_of_one_changed_line_shows_three_lines_of_context():
    old = [str(number) for number in range(20)]
    found = collapse_unchanged(diff_lines(old, [*old[:10], "new", *old[11:]]))
    kinds = ["gap", *["same"] * 3, "old", "new", *["same"] * 3, "gap"]
    assert [line.kind for line in found] == kinds
    assert found[0] == Line("gap", "7")


def test_long_text_is_compared_in_bounded_time():
    count = int(conflict_choices.CELLS_MAX**0.5) + 1
    found = diff_lines(["a", "b"] * count, ["b", "a", "c"] * count)
    assert sum(line.kind == "old" for line in found) == 2 * count


@given(st.text(min_size=1, max_size=400), st.integers(1, 30))
def test_key_for_losing_version_is_valid_and_distinct(key, number):
    key = key.encode(errors="ignore").decode()[:340] or "k"
    beside = key_for_losing_value(key, "eu-west-1", number)
    assert beside != key and 0 < len(beside.encode()) <= KEY_BYTES_MAX
    assert beside.rpartition("/")[0] == key.rpartition("/")[0]


def test_key_for_losing_version_keeps_folder_and_extension():
    assert (
        key_for_losing_value("q3/figures.xlsx", "eu-west-1") == "q3/figures.conflict-eu-west-1.xlsx"
    )
    assert key_for_losing_value("q3/.profile", "b", 2) == "q3/.profile.conflict-b-2"
    assert parent_prefixes("a/b/c/d/e") == ["a/b/c/d/", "a/b/c/", "a/b/", ""]


@given(
    st.lists(
        st.builds(
            Candidate,
            order=st.tuples(st.integers(0, 9), st.integers(0, 9), st.just(0)),
            region=st.sampled_from(["", "east", "west"]),
            is_delete=st.booleans(),
        ),
        min_size=2,
        max_size=4,
        unique_by=lambda value: value.order,
    ),
    st.data(),
)
def test_resolver_rule_derived_from_manual_choice_picks_same_version(values, data):
    chosen = data.draw(st.integers(0, len(values) - 1))
    rule = preference_selecting(chosen, values)
    if rule:
        assert preferred_index(parse_rule(rule), values) == chosen
