"""A breaker neither hammers a dead destination nor forgets a living one."""

import random
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.circuit_breaker import (
    FATAL,
    Breaker,
    BreakerLimits,
    BreakerState,
    Outcome,
    Permission,
    after_inbound_message,
    begin_probe,
    outcome_of_status,
    record_outcome,
    with_early_probe,
    with_forced_state,
)

LIMITS = BreakerLimits()
BAD = [outcome for outcome in Outcome if outcome not in (Outcome.OK, Outcome.BUSY)]
ENDED_BY_MESSAGE = (Outcome.UNREACHABLE, Outcome.WRONG_CLOCK)
outcomes = st.sampled_from(list(Outcome))
gaps = st.floats(0.0, 60.0)
histories = st.lists(st.tuples(gaps, outcomes), max_size=60)


def after(history, breaker=None, *, seed=1, now=1000.0):
    """Play a sender that does as the breaker says; return the breaker and the time."""
    breaker, rng = breaker or Breaker(), random.Random(seed)
    for gap, outcome in history:
        now += gap
        permission = breaker.permission(now)
        if permission is Permission.WAIT:
            continue
        if permission is Permission.PROBE:
            breaker = begin_probe(breaker, now=now, limits=LIMITS)
        breaker = record_outcome(breaker, outcome, now=now, rng=rng, limits=LIMITS, reason="why")
    return breaker, now


def opened(cause=Outcome.UNREACHABLE):
    return after([(0.0, cause)] * LIMITS.failures_in_row)[0]


@given(histories)
def test_open_breaker_is_eventually_probed(history):
    breaker, now = after(history)
    assert breaker.permission(now + LIMITS.open_seconds_max + 1) is not Permission.WAIT


@given(histories, outcomes)
def test_probe_delay_has_lower_and_upper_bound(history, outcome):
    before, now = after(history)
    breaker, _ = after([(1.0, outcome)], before, now=now)
    if breaker.state is BreakerState.OPEN and before.state is not BreakerState.OPEN:
        wait_seconds = breaker.probe_at - (now + 1.0)
        assert LIMITS.open_seconds <= wait_seconds <= LIMITS.open_seconds_max
        assert breaker.cause is outcome


@given(histories)
def test_successful_probe_closes_and_resets_breaker(history):
    breaker, now = after(history)
    now += LIMITS.open_seconds_max + 1
    probing = begin_probe(breaker, now=now, limits=LIMITS)
    closed = record_outcome(probing, Outcome.OK, now=now, rng=random.Random(1), limits=LIMITS)
    assert closed == Breaker(since=now)


@given(histories)
def test_other_senders_wait_during_probe(history):
    breaker, now = after(history)
    probing = begin_probe(breaker, now=now, limits=LIMITS)
    assert probing.permission(now) is Permission.WAIT
    assert probing.permission(now + LIMITS.probe_seconds) is Permission.PROBE


@given(st.integers(1, 12))
def test_breaker_probe_backoff_doubles_up_to_the_cap(probes):
    breaker, now, waits = opened(), 1000.0, []
    for seed in range(probes):
        now = breaker.probe_at
        probing = begin_probe(breaker, now=now, limits=LIMITS)
        rng = random.Random(seed)
        breaker = record_outcome(probing, Outcome.UNREACHABLE, now=now, rng=rng, limits=LIMITS)
        waits.append(breaker.probe_at - now)
    for index, wait_seconds in enumerate(waits, start=2):
        ceiling = min(LIMITS.open_seconds_max, LIMITS.open_seconds * 2.0**index)
        assert ceiling / 2 <= wait_seconds <= ceiling


@given(st.lists(st.sampled_from([Outcome.OK, Outcome.BUSY]), max_size=60))
def test_breaker_stays_closed_while_destination_accepts_requests(history):
    breaker, _ = after([(0.1, outcome) for outcome in history])
    assert breaker.state is BreakerState.CLOSED


@given(st.lists(st.sampled_from([Outcome.UNREACHABLE, Outcome.FAILED]), min_size=5, max_size=5))
def test_breaker_opens_after_five_consecutive_failures(failures):
    assert after([(1.0, failure) for failure in failures])[0].state is BreakerState.OPEN
    assert after([(1.0, failure) for failure in failures[1:]])[0].state is BreakerState.CLOSED


def test_breaker_opens_when_over_half_of_recent_requests_fail():
    mixed = [Outcome.FAILED, Outcome.FAILED, Outcome.OK] * 7
    quick, _ = after([(1.0, outcome) for outcome in mixed])
    slow, _ = after([(10.0, outcome) for outcome in mixed])
    even, _ = after([(1.0, outcome) for outcome in [Outcome.FAILED, Outcome.OK] * 20])
    assert quick.state is BreakerState.OPEN
    assert slow.state is BreakerState.CLOSED
    assert even.state is BreakerState.CLOSED


def test_fatal_outcome_opens_breaker_immediately():
    for cause in FATAL:
        breaker, _ = after([(0.0, cause)])
        assert (breaker.state, breaker.cause) == (BreakerState.OPEN, cause)


@given(histories, st.floats(0.0, 100.0))
def test_inbound_message_may_hasten_probe_but_never_closes_breaker(history, later):
    breaker, now = after(history)
    now += later
    heard = after_inbound_message(breaker, now=now, limits=LIMITS)
    assert heard.state is breaker.state
    assert heard.probe_at <= breaker.probe_at
    if breaker.state is BreakerState.OPEN and breaker.cause in ENDED_BY_MESSAGE:
        assert heard.probe_at <= max(now, breaker.probed_at + LIMITS.hint_seconds)
    else:
        assert heard == breaker


def test_early_probes_are_rate_limited():
    breaker = begin_probe(opened(), now=1000.0, limits=LIMITS)
    failed = record_outcome(
        breaker, Outcome.UNREACHABLE, now=1000.0, rng=random.Random(1), limits=LIMITS
    )
    assert (
        after_inbound_message(failed, now=1000.1, limits=LIMITS).probe_at
        == 1000.0 + LIMITS.hint_seconds
    )
    assert with_early_probe(opened(Outcome.FAILED), now=1005.0, limits=LIMITS).probe_at == 1005.0


@given(histories, histories, st.sampled_from([BreakerState.OPEN, BreakerState.CLOSED]))
def test_operator_override_takes_precedence_until_it_expires(history, more, wish):
    breaker, now = after(history)
    held, later = after(more, with_forced_state(breaker, wish, until=now + 10_000), now=now)
    expected = Permission.WAIT if wish is BreakerState.OPEN else Permission.SEND
    assert held.permission(later) is expected
    freed = with_forced_state(held, None, until=0)
    assert freed.permission(later) is replace(held, force=None).permission(later)
    assert held.permission(now + 10_000) is freed.permission(now + 10_000)


@given(histories)
def test_late_response_does_not_close_open_breaker(history):
    breaker = opened()
    late = record_outcome(breaker, Outcome.OK, now=1001.0, rng=random.Random(1), limits=LIMITS)
    assert late.state is BreakerState.OPEN
    assert late.probe_at == breaker.probe_at


def test_http_statuses_map_to_breaker_outcomes():
    assert outcome_of_status(401) is Outcome.CONFIG_ERROR
    assert outcome_of_status(421) is Outcome.UNTRUSTED
    assert outcome_of_status(429) is Outcome.BUSY
    assert outcome_of_status(507) is Outcome.PEER_FULL
    assert outcome_of_status(500) is outcome_of_status(404) is Outcome.FAILED
