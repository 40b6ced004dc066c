"""What a scheduled task returns to say when it next has work.

The scheduler does not start an idle task. The next commit of any process wakes it, at its interval.
A task that returns None or False runs at each interval, so on an idle node it must use no disk.
"""

import math
from dataclasses import dataclass
from datetime import datetime

from rs3gw.common import check_hours, clock

# An idle node deletes an expired row late by at most this share of its retention.
CLEANUP_DELAY_SHARE = 0.1


@dataclass(frozen=True, slots=True)
class Idle:
    """There is no work until the next commit, or for `seconds`. `True` means `Idle()`."""

    seconds: float = math.inf


def until(moment: datetime | None) -> Idle:
    """Return that work is due at a moment; None for never."""
    return Idle() if moment is None else Idle((moment - clock.utcnow()).total_seconds())


def until_check(seconds: float) -> Idle:
    """Return that a check or cleanup is due in some seconds, and then waits for the check hours."""
    return Idle(check_hours.wait_seconds(seconds))


def until_cleanup(*retentions_seconds: float) -> Idle:
    """Return when to look again for rows that are deleted at some age; 0 is no age to wait for."""
    shortest = min(filter(None, retentions_seconds), default=0.0)
    return until_check(CLEANUP_DELAY_SHARE * shortest) if shortest else Idle()
