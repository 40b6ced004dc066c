"""One node works on a job, and its progress only ever gets nearer to its end."""

from hypothesis import given
from hypothesis import strategies as st

from replication.core.job_state import (
    DesiredState,
    assigned_node,
    effective_state,
    percent_done,
    seconds_left,
)

NODES = st.frozensets(st.sampled_from([f"node-{n}" for n in range(9)]), min_size=1)
NAMES = st.text(max_size=20)


@given(NAMES, NODES, st.sampled_from(["", "node-1", "gone"]))
def test_all_nodes_choose_the_same_live_worker(job, alive, last):
    chosen = assigned_node(job, alive, last)
    assert chosen in alive
    assert chosen == assigned_node(job, sorted(alive, reverse=True), last)
    assert last not in alive or chosen == last


@given(NAMES, NODES)
def test_job_is_not_reassigned_when_another_node_fails(job, alive):
    chosen = assigned_node(job, alive, "")
    for other in alive - {chosen}:
        assert assigned_node(job, alive - {other}, "") == chosen


@given(st.integers(0, 10**6), st.integers(0, 10**6), st.integers(0, 10**6))
def test_progress_is_monotonic_and_100_only_when_done(done, more, total):
    before = percent_done(done, total, is_over=False)
    assert 0 <= before <= percent_done(done + more, total, is_over=False) <= 99
    assert percent_done(done, total, is_over=True) == 100


@given(st.integers(0, 10**6), st.integers(1, 10**6), st.floats(0.1, 10**6))
def test_estimated_time_left_decreases_to_zero(done, total, worked_seconds):
    left = seconds_left(done, total, worked_seconds)
    assert (left is None) == (done == 0)
    if left is not None:
        assert left >= 0
        assert (left == 0) == (done >= total)
        assert seconds_left(done + 1, total, worked_seconds) <= left


@given(st.sampled_from(DesiredState), st.booleans())
def test_job_that_is_done_stays_done(wish, is_done):
    assert (effective_state(wish, is_done=is_done) == "done") == is_done
