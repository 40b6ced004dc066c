"""Counts bytes that replication has sent but not yet recorded, so that progress moves steadily.

A replication rule copies a bucket to another region. The progress that an operator sees for a rule
comes from figures in the database, which change only in large steps. So the sending code also
updates two counts in memory, and `region_traffic` reads them when the progress is shown:

- The *parts* are the bytes sent so far of objects that have not arrived completely. They are
  subtracted from the backlog. They are counted for each *lane*, the queue of changes for one
  destination, and within a lane for each *stream*, a side queue for objects that would hold it up.
- A *run* is a period in which a rule sends without a long pause. Its bytes show the progress of a
  job that copies existing objects, because such a job saves its own progress rarely.

The counts are kept in `live_columns`. It has named values in the memory of each of the node's
processes, which copy the values from each other. If a count is lost, progress is only shown later.
"""

import threading
from collections.abc import Sequence

from rs3gw.common import clock, live_columns

# A rule's run ends when nothing was sent for this many seconds.
RUN_GAP_SECONDS = 60.0
# Under this name, `live_columns` has a dictionary from "<lane ID>/<stream>" to the bytes sent.
_PARTS = "sent-parts"
# Under this name, `live_columns` has a dictionary from a rule's name to its last run, which is
# `(began_at, last_byte_at, run_bytes)`. The times are in Unix seconds.
_RUNS = "sent-runs"
_lock = threading.Lock()


def count_part(lane_id: int, stream: str, size_bytes: int) -> None:
    """Add to the bytes that a stream has sent of its unfinished objects."""
    key = f"{lane_id}/{stream}"
    with _lock:
        # `asks_others=False` reads the value that this process has, without first asking the node's
        # other processes for a newer value.
        parts = live_columns.find_value(_PARTS, asks_others=False) or {}
        sent_bytes = parts.get(key, 0) + size_bytes
        live_columns.keep_value(_PARTS, {**parts, key: sent_bytes})


def end_parts(lane_id: int, stream: str) -> None:
    """Reset the count of a stream, once the database has the result of sending its objects."""
    key = f"{lane_id}/{stream}"
    with _lock:
        parts = live_columns.find_value(_PARTS, asks_others=False) or {}
        if key in parts:
            remaining = {other_key: sent for other_key, sent in parts.items() if other_key != key}
            live_columns.keep_value(_PARTS, remaining)


def part_bytes(lane_id: int, stream: str) -> int:
    """Return the bytes that a stream has sent of its unfinished objects."""
    parts = live_columns.find_value(_PARTS) or {}
    return int(parts.get(f"{lane_id}/{stream}", 0))


def count_for_rule(name: str, size_bytes: int) -> None:
    """Add sent bytes to the current run of the rule `name`, or begin a new run after a pause.

    When a new run begins, the ended runs of all rules are dropped.
    """
    now = clock.now()
    with _lock:
        runs = live_columns.find_value(_RUNS, asks_others=False) or {}
        # A rule without a run counts as last active at the time 0, so it begins a new run.
        began_at, last_byte_at, run_bytes = runs.get(name, (now, 0.0, 0))
        if now - last_byte_at > RUN_GAP_SECONDS:
            began_at, run_bytes = now, 0
            runs = {rule: run for rule, run in runs.items() if not _has_ended(run, now)}
        live_columns.keep_value(_RUNS, {**runs, name: (began_at, now, run_bytes + size_bytes)})


def forget_rule(name: str) -> None:
    """Drop the run of a deleted rule."""
    with _lock:
        runs = live_columns.find_value(_RUNS, asks_others=False) or {}
        if name in runs:
            live_columns.keep_value(
                _RUNS, {rule: run for rule, run in runs.items() if rule != name}
            )


def _has_ended(run: Sequence[float], now: float) -> bool:
    """Return whether a run's last byte was sent more than `RUN_GAP_SECONDS` ago."""
    _, last_byte_at, _ = run
    return now - last_byte_at > RUN_GAP_SECONDS


def runs_by_rule() -> dict[str, tuple[float, int]]:
    """Return the start of each rule's last run, in Unix seconds, and the bytes of that run.

    The keys are the rules' names. A run that has ended is included until any rule begins a new run.
    """
    runs = live_columns.find_value(_RUNS) or {}
    return {name: (began_at, run_bytes) for name, (began_at, _, run_bytes) in runs.items()}
