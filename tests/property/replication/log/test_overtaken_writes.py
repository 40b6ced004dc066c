"""What a member reports about a change that it does not serve, and which values overtake it."""

from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st

from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.siblings import (
    Sibling,
    Stamp,
    causal_context,
    concurrent_winner,
    join,
    latest,
    overtaking_values,
)

WRITER = 9


@st.composite
def states(draw):
    """Return the state of an unversioned key after some writes of three nodes."""
    state = ()
    for seq in range(1, draw(st.integers(0, 5)) + 1):
        stamp = Stamp(draw(st.sampled_from((1, 2, 3))), seq, draw(st.integers(0, 9)))
        seen = causal_context(state) if draw(st.booleans()) else VectorClock()
        state = join(state, Sibling(stamp, seen, draw(st.booleans()))).siblings
    return state


changes = st.builds(
    lambda hlc, is_delete: Sibling(Stamp(WRITER, 1, hlc), VectorClock(), is_delete),
    st.integers(0, 9),
    st.booleans(),
)


@settings(max_examples=300)
@given(states(), changes)
def test_concurrent_winner_is_none_exactly_when_change_is_latest(state, change):
    arrived = join(state, change).siblings
    is_seen = latest(arrived) == change
    assert (concurrent_winner(arrived, change) is None) == is_seen


@settings(max_examples=300)
@given(states(), changes)
def test_change_is_overtaken_exactly_when_a_member_reports_a_concurrent_winner(state, change):
    arrived = join(state, change).siblings
    flagged = [replace(value, is_latest=value == latest(arrived)) for value in arrived]
    assert bool(overtaking_values(flagged, change)) == bool(concurrent_winner(arrived, change))


@given(states(), changes)
def test_causal_overwrite_is_not_a_concurrent_winner(state, change):
    arrived = join(state, change).siblings
    over = Sibling(Stamp(1, 100, 0), causal_context(arrived))
    assert concurrent_winner(join(arrived, over).siblings, change) is None
    assert overtaking_values([replace(over, is_latest=True)], change) == []
