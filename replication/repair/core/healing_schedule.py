"""Decides when bodies are checked, how slowly the scrub reads, and when a search is retried."""

from dataclasses import dataclass

from replication.bodies.core.body_placement import Plan

REGULAR_SCAN = "regular check of all objects"


@dataclass(frozen=True, slots=True, kw_only=True)
class LastScan:
    """The state of the last scan of all bodies.

    Attributes:
        plan_key: Key of the plan with which it began; None if there was no walk.
        given_up: The members that this plan had given up.
        ended_at: Seconds since 1970 of its end; None while it is under way.
    """

    plan_key: str | None = None
    given_up: tuple[str, ...] = ()
    ended_at: float | None = None
    is_paused: bool = False


def next_scan(
    history: LastScan, plan: Plan, *, now: float, interval_seconds: float
) -> tuple[str, str] | None:
    """Return kind and reason of the next scan of all bodies, or None.

    A walk under way is replaced if bodies have to move elsewhere by now, unless an operator paused
    it.
    """
    if history.is_paused:
        return None
    if history.plan_key is None:
        return "audit", "first check of all objects"
    if history.plan_key != plan.key():
        lost = sorted(set(plan.given_up) - set(history.given_up))
        if lost:
            return "rebuild", f"{', '.join(lost)} failed and did not come back"
        return "audit", "the nodes that store objects have changed"
    if history.ended_at is not None and now - history.ended_at >= interval_seconds:
        return "audit", REGULAR_SCAN
    return None


def pause_seconds(worked_seconds: float, tranquility: float) -> float:
    """Return how long to sleep after some work; with a tranquility of 2, twice as long."""
    return max(0.0, worked_seconds) * max(0.0, tranquility)


def retry_seconds(attempts: int) -> float:
    """Return how long to wait before a missing body is searched again: 1, 2, 4 ... up to 60 s."""
    return float(min(60, 2 ** min(attempts - 1, 6))) if attempts > 0 else 0.0
