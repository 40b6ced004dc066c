"""Detects a crash loop of the worker that `rs3gw serve` runs as its child.

The supervisor restarts that worker for ever, so nothing outside the node would notice the crashes.
The supervisor records each exit in shared memory, where the web processes read it for a health
check.
"""

from rs3gw.common import clock, process_state, shared_state

# A worker is in a crash loop while it has exited this many times within this many seconds.
CRASH_LOOP_EXITS = 3
CRASH_LOOP_SECONDS = 300

# For each of the latest exits, the second of the monotonic clock until which that exit counts.
_counted_until = shared_state.shared_integers(CRASH_LOOP_EXITS)


def record() -> None:
    """Record an exit of the worker, in place of the oldest exit that is recorded."""
    oldest = _counted_until.tolist().index(min(_counted_until))
    _counted_until[oldest] = int(clock.monotonic()) + CRASH_LOOP_SECONDS


def is_crash_loop() -> bool:
    """Return whether the worker has exited again and again in the last minutes."""
    return clock.monotonic() < min(_counted_until)


@process_state.on_reset
def _forget() -> None:
    """Forget all exits."""
    for index in range(CRASH_LOOP_EXITS):
        _counted_until[index] = 0
