"""A member that serves a newer version reports what a change must be restamped above.

What follows for writes that a majority confirms: a change that no member reports something newer
about is what readers see at each of them, and one that is stamped again above all that was
reported is seen wherever it arrives.
"""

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
@given(states(), states(), changes)
def test_change_retried_with_later_timestamp_wins_on_every_member(here, there, change):
    reports = [concurrent_winner(join(s, change).siblings, change) for s in (here, there)]
    found = [report for report in reports if report is not None]
    hlc = max([change.stamp.hlc, *(report.hlc for report in found)]) + 1
    seen = VectorClock().with_dot(WRITER, 1)
    for report in found:
        seen = seen.merge(report.context)
    again = Sibling(Stamp(WRITER, 2, hlc), seen, change.is_tombstone)
    for state in (here, there):
        arrived = join(join(state, change).siblings, again).siblings
        assert latest(arrived) == again
        assert concurrent_winner(arrived, again) is None


@given(states(), changes)
def test_causal_overwrite_is_not_a_concurrent_winner(state, change):
    arrived = join(state, change).siblings
    over = Sibling(Stamp(1, 100, 0), causal_context(arrived))
    assert concurrent_winner(join(arrived, over).siblings, change) is None
