"""The result of every background task: when it has to run again.

The scheduler does not start an idle task. The next commit of any process wakes it, at its interval.
"""

import math
from dataclasses import dataclass
from datetime import datetime

from rs3gw.common import check_hours, clock

# An idle node deletes an expired row late by at most this share of its retention.
CLEANUP_DELAY_SHARE = 0.1


@dataclass(frozen=True, slots=True)
class NextRun:
    """The task has no work for `idle_seconds`, unless something is committed earlier."""

    idle_seconds: float


# Run at the next interval. A task that always returns this must use no disk on an idle node.
AGAIN = NextRun(0.0)
# Only a commit or a message brings new work.
IDLE = NextRun(math.inf)


def at(moment: datetime | None) -> NextRun:
    """Return that work is due at a moment; None for never."""
    return IDLE if moment is None else NextRun((moment - clock.utcnow()).total_seconds())


def for_check(seconds: float) -> NextRun:
    """Return that a check or cleanup is due in some seconds, and then waits for the check hours."""
    return NextRun(check_hours.wait_seconds(seconds))


def for_cleanup(*retentions_seconds: float) -> NextRun:
    """Return when to look again for rows that are deleted at some age; 0 is no age to wait for."""
    shortest = min(filter(None, retentions_seconds), default=0.0)
    return for_check(CLEANUP_DELAY_SHARE * shortest) if shortest else IDLE
