"""The guard against mass deletes admits no more than its limit, and loses none."""

from hypothesis import given
from hypothesis import strategies as st

from replication.regions.delete_guard.core import (
    DeleteCounter,
    GuardLimits,
    admit_deletes,
    apply_decision,
)

LIMITS = st.builds(
    GuardLimits,
    count=st.integers(1, 50),
    percent=st.integers(0, 100),
    window_seconds=st.integers(1, 100),
)
BURSTS = st.lists(st.tuples(st.integers(0, 60), st.integers(1, 40)), max_size=30)


def play(limits, bursts, objects):
    """Let bursts of deletes arrive, (seconds later, how many); yield watch, count and outcome."""
    watch, now, left = DeleteCounter(), 1000.0, objects
    for later, count in bursts:
        now += later
        watch, passes = admit_deletes(watch, count, limits, now=now, objects=lambda left=left: left)
        left -= min(left, count) if passes else 0
        yield now, watch, count, passes


@given(LIMITS, BURSTS, st.integers(0, 2000))
def test_deletes_per_window_never_exceed_limit(limits, bursts, objects):
    passed = {}
    for _, watch, count, passes in play(limits, bursts, objects):
        if passes:
            passed[watch.began_at] = passed.get(watch.began_at, 0) + count
    assert all(count <= limits.allowed(objects) for count in passed.values())


@given(LIMITS, BURSTS, st.integers(0, 2000))
def test_delete_guard_hold_blocks_all_deletes_until_decided(limits, bursts, objects):
    was_held = False
    for _, watch, _, passes in play(limits, bursts, objects):
        assert watch.is_held == (was_held or not passes)
        assert not (was_held and passes)
        was_held = watch.is_held


@given(LIMITS, st.integers(1, 50), st.integers(0, 2000))
def test_deletes_within_count_limit_are_never_held(limits, count, objects):
    _, passes = admit_deletes(
        DeleteCounter(), min(count, limits.count), limits, now=5.0, objects=lambda: objects
    )
    assert passes


@given(LIMITS, st.integers(1, 10**6), st.booleans())
def test_delete_guard_release_admits_more_deletes_and_rejection_resets_count(
    limits, count, is_released
):
    held = DeleteCounter(began_at=1.0, deletes=3, is_held=True)
    after = apply_decision(held, limits, now=50.0, is_released=is_released)
    assert (after.is_held, after.deletes) == (False, 0)
    _, passes = admit_deletes(after, count, limits, now=50.5, objects=lambda: 0)
    assert passes == (is_released or count <= limits.count)


@given(st.builds(GuardLimits, count=st.just(0), percent=st.just(0), window_seconds=st.just(1)))
def test_disabled_guard_holds_nothing(limits):
    assert admit_deletes(DeleteCounter(), 10**9, limits, now=1.0, objects=lambda: 0)[1]
