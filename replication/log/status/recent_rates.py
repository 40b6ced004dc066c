"""Measures how fast this node sends replication data, and remembers the highest rates.

Operators can limit the bandwidth of replication, for example for one rule or one bucket. Each limit
has a *name*, such as `rule/photos` or `bucket/photos`. Code that sends data calls `count` with the
name of every limit that could apply, whether that limit is set or not. `rates` then gives this
node's average over the last `WINDOW_SECONDS` for each name. All rates are in bytes per second.

The *peak* of a limit is the highest rate that all nodes of the region (the cluster) have reached
together. The list of limits shows it. `limit_reports` adds up the rates that the nodes report to
each other, and passes the sums to `raise_peaks`.

Nothing is written to disk. Each process counts in its own memory, and publishes its counts in
`live_columns`, a key-value store in memory that the node's other processes can read.
"""

import os
import secrets
import threading
from collections import defaultdict
from collections.abc import Iterable, Mapping

from rs3gw.common import clock, live_columns, process_state

# The length, in seconds, of the sliding window over which rates are averaged.
WINDOW_SECONDS = 10
# The keys in `live_columns`: the prefix of each process's counts, and the key of the peaks.
_PREFIX = "sent-bytes/"
_PEAKS = "bandwidth-peaks"
# The key of the names that were forgotten within the window, each with the second of that.
_FORGOTTEN = "forgotten-rates"
# A process publishes its counts under this token and its process ID. Neither is unique by itself:
# two containers may have the same process ID, and forked processes have the same token.
_TOKEN = secrets.token_hex(4)
# The bytes that this process has sent, by whole second of the monotonic clock and then by name.
# Another thread may be reading an inner dictionary, so each is replaced and never changed in place.
# `resettable` returns the dictionary itself, and registers it so that it can be cleared.
_by_second: dict[int, dict[str, int]] = process_state.resettable({})
_lock = threading.Lock()


def count(names: Iterable[str], size_bytes: int) -> None:
    """Add bytes that were sent just now to the count of each named limit; publish the counts."""
    if not size_bytes:
        return
    second = int(clock.monotonic())
    with _lock:
        before = _by_second.get(second, {})
        increased = {name: before.get(name, 0) + size_bytes for name in names}
        _by_second[second] = before | increased
        expired_seconds = [past for past in _by_second if past < second - WINDOW_SECONDS]
        for expired in expired_seconds:
            del _by_second[expired]
        # The value must be JSON, whose keys cannot be numbers, so it is a list of pairs.
        live_columns.keep_value(f"{_PREFIX}{_TOKEN}-{os.getpid()}", list(_by_second.items()))


def rates() -> dict[str, float]:
    """Return the bytes per second that all processes of this node have sent lately, by name."""
    sums: dict[str, float] = defaultdict(float)
    forgotten = live_columns.find_value(_FORGOTTEN) or {}
    for counts_of_process in live_columns.find_values(_PREFIX):
        for second, sizes in counts_of_process:
            if weight := _weight(second):
                for name, size_bytes in sizes.items():
                    if name not in forgotten or second > forgotten[name]:
                        sums[name] += size_bytes * weight
    return {name: size_bytes / WINDOW_SECONDS for name, size_bytes in sums.items()}


def forget(name: str) -> None:
    """Drop this node's rate and peak of a name, whose rule has been deleted."""
    with _lock:
        known = live_columns.find_value(_FORGOTTEN, asks_others=False) or {}
        recent = {other: second for other, second in known.items() if _weight(second)}
        live_columns.keep_value(_FORGOTTEN, recent | {name: int(clock.monotonic())})
        known_peaks = live_columns.find_value(_PEAKS, asks_others=False) or {}
        if name in known_peaks:
            live_columns.keep_value(_PEAKS, {k: v for k, v in known_peaks.items() if k != name})


def _weight(second: int) -> float:
    """Return the fraction of a given second that lies inside the window, from 0.0 to 1.0.

    The window usually begins in the middle of a second, whose bytes then count only in part.
    """
    window_start = clock.monotonic() - WINDOW_SECONDS
    end_of_second = second + 1
    return max(0.0, min(1.0, end_of_second - window_start))


def peaks() -> Mapping[str, float]:
    """Return the highest rate of the whole region that this node knows of, by limit name."""
    return live_columns.find_value(_PEAKS) or {}


def raise_peaks(seen: Mapping[str, float]) -> None:
    """Store each of these rates, given by limit name, as the new peak if it exceeds the old one."""
    with _lock:
        # `asks_others=False` reads this process's copy, without refreshing it from other processes.
        known = live_columns.find_value(_PEAKS, asks_others=False) or {}
        higher = {name: rate for name, rate in seen.items() if rate > known.get(name, 0.0)}
        if higher:
            live_columns.keep_value(_PEAKS, known | higher)


def raise_own_peaks(names: Iterable[str]) -> None:
    """Raise the peak rates of these limits to the rates at which this process is sending now.

    Peaks normally come from the nodes' reports to each other, but a lone node gets no reports. One
    process never sends faster than the whole region, so its rate cannot make a peak too high.
    """
    with _lock:
        window = list(_by_second.items())
    forgotten = live_columns.find_value(_FORGOTTEN, asks_others=False) or {}
    own_rates = {
        name: sum(
            _weight(second) * sizes.get(name, 0)
            for second, sizes in window
            if name not in forgotten or second > forgotten[name]
        )
        / WINDOW_SECONDS
        for name in names
    }
    raise_peaks(own_rates)
