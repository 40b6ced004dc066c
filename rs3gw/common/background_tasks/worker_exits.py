"""Detects a crash loop of the worker, the process that runs a node's background tasks.

Under `rs3gw serve`, the node's main process restarts the worker whenever it exits, so nothing
outside the node would notice the crashes. The main process therefore calls `record` for each exit.
The exits are kept in shared memory, where the web processes read them with `is_crash_loop` to
answer the container's health check.
"""

from rs3gw.common import clock, process_state, shared_state

# A worker is in a crash loop while it has exited this many times within this many seconds.
CRASH_LOOP_EXITS = 3
CRASH_LOOP_SECONDS = 300

# For each of the latest exits, the time (in seconds of the monotonic clock) until which that exit
# counts as recent. An unused entry is 0.
_counted_until = shared_state.shared_integers(CRASH_LOOP_EXITS)


def record() -> None:
    """Record an exit of the worker, in place of the oldest exit that is recorded."""
    oldest = _counted_until.tolist().index(min(_counted_until))
    _counted_until[oldest] = int(clock.monotonic()) + CRASH_LOOP_SECONDS


def is_crash_loop() -> bool:
    """Return whether there were `CRASH_LOOP_EXITS` exits in the last `CRASH_LOOP_SECONDS`."""
    # If even the oldest of the recorded exits is still recent, all of them are.
    return clock.monotonic() < min(_counted_until)


@process_state.on_reset
def _forget() -> None:
    """Forget all exits. The decorator makes this run when a test resets the process's state."""
    for index in range(CRASH_LOOP_EXITS):
        _counted_until[index] = 0
