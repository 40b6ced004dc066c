"""A lane loses nothing. Kills: dropped retries, silence taken for success, blocking failures."""

import random
from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.batch_encoding import ItemResult
from replication.log.core.batch_results import (
    DELIVERED_CODES,
    LANE_BACK_OFF_CAP_SECONDS,
    UNFINISHED_CODE,
    SentEvent,
    classify_results,
    lane_back_off,
    plan_batch,
    plan_transfer,
)
from replication.log.core.batch_size_and_backoff import ATTEMPTS_MAX, CAP_SECONDS, back_off_seconds

CODES = [*sorted(DELIVERED_CODES), "need_body", "retry", "parked", "a code of the future"]
batches = st.lists(st.tuples(st.integers(1, 3), st.integers(1, 50)), unique=True, max_size=12).map(
    lambda dots: [SentEvent(index + 1, *dot) for index, dot in enumerate(dots)]
)


def batch_outcome(batch, codes, attempts=None, reason="why"):
    results = [
        ItemResult(actor=sent.actor, seq=sent.seq, code=code, reason=reason)
        for sent, code in zip(batch, codes, strict=False)
        if code is not None
    ]
    return classify_results(
        batch,
        results,
        cursor=len(batch),
        attempts=attempts or {},
        now=1000.0,
        rng=random.Random(1),
    )


@given(batches, st.lists(st.sampled_from([*CODES, None]), max_size=12))
def test_every_event_is_delivered_retried_or_parked(batch, codes):
    done = batch_outcome(batch, codes)
    positions = [
        *done.acked,
        *(plan.position for plan in done.retry),
        *(plan.position for plan in done.parked),
    ]
    assert sorted(positions) == [sent.position for sent in batch]
    assert done.cursor == len(batch)


@given(batches, st.lists(st.sampled_from([*CODES, None]), min_size=12, max_size=12))
def test_only_events_accepted_by_peer_count_as_delivered(batch, codes):
    done = batch_outcome(batch, codes)
    expected = [
        s.position for s, code in zip(batch, codes, strict=False) if code in DELIVERED_CODES
    ]
    assert list(done.acked) == expected


@given(batches, st.integers(0, 2 * ATTEMPTS_MAX))
def test_failing_event_is_parked_after_the_last_attempt_and_not_before(batch, attempts):
    done = batch_outcome(batch, ["retry"] * len(batch), {sent.position: attempts for sent in batch})
    is_parked = attempts + 1 >= ATTEMPTS_MAX
    assert len(done.parked if is_parked else done.retry) == len(batch)
    assert all(plan.attempts == attempts + 1 and plan.next_at > 1000.0 for plan in done.retry)
    assert all(plan.reason == "retry why" for plan in (*done.retry, *done.parked))


@given(batches, st.integers(0, 2 * ATTEMPTS_MAX))
def test_event_needing_upgrade_is_never_parked(batch, attempts):
    tried = {sent.position: attempts for sent in batch}
    done = batch_outcome(batch, ["parked"] * len(batch), tried, reason="needs_upgrade: why")
    assert len(done.retry) == len(batch)
    assert all(plan.next_at > 1000.0 for plan in done.retry)


@given(batches, st.integers(0, 2 * ATTEMPTS_MAX))
def test_partial_transfer_is_retried_without_counting_an_attempt(batch, attempts):
    tried = {sent.position: attempts for sent in batch}
    done = batch_outcome(batch, [UNFINISHED_CODE] * len(batch), tried)
    assert not done.parked and not done.acked
    assert {(plan.position, plan.attempts) for plan in done.retry} == set(tried.items())


@given(batches, batches)
def test_results_for_other_events_are_ignored(batch, others):
    mine = {(sent.actor, sent.seq) for sent in batch}
    strangers = [
        ItemResult(actor=sent.actor, seq=sent.seq, code="applied")
        for sent in others
        if (sent.actor, sent.seq) not in mine
    ]
    done = classify_results(batch, strangers, cursor=0, attempts={}, now=0.0, rng=random.Random(1))
    assert done.acked == ()


@given(st.integers(1, 10_000), st.integers())
def test_backoff_is_positive_and_capped(attempt, seed):
    wait = back_off_seconds(attempt, random.Random(seed))
    assert 0.25 <= wait <= CAP_SECONDS
    assert 0 < lane_back_off(attempt, random.Random(seed)) <= LANE_BACK_OFF_CAP_SECONDS
    assert wait <= 0.5 * 2 ** min(attempt - 1, 60)


@given(st.lists(st.integers(0, 40), max_size=20))
def test_events_are_split_into_transfers_within_size_limit(sizes):
    rest = list(sizes)
    while rest:
        count = plan_transfer(rest, inline_max_bytes=16, total_max_bytes=50)
        assert count >= 1
        batch, rest = rest[:count], rest[count:]
        assert sum(batch) <= 50
        assert all(size <= 16 for size in batch[:-1])
        if batch[-1] > 16:
            assert count == 1
    assert plan_transfer([], inline_max_bytes=16, total_max_bytes=50) == 0


@given(st.lists(st.integers(0, 40), max_size=20), st.integers(0, 50))
def test_batch_is_the_longest_prefix_within_the_size_limit(sizes, total_bytes_max):
    events = [SimpleNamespace(body_size_bytes=size) for size in sizes]

    def fits(batch):
        return len(batch) <= 1 or sum(size for size in batch if size <= 16) <= total_bytes_max

    count = plan_batch(events, small_bytes_max=16, total_bytes_max=total_bytes_max)
    assert count == max(end for end in range(len(sizes) + 1) if fits(sizes[:end]))
