"""Computes the retry delay of a change that was rejected for a timestamp in the future."""

# Added to the computed wait, so that the change does not arrive just too early again.
MARGIN_SECONDS = 1.0
# The first step of the backoff, which then grows with the change's age.
FIRST_WAIT_SECONDS = 10.0
# The wait if the destination has not said how far ahead the change is.
UNKNOWN_WAIT_SECONDS = 60.0
# The longest wait. It is limited because a clock or a setting may be corrected meanwhile.
WAIT_SECONDS_MAX = 86_400.0


def refusal_message(ahead_ms: int) -> str:
    return f"its clock is {ahead_ms / 1000:.0f} s ahead"


def wait_seconds(ahead_ms: int | None, *, age_ms: int, skew_max_seconds: float) -> float:
    """Return when to send a change again that was refused as so far ahead.

    Args:
        age_ms: How old the change is by this node's clock; negative if it is ahead here too.
        skew_max_seconds: How far ahead a change may be on this node.
    """
    if ahead_ms is None:
        return UNKNOWN_WAIT_SECONDS
    ahead = min(max(ahead_ms, 0), 2**63) / 1000
    # A destination that refuses less than this node would has a lower limit, which is not known.
    wait = ahead - skew_max_seconds if ahead >= skew_max_seconds else ahead / 2
    # If the change is not ahead of this node's clock, one of the two clocks is wrong now, and may
    # be corrected at any moment. So wait no longer than the change is old, which doubles the wait
    # with each refusal.
    backoff = max(FIRST_WAIT_SECONDS, abs(age_ms) / 1000)
    return min(wait + MARGIN_SECONDS, backoff, WAIT_SECONDS_MAX)
