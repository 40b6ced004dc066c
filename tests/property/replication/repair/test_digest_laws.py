"""A comparison of two sets of items finds each difference, alike from both sides."""

from hypothesis import given, settings
from hypothesis import strategies as st

from replication.core.index_digest import (
    Cause,
    Item,
    compare,
    hash_of,
)

items = st.builds(
    Item,
    key=st.sampled_from(["a", "b", "c", "ü"]),
    version_id=st.sampled_from(["null", "v1"]),
    actor=st.integers(1, 3),
    seq=st.integers(1, 6),
    kind=st.sampled_from(["live", "tombstone", "marker", "attribute"]),
)
states = st.frozensets(items, max_size=12)
frontiers = st.dictionaries(st.integers(1, 3), st.integers(0, 6))


@settings(max_examples=200)
@given(states, states, frontiers, frontiers)
def test_every_key_that_differs_is_reported_once_from_both_sides(here, there, mine, theirs):
    found = compare(here, there, applied_here=mine, applied_there=theirs)
    mirrored = compare(there, here, applied_here=theirs, applied_there=mine)
    assert [d.key for d in found] == sorted({item.key for item in here ^ there})
    assert [(d.only_here, d.only_there) for d in found] == [
        (d.only_there, d.only_here) for d in mirrored
    ]
    opposite = {
        Cause.MISSING_HERE: Cause.MISSING_THERE,
        Cause.MISSING_THERE: Cause.MISSING_HERE,
        Cause.OLDER_HERE: Cause.OLDER_THERE,
        Cause.OLDER_THERE: Cause.OLDER_HERE,
    }
    assert [opposite.get(d.cause, d.cause) for d in found] == [d.cause for d in mirrored]


def test_tombstone_purged_on_other_side_is_not_a_difference():
    gone = Item("a", "null", 1, 5, "tombstone")
    assert compare([gone], [], applied_here={}, applied_there={1: 5})[0].cause == Cause.COLLECTED
    missing = compare([gone], [], applied_here={}, applied_there={1: 4})[0]
    assert missing.cause == Cause.MISSING_THERE
    live = Item("a", "null", 1, 5, "live")
    assert compare([live], [], applied_here={}, applied_there={1: 9})[0].cause == (
        Cause.MISSING_THERE
    )


def test_hash_distinguishes_field_boundaries():
    assert hash_of("ab", "c") != hash_of("a", "bc")
