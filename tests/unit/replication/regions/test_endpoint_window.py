"""How many transfers to an S3 endpoint run at once."""

import math

from replication.regions.core.endpoint_window import MIB, EndpointWindow


def transfers_at_once(size_bytes, line_bytes_per_second, *, limit=math.inf, window=None):
    """Return the number that a window settles at, when each transfer waits 0.4 s for answers."""
    window = window or EndpointWindow()
    for _ in range(500):
        count = max(n for n in range(1, 65) if window.allows(n, n * size_bytes, limit))
        seconds = 0.4 + count * size_bytes / line_bytes_per_second
        window.record_success(size_bytes, seconds, count * size_bytes)
    return count


def test_wide_line_gets_all_connections():
    assert transfers_at_once(3 * MIB, 200e6) == 64


def test_line_that_becomes_narrow_gets_few_connections_and_short_batches():
    window = EndpointWindow()
    transfers_at_once(3 * MIB, 200e6, window=window)
    assert transfers_at_once(3 * MIB, 1e6, window=window) == 4
    assert window.count_for_batch([3 * MIB] * 100, math.inf) == 4


def test_bandwidth_limit_allows_the_bytes_of_a_second():
    assert transfers_at_once(MIB, 200e6, limit=10 * MIB) == 10
    assert EndpointWindow().count_for_batch([MIB] * 50, 3 * MIB) == 3


def test_failure_halves_the_transfers_and_they_return_slowly():
    window = EndpointWindow()
    window.record_failure(40)
    assert 20 < transfers_at_once(MIB, 200e6, window=window) <= 25


def test_batches_of_several_lanes_share_the_window():
    window = EndpointWindow(batches={"one", "other"})
    assert transfers_at_once(MIB, 200e6, limit=20 * MIB, window=window) == 10


def test_huge_object_is_a_batch_of_its_own():
    assert EndpointWindow().count_for_batch([2**40, 1], math.inf) == 1
