"""Counts sent bytes that no stored figure shows yet, so that a rule's progress moves steadily.

A large object waits in its stream until all of it has arrived, and a copy job saves its progress
rarely. The counts are in memory: without them, progress is only shown later.
"""

import threading

from rs3gw.common import clock, live_columns

# A rule's run of sending ends after this time without a byte.
RUN_GAP_SECONDS = 60.0
_PARTS, _RUNS = "sent-parts", "sent-runs"
_lock = threading.Lock()


def count_part(lane_id: int, stream: str, size_bytes: int) -> None:
    """Count bytes of the objects that a stream is sending."""
    key = f"{lane_id}/{stream}"
    with _lock:
        parts = live_columns.find_value(_PARTS, asks_others=False) or {}
        live_columns.keep_value(_PARTS, {**parts, key: parts.get(key, 0) + size_bytes})


def end_parts(lane_id: int, stream: str) -> None:
    """Forget the bytes of a stream whose objects have arrived."""
    key = f"{lane_id}/{stream}"
    with _lock:
        parts = live_columns.find_value(_PARTS, asks_others=False) or {}
        if key in parts:
            live_columns.keep_value(_PARTS, {one: parts[one] for one in parts if one != key})


def part_bytes(lane_id: int, stream: str) -> int:
    """Return how much a stream has sent of the objects that still wait in it."""
    return int((live_columns.find_value(_PARTS) or {}).get(f"{lane_id}/{stream}", 0))


def count_for_rule(name: str, size_bytes: int) -> None:
    """Add bytes that a lane, a stream or a job has sent to the current run of their rule."""
    now = clock.now()
    with _lock:
        runs = live_columns.find_value(_RUNS, asks_others=False) or {}
        began, last, total_bytes = runs.get(name, (now, 0.0, 0))
        if now - last > RUN_GAP_SECONDS:
            began, total_bytes = now, 0
            runs = {one: run for one, run in runs.items() if now - run[1] <= RUN_GAP_SECONDS}
        live_columns.keep_value(_RUNS, {**runs, name: (began, now, total_bytes + size_bytes)})


def runs_by_rule() -> dict[str, tuple[float, int]]:
    """Return when each rule's last run began, in seconds since 1970, and the bytes of that run."""
    runs = live_columns.find_value(_RUNS) or {}
    return {name: (began, size_bytes) for name, (began, _, size_bytes) in runs.items()}
