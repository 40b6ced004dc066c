"""Backpressure is proportional to the backlog and follows the policy."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.backpressure import (
    DELAY_SECONDS_MAX,
    Backlog,
    BackpressureDecision,
    BackpressureLimits,
    BackpressurePolicy,
    decide_backpressure,
    limits_from_json,
)

backlogs = st.builds(Backlog, age_seconds=st.floats(0, 100_000), events=st.integers(0, 10_000_000))
policies = st.sampled_from(list(BackpressurePolicy))


@given(backlogs)
def test_without_a_policy_no_write_is_delayed_or_refused(backlog):
    pressure = decide_backpressure(backlog, BackpressureLimits())
    assert not pressure.is_refused
    assert pressure.delay_seconds == 0
    assert pressure.exceeds_soft_limit == (backlog.age_seconds > 60 or backlog.events > 10_000)


@given(backlogs, policies)
def test_backpressure_applies_only_above_hard_backlog_limits(backlog, policy):
    limits = BackpressureLimits(policy=policy)
    pressure = decide_backpressure(backlog, limits)
    is_over = backlog.age_seconds > 600 or backlog.events > 100_000
    assert pressure.is_refused == (is_over and policy is BackpressurePolicy.REJECT)
    assert (pressure.delay_seconds > 0) == (is_over and policy is BackpressurePolicy.DELAY)


@given(backlogs, backlogs, policies)
def test_backpressure_is_monotonic_in_backlog(one, other, policy):
    limits = BackpressureLimits(policy=policy)
    greater = Backlog(
        age_seconds=max(one.age_seconds, other.age_seconds), events=max(one.events, other.events)
    )
    less, more = decide_backpressure(one, limits), decide_backpressure(greater, limits)
    assert less.delay_seconds <= more.delay_seconds <= DELAY_SECONDS_MAX
    assert less.exceeds_soft_limit <= more.exceeds_soft_limit
    assert less.is_refused <= more.is_refused


def test_delay_is_proportional_to_excess_over_limit():
    limits = BackpressureLimits(policy=BackpressurePolicy.DELAY)
    half = decide_backpressure(Backlog(age_seconds=900), limits)
    assert half == BackpressureDecision(
        exceeds_soft_limit=True, delay_seconds=DELAY_SECONDS_MAX / 2
    )
    assert decide_backpressure(Backlog(events=200_000), limits).delay_seconds == DELAY_SECONDS_MAX


def test_unset_bucket_limits_fall_back_to_cluster_defaults():
    default = BackpressureLimits(policy=BackpressurePolicy.DELAY, hard_events=50_000)
    assert limits_from_json({}, default) == default
    own = limits_from_json({"policy": "reject", "hard_age_seconds": 30}, default)
    assert own.policy is BackpressurePolicy.REJECT
    assert (own.soft_age_seconds, own.hard_age_seconds) == (30, 30)
    assert own.hard_events == 50_000


@pytest.mark.parametrize(
    ("value", "said"),
    [
        ({"policy": "maybe"}, "none, delay or reject"),
        ({"hard_limit": 5}, "unknown field"),
        ({"soft_events": 0}, "greater than 0"),
        ({"soft_events": True}, "greater than 0"),
        ({"soft_age_seconds": "5"}, "greater than 0"),
        ({"soft_age_seconds": 50, "hard_age_seconds": 5}, "at most hard_age_seconds"),
    ],
)
def test_invalid_backpressure_setting_is_rejected_with_reason(value, said):
    with pytest.raises(ValueError, match=said):
        limits_from_json(value, BackpressureLimits())
