"""The state of a key is the same on every node that received the same events.

Histories are made as nodes make them: a node writes over what it holds, and holds what it
received. The mutants these laws kill: no context on write, no context on arrival, pairwise winners.
"""

import random

from hypothesis import given, settings
from hypothesis import strategies as st

from replication.core.conflict import ConflictResolution, resolve
from rs3gw.storage.core.siblings import Sibling, Stamp, causal_context, join, winner
from tests.property.replication.key_histories import histories, joined

STRATEGIES = [s for s in ConflictResolution if s != ConflictResolution.CUSTOM]


@settings(max_examples=150)
@given(histories(), st.randoms(use_true_random=False))
def test_siblings_converge_under_reordered_and_duplicate_delivery(writes, rng: random.Random):
    expected = joined(writes)
    delivered = writes + rng.choices(writes, k=3)
    rng.shuffle(delivered)
    assert joined(delivered) == expected


@settings(max_examples=150)
@given(histories())
def test_siblings_are_the_writes_no_other_write_has_seen(writes):
    dumb = {
        w.stamp
        for w in writes
        if not any(other.context.covers(w.stamp.actor, w.stamp.seq) for other in writes)
    }
    assert {sibling.stamp for sibling in joined(writes)} == dumb


@given(histories())
def test_merging_known_sibling_again_is_a_duplicate(writes):
    state = joined(writes)
    for sibling in state:
        again = join(state, sibling)
        assert (again.siblings, again.dropped, again.outcome) == (state, (), "duplicate")


@given(histories())
def test_merged_vector_clock_covers_every_write(writes):
    context = causal_context(joined(writes))
    assert all(context.covers(w.stamp.actor, w.stamp.seq) for w in writes)


@given(histories())
def test_write_with_full_context_replaces_all_siblings(writes):
    state = joined(writes)
    write = Sibling(Stamp(9, 1, 0), causal_context(state))
    result = join(state, write)
    assert result.siblings == (write,)
    assert set(result.dropped) == set(state)


@given(histories(), st.randoms(use_true_random=False), st.sampled_from(STRATEGIES))
def test_winner_does_not_depend_on_sibling_order(writes, rng: random.Random, strategy):
    state = list(joined(writes))
    first = resolve(state, strategy)
    rng.shuffle(state)
    again = resolve(state, strategy)
    assert again == first
    assert {first.winner, *first.losers} == set(state)
    assert len(first.losers) == len(state) - 1


@given(histories())
def test_readers_see_the_last_write_wins_winner(writes):
    state = joined(writes)
    assert resolve(state, ConflictResolution.LAST_WRITE_WINS).winner == winner(state)


@given(histories())
def test_first_write_wins_never_lets_a_delete_win_over_an_object(writes):
    state = joined(writes)
    best = resolve(state, ConflictResolution.FIRST_WRITE_WINS).winner
    if any(not sibling.is_tombstone for sibling in state):
        assert not best.is_tombstone
