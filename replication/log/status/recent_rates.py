"""Counts the bytes that this node has sent to other regions in the last seconds, and peaks.

They are counted under the names of the limits that could apply to them, such as `rule/photos`,
whether there is such a limit or not. Each process counts in memory, and the others read that.
"""

import os
import secrets
import threading
from collections import defaultdict
from collections.abc import Iterable, Mapping

from rs3gw.common import clock, live_columns, process_state

WINDOW_SECONDS = 10
_PREFIX = "sent-bytes/"
_PEAKS = "bandwidth-peaks"
# Two containers may have the same process id, and forked processes have the same token.
_TOKEN = secrets.token_hex(4)
# By whole monotonic second. Another thread may be reading a value, so none is changed in place.
_by_second: dict[int, dict[str, int]] = process_state.resettable({})
_lock = threading.Lock()


def count(names: Iterable[str], size_bytes: int) -> None:
    """Count bytes that were sent just now under each of these names."""
    if not size_bytes:
        return
    second = int(clock.monotonic())
    with _lock:
        before = _by_second.get(second, {})
        _by_second[second] = before | {name: before.get(name, 0) + size_bytes for name in names}
        for old in [one for one in _by_second if one < second - WINDOW_SECONDS]:
            del _by_second[old]
        live_columns.keep_value(f"{_PREFIX}{_TOKEN}-{os.getpid()}", list(_by_second.items()))


def rates() -> dict[str, float]:
    """Return the bytes per second that all processes of this node have sent lately, by name."""
    sums: dict[str, float] = defaultdict(float)
    for of_process in live_columns.find_values(_PREFIX):
        for second, sizes in of_process:
            if weight := _weight(second):
                for name, size_bytes in sizes.items():
                    sums[name] += size_bytes * weight
    return {name: size_bytes / WINDOW_SECONDS for name, size_bytes in sums.items()}


def _weight(second: int) -> float:
    """Return how much of a monotonic second lies in the window; the oldest does so in part."""
    return max(0.0, min(1.0, second + 1 - (clock.monotonic() - WINDOW_SECONDS)))


def peaks() -> Mapping[str, float]:
    """Return the region's highest rate under each limit that this node has seen or heard of."""
    return live_columns.find_value(_PEAKS) or {}


def raise_peaks(seen: Mapping[str, float]) -> None:
    """Record rates under limits, by name, if they are the highest so far."""
    with _lock:
        known = live_columns.find_value(_PEAKS, asks_others=False) or {}
        if higher := {name: rate for name, rate in seen.items() if rate > known.get(name, 0.0)}:
            live_columns.keep_value(_PEAKS, known | higher)


def raise_own_peaks(names: Iterable[str]) -> None:
    """Raise the peak rates of these limits to the rates that this process sends at now.

    A lone node gets no reports of other nodes to take its peaks from.
    """
    with _lock:
        window = [(_weight(second), sizes) for second, sizes in _by_second.items()]
    raise_peaks(
        {
            name: sum(weight * sizes.get(name, 0) for weight, sizes in window) / WINDOW_SECONDS
            for name in names
        }
    )
