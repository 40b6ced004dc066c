"""A send window never closes, never exceeds its full size, and recovers."""

from hypothesis import given
from hypothesis import strategies as st

from replication.log.core.batch_size_and_backoff import (
    RampLimits,
    Window,
    recovery_window,
    window_after_batch,
    window_after_busy,
)

LIMITS = RampLimits()
steps = st.lists(st.tuples(st.floats(0, 10), st.sampled_from(["quick", "slow", "busy"])))


def played(moves, window=None):
    window, now = window or recovery_window(now=0.0, limits=LIMITS), 0.0
    for gap, what in moves:
        now += gap
        if what == "busy":
            window = window_after_busy(window, now=now, limits=LIMITS)
        else:
            took = 0.1 if what == "quick" else LIMITS.slow_seconds + 1
            window = window_after_batch(window, took_seconds=took, now=now, limits=LIMITS)
    return window, now


@given(steps, st.integers(1, 1000))
def test_send_window_stays_between_minimum_and_maximum(moves, whole):
    window, _ = played(moves)
    assert LIMITS.floor_share <= window.share <= 1.0
    assert 1 <= window.of(whole) <= whole


@given(steps)
def test_busy_response_halves_send_window(moves):
    window, now = played(moves)
    halved = window_after_busy(window, now=now, limits=LIMITS)
    assert halved.share == max(LIMITS.floor_share, window.share / 2)


@given(steps)
def test_fast_batches_restore_full_send_window_in_bounded_time(moves):
    window, _ = played(moves)
    count = int(1 / LIMITS.step_share) + 1
    now = window.moved_at
    for _ in range(count):
        # A little more, so that no rounding of the sum makes it less than an interval.
        now += LIMITS.interval_seconds * 1.001
        window = window_after_batch(window, took_seconds=0.1, now=now, limits=LIMITS)
    assert window.is_full


@given(steps, st.floats(0, 1.9))
def test_send_window_grows_at_most_once_per_interval(moves, gap):
    window, now = played([*moves, (LIMITS.interval_seconds, "quick")])
    again = window_after_batch(window, took_seconds=0.1, now=now, limits=LIMITS)
    assert again.share == window.share or window.moved_at != now


@given(steps)
def test_slow_batches_do_not_grow_send_window(moves):
    window, now = played(moves)
    later = now + LIMITS.interval_seconds * 2
    slow = window_after_batch(
        window, took_seconds=LIMITS.slow_seconds + 0.1, now=later, limits=LIMITS
    )
    assert slow.share == window.share


def test_recovered_destination_starts_with_a_tenth_of_the_send_window():
    window = recovery_window(now=5.0, limits=LIMITS)
    assert (window.of(500), Window().of(500)) == (50, 500)
