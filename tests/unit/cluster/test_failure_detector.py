"""The failure detector distinguishes silent peers from local pauses."""

import pytest

from cluster.core.failure_detector import FailureDetector
from cluster.core.node import Liveness


@pytest.fixture
def detector():
    made = FailureDetector(
        heartbeat_interval_seconds=5, heartbeat_timeout_seconds=15, tick_interval_seconds=1
    )
    made.tick(100.0)
    made.observe("b", 100.0)
    return made


def _tick_until(detector, end):
    now = 101.0
    while now <= end:
        assert detector.tick(now) == 0.0
        now += 1.0


@pytest.mark.parametrize(
    ("silence_seconds", "expected"),
    [
        (0, Liveness.ALIVE),
        (9, Liveness.ALIVE),
        (10, Liveness.SUSPECT),
        (14, Liveness.SUSPECT),
        (15, Liveness.FAILED),
        (1000, Liveness.FAILED),
    ],
)
def test_peer_is_suspect_after_two_missed_heartbeats_and_failed_after_timeout(
    detector, silence_seconds, expected
):
    _tick_until(detector, 100.0 + silence_seconds)

    assert detector.verdict("b", 100.0 + silence_seconds) is expected


def test_one_heartbeat_marks_peer_alive_again(detector):
    _tick_until(detector, 130.0)
    detector.observe("b", 130.0)

    assert detector.verdict("b", 130.0) is Liveness.ALIVE


def test_local_pause_does_not_count_as_peer_silence(detector):
    _tick_until(detector, 104.0)

    assert detector.tick(164.0) == pytest.approx(59.0)
    assert detector.verdict("b", 164.0) is Liveness.ALIVE
    assert detector.verdict("b", 168.0) is Liveness.ALIVE
    assert detector.verdict("b", 175.0) is Liveness.FAILED


def test_slightly_late_tick_does_not_extend_timeout(detector):
    _tick_until(detector, 110.0)

    assert detector.tick(115.5) == 0.0
    assert detector.verdict("b", 115.5) is Liveness.FAILED


def test_new_peer_gets_full_timeout(detector):
    detector.expect("c", 120.0)
    detector.expect("c", 130.0)

    assert detector.verdict("c", 129.0) is Liveness.ALIVE
    assert detector.verdict("c", 135.0) is Liveness.FAILED


def test_stale_heartbeat_does_not_rewind_last_seen(detector):
    detector.observe("b", 90.0)

    assert detector.verdict("b", 109.0) is Liveness.ALIVE


def test_unwatched_peer_is_reported_alive(detector):
    detector.forget({})

    assert detector.verdict("b", 1000.0) is Liveness.ALIVE
