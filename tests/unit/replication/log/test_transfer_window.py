"""The window fills a simulated line of any speed and length, without a long queue."""

import heapq
import math

import pytest

from rs3gw.bodies.core.transfer_window import TransferWindow

SECONDS = 300


def simulate(line_rate, round_trip, connection_rate=math.inf):
    """Return the bytes a second, and the longest queue in seconds, of the second half."""
    window = TransferWindow(round_trip_seconds=round_trip)
    now = free_at = queue_seconds = moved_bytes = 0.0
    answers = []
    while now < SECONDS:
        while size := window.next_request_bytes(math.inf):
            window.begin(size)
            free_at = max(free_at, now) + size / line_rate
            answered_at = max(free_at, now + size / connection_rate) + round_trip
            heapq.heappush(answers, (answered_at, now, size))
        now, started_at, size = heapq.heappop(answers)
        window.end(size, now - started_at)
        if now > SECONDS / 2:
            moved_bytes += size
            queue_seconds = max(queue_seconds, free_at - now)
    return moved_bytes / (SECONDS / 2), queue_seconds


@pytest.mark.parametrize("round_trip", [0.001, 0.08, 0.2, 0.6])
@pytest.mark.parametrize("megabits", [1, 20, 100, 1000])
def test_line_is_filled(megabits, round_trip):
    line_rate = megabits * 125_000

    rate, queue_seconds = simulate(line_rate, round_trip)

    assert rate > 0.95 * line_rate
    assert queue_seconds < (10 if megabits == 1 else 3)


def test_all_connections_are_used_where_lost_packets_slow_each_of_them():
    rate, _ = simulate(12_500_000, 0.08, connection_rate=200_000)
    assert rate > 14 * 200_000


def test_bandwidth_limit_keeps_little_in_flight():
    window = TransferWindow(round_trip_seconds=0.2)
    window.begin(size := window.next_request_bytes(50_000))
    assert (size, window.next_request_bytes(50_000)) == (100_000, 0)


def test_large_bodies_stay_whole_only_while_the_line_answers_quickly():
    window = TransferWindow(size_bytes=8 * 2**20, round_trip_seconds=0.08)
    window.prefers_whole_bodies = True
    request_bytes = []
    for seconds in (0.1, 3.0):
        window.begin(1)
        window.end(1, seconds)
        request_bytes.append(window.next_request_bytes(float("inf")))

    assert request_bytes == [2 * 2**20, 2**19]
