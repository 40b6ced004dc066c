"""A token bucket never exceeds its rate; the tracker reports the arithmetic mean.

Pauses are short, so that the bound bites: with long ones the bucket is always full again.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rs3gw.common.token_bucket import WINDOW_SECONDS, BandwidthTracker, TokenBucket

CAPACITY_BYTES = 1000
RATE = 500.0
takes = st.lists(st.tuples(st.integers(0, CAPACITY_BYTES), st.floats(0, 2)), max_size=25)


def full():
    return TokenBucket(
        capacity_bytes=CAPACITY_BYTES,
        refill_bytes_per_second=RATE,
        level_bytes=CAPACITY_BYTES,
        updated_at=0.0,
    )


@given(takes)
def test_token_bucket_never_exceeds_burst_plus_rate(steps):
    bucket, now, sent = full(), 0.0, []
    for size_bytes, pause_seconds in steps:
        now += pause_seconds
        bucket, wait_seconds = bucket.take(size_bytes, now=now)
        now += wait_seconds
        sent.append((now, size_bytes))
    for begin in range(len(sent)):
        total = 0
        for at, size_bytes in sent[begin:]:
            total += size_bytes
            allowed = CAPACITY_BYTES + RATE * (at - sent[begin][0])
            # The first take of the stretch may have used what was saved up before it.
            assert total <= allowed + 1e-6 * max(1.0, allowed)


@given(takes)
def test_token_bucket_lets_busy_sender_reach_full_rate(steps):
    bucket, now, total = full(), 0.0, 0
    for size_bytes, _ in steps:
        bucket, wait_seconds = bucket.take(size_bytes, now=now)
        now += wait_seconds
        total += size_bytes
    assert now <= total / RATE + 1e-6


@given(takes, st.floats(0, 5))
def test_token_bucket_gains_no_tokens_when_clock_steps_back(steps, back_seconds):
    bucket = full()
    for size_bytes, pause_seconds in steps:
        bucket, _ = bucket.take(size_bytes, now=bucket.updated_at + pause_seconds)
    same, _ = bucket.take(0, now=bucket.updated_at - back_seconds)
    assert same == bucket


@pytest.mark.parametrize("size_bytes", [-1, CAPACITY_BYTES + 1])
def test_token_bucket_rejects_request_larger_than_burst(size_bytes):
    with pytest.raises(ValueError, match="at once"):
        full().take(size_bytes, now=0.0)


records = st.lists(st.tuples(st.integers(0, 10**6), st.floats(0, 4)), max_size=25)


@given(records)
def test_current_rate_is_the_mean_over_the_window(steps):
    tracker, now, sent = BandwidthTracker(), 100.0, []
    for size_bytes, pause_seconds in steps:
        now += pause_seconds
        tracker.record(size_bytes, now)
        sent.append((now, size_bytes))
    recent = sum(size for at, size in sent if at > now - WINDOW_SECONDS)
    span = min(WINDOW_SECONDS, max(1.0, now - sent[0][0])) if sent else 1.0
    assert tracker.current_rate(now) == pytest.approx(recent / span)
    assert tracker.current_rate(now + WINDOW_SECONDS + 0.001) == 0.0


@given(records)
def test_peak_bandwidth_covers_every_sample_and_never_decreases(steps):
    tracker, now, peak = BandwidthTracker(), 0.0, 0.0
    for size_bytes, pause_seconds in steps:
        now += pause_seconds
        tracker.record(size_bytes, now)
        assert tracker.peak_rate() >= max(peak, size_bytes)
        peak = tracker.peak_rate()
