"""Lets writers collect their events for a moment, while this node has no clients of its own.

A writer asks for that when its majority does not need this node; see `quorum_writes`. The first
client that comes waits for the collected events, so it sees what it would have seen otherwise.
"""

from rs3gw.common import clock, shared_state

DEFER_SECONDS = 0.04
# The time that a deferred batch gets to arrive and be applied.
ARRIVAL_SECONDS = 0.02
WITHOUT_CLIENTS_SECONDS = 2.0
# By `clock.monotonic`, for all web processes.
_CLIENTS_UNTIL, _DEFERRED_UNTIL = range(2)
_times = shared_state.shared_integers(2).cast("B").cast("d")


def grant() -> bool:
    """Return whether a writer may hold its next events back for `DEFER_SECONDS`."""
    now = clock.monotonic()
    if now < _times[_CLIENTS_UNTIL]:
        return False
    _times[_DEFERRED_UNTIL] = now + DEFER_SECONDS + ARRIVAL_SECONDS
    return True


def before_client_request() -> None:
    """Stop granting deferrals, and wait until those that were granted have ended."""
    now = clock.monotonic()
    _times[_CLIENTS_UNTIL] = now + WITHOUT_CLIENTS_SECONDS
    if (left_seconds := _times[_DEFERRED_UNTIL] - now) > 0:
        clock.sleep(min(left_seconds, DEFER_SECONDS + ARRIVAL_SECONDS))
