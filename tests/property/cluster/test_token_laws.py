"""Join tokens converge on all members, and final states are permanent."""

from hypothesis import given
from hypothesis import strategies as st

from cluster.core.token_states import (
    Candidate,
    JoinToken,
    TokenState,
    fingerprint_of,
    merge,
    token_from_json,
)

DEAD = [TokenState.REFUSED, TokenState.REVOKED, TokenState.USED]
candidates = st.builds(
    Candidate,
    fingerprint=st.sampled_from("ab").map(lambda letter: fingerprint_of(letter * 64)),
    node_id=st.sampled_from(["new-1", "new-2"]),
    address=st.just("10.0.0.9:9001"),
)
tokens = st.builds(
    JoinToken,
    token_id=st.just("0123456789ab"),
    sealed_key=st.just("v1.sealed"),
    created_by=st.just("ann on node-1"),
    created_at_ms=st.just(1000),
    expires_at_ms=st.just(9000),
    state=st.sampled_from(TokenState),
    candidate=candidates,
    changed_by=st.sampled_from(["ann on node-1", "bob on node-2"]),
    changed_at_ms=st.integers(1000, 1003),
)


@given(tokens, tokens, tokens)
def test_token_merge_is_order_independent(a, b, c):
    assert merge(a, b) == merge(b, a)
    assert merge(merge(a, b), c) == merge(a, merge(b, c))
    assert merge(a, a) == a


@given(tokens, st.lists(tokens, max_size=5))
def test_used_refused_or_revoked_token_never_becomes_valid(token, news):
    known = token
    for heard in news:
        known = merge(known, heard)

    was_dead = any(one.state in DEAD for one in [token, *news])
    assert (known.state in DEAD) == was_dead


@given(tokens)
def test_token_round_trips_through_json(token):
    assert token_from_json(token.to_json()) == token
