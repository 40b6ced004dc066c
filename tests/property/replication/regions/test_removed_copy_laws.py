"""A copy that rules remove and restore converges, and no other version is affected."""

import random
from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st

from rs3gw.storage.core.copy_wanted import HERE, decided_hlc, encode_placing, is_removed
from rs3gw.storage.core.siblings import causal_context, conflicting_values, latest, winner
from tests.property.replication.key_histories import histories, joined


@st.composite
def stories(draw):
    """Return writes to one key, and what rules decided about copies of some of them."""
    writes = draw(histories())
    told = list(writes)
    for index, hlc, is_here, hides in draw(
        st.lists(
            st.tuples(st.integers(0, 6), st.integers(0, 4), st.booleans(), st.booleans()),
            max_size=6,
        )
    ):
        write = writes[index % len(writes)]
        if write.is_tombstone:
            continue
        number = encode_placing(hlc, is_here=is_here)
        if is_here:
            told.append(replace(write, placing=max(number, HERE)))
        else:
            told.append(replace(write, placing=number, is_tombstone=not hides, is_marker=hides))
    return writes, told


def states(siblings):
    return {(s.stamp, s.placing, s.is_delete()) for s in siblings}


@settings(max_examples=200)
@given(stories(), st.randoms(use_true_random=False))
def test_removals_and_restores_converge_in_any_order(story, rng: random.Random):
    _, told = story
    delivered = told + rng.choices(told, k=3)
    rng.shuffle(delivered)
    assert joined(delivered) == joined(told)


@given(stories())
def test_removing_and_restoring_replica_preserves_timestamps_and_vector_clock(story):
    writes, told = story
    assert {s.stamp for s in joined(told)} == {s.stamp for s in joined(writes)}
    assert causal_context(joined(told)) == causal_context(joined(writes))


@given(stories())
def test_removed_copy_does_not_hide_concurrent_writes(story):
    _, told = story
    state = joined(told)
    present = [s for s in state if not s.is_removed]
    if present:
        assert winner(state) == winner(present)
        assert latest(state) == latest(present)
        assert conflicting_values(state) == conflicting_values(present)
    else:
        assert latest(state).is_delete()


@given(stories())
def test_restoring_removed_replica_yields_the_original_version(story):
    writes, told = story
    for sibling in joined(told):
        if sibling.is_removed:
            written = next(w for w in writes if w.stamp == sibling.stamp)
            back = replace(written, placing=encode_placing(9, is_here=True))
            assert back in joined([*told, back])
            assert back in joined([back, *told])


@given(st.integers(0, 2**58), st.booleans())
def test_replica_removal_state_round_trips_through_integer_encoding(hlc, is_here):
    number = encode_placing(hlc, is_here=is_here)
    assert (decided_hlc(number), is_removed(number)) == (hlc, not is_here)
    assert number < 2**63
