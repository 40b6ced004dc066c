"""Keeps in shared memory whether this node's data directory or database hangs.

`rs3gw.server.hang_watch` gives the verdict. Meanwhile the node refuses writes and all requests of
other nodes, and sends no heartbeats, so that the region goes on as if it were down.
"""

import threading
from enum import IntEnum
from types import MappingProxyType

from django.conf import settings

from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.errors import Rs3gwError

# A verdict that is not renewed ends by itself: the process that gave it may have died.
KEPT_SECONDS = 10


class Part(IntEnum):
    """What hangs."""

    DISK = 1
    DATABASE = 2

    def describe(self) -> str:
        """Return a sentence for operators."""
        if self is Part.DISK:
            return f"The disk of the data directory {settings.RS3GW_DATA_DIR} completes no write."
        return "The database completes no write. Check its disk, its server and its locks."


class NodeHangs(Rs3gwError):
    code = "ServiceUnavailable"
    retryable = True
    headers = MappingProxyType({"x-rs3gw-write-outcome": "none"})
    default_message = (
        "The disk or the database of this node hangs. Nothing was stored. Retry on another node."
    )


# The `Part` or 0, and the monotonic second at which the verdict ends. The data path tests the first
# number before it calls `current`.
verdict = shared_state.shared_integers(2)
# Set in web processes. The worker has no client to answer, so its tasks just wait.
is_watching = process_state.resettable(threading.Event())
# The monotonic times at which the unanswered requests of this process began.
under_way: set[float] = process_state.resettable(set())


def current() -> Part | None:
    """Return what hangs, at no cost; always None outside the web processes."""
    part, ends_at = verdict
    return Part(part) if part and is_watching.is_set() and clock.monotonic() < ends_at else None


def declare(part: Part | None) -> None:
    """Tell the web processes which part of the node hangs; None if nothing does."""
    verdict[1], verdict[0] = int(clock.monotonic()) + KEPT_SECONDS, part or 0


@process_state.on_reset
def _forget() -> None:
    verdict[0] = 0
