"""Computes the retry delay of a change that was rejected for a timestamp in the future.

Every release tells how far ahead the change is in the message of its refusal, so the sender reads
it from there.
"""

import re

# The message is rounded to whole seconds.
MARGIN_SECONDS = 1.0
UNKNOWN_WAIT_SECONDS = 60.0
# A clock or a setting of the destination may be corrected meanwhile.
WAIT_SECONDS_MAX = 86_400.0
_AHEAD = re.compile(r"(\d{1,20}) s ahead")


def refusal_message(ahead_ms: int) -> str:
    return f"its clock is {ahead_ms / 1000:.0f} s ahead"


def wait_seconds(message: str, *, skew_max_seconds: float) -> float:
    """Return when to send a change again that was refused with a `refusal_message`.

    Args:
        skew_max_seconds: How far ahead a change may be on this node.
    """
    found = _AHEAD.search(message)
    if found is None:
        return UNKNOWN_WAIT_SECONDS
    ahead = int(found[1])
    # A destination that refuses less than this node would has a lower limit, which is not known.
    wait = ahead - skew_max_seconds if ahead >= skew_max_seconds else ahead / 2
    return min(wait + MARGIN_SECONDS, WAIT_SECONDS_MAX)
