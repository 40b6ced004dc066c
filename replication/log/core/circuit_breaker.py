"""A circuit breaker: decides when to stop sending to a destination, and when to try again.

It is closed while the destination takes requests. Failures open it: several of them if the
destination only does not answer, a single one if trying again cannot help, as when its disk is
full. After a wait that doubles with each opening, one small probe decides whether it closes or
stays open.

An operator may force it open or closed for some time; results are still recorded.
"""

import random
from dataclasses import dataclass, replace
from enum import StrEnum

from replication.log.core.batch_size_and_backoff import back_off_seconds

EXPONENT_MAX = 30


class BreakerState(StrEnum):
    CLOSED = "closed"
    OPEN = "open"
    HALF_OPEN = "half_open"


class Outcome(StrEnum):
    OK = "ok"
    BUSY = "busy"
    UNREACHABLE = "unreachable"
    FAILED = "failed"
    CONFIG_ERROR = "config_error"
    PEER_FULL = "peer_full"
    UNTRUSTED = "untrusted"
    NEEDS_UPGRADE = "needs_upgrade"
    WRONG_CLOCK = "wrong_clock"

    @property
    def reported(self) -> str:
        """Its name in rows and in the REST API, which count a wrong clock as `config_error`."""
        return (Outcome.CONFIG_ERROR if self is Outcome.WRONG_CLOCK else self).value


class Permission(StrEnum):
    SEND = "send"
    PROBE = "probe"
    WAIT = "wait"


# For these, trying again soon does not help: somebody must act, or time must pass.
FATAL = frozenset(
    {
        Outcome.CONFIG_ERROR,
        Outcome.PEER_FULL,
        Outcome.UNTRUSTED,
        Outcome.NEEDS_UPGRADE,
        Outcome.WRONG_CLOCK,
    }
)
# The failures that count as over when the destination is heard from again. A wrong clock is among
# them, because a message is accepted only if the time in its signature is right. With any other
# failure the destination was known to be running, so a message from it proves nothing.
ENDED_BY_CONTACT = frozenset({Outcome.UNREACHABLE, Outcome.WRONG_CLOCK})
STATUS_OUTCOMES = {
    401: Outcome.CONFIG_ERROR,
    403: Outcome.CONFIG_ERROR,
    421: Outcome.UNTRUSTED,
    429: Outcome.BUSY,
    507: Outcome.PEER_FULL,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class BreakerLimits:
    """When a breaker opens, and for how long; all > 0.

    Attributes:
        failures_in_row: It opens after so many failures without a success between them.
        window_count: It also looks at so many latest results.
        window_seconds: Older results do not count.
        window_share: It opens if more than this share of a full window are failures; 0 to 1.
        open_seconds: Shortest first wait; at most twice that, and doubling with each failed probe.
        open_seconds_max: Longest wait.
        probe_seconds: A probe that takes longer has failed.
        hint_seconds: Shortest time between probes that are caused by messages from the destination.
    """

    failures_in_row: int = 5
    window_count: int = 20
    window_seconds: float = 30.0
    window_share: float = 0.5
    open_seconds: float = 5.0
    open_seconds_max: float = 300.0
    probe_seconds: float = 30.0
    hint_seconds: float = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Breaker:
    """The state of a breaker; times are seconds since 1970.

    Attributes:
        state: Its own state; `force` takes precedence.
        since: When it came into this state.
        openings: How often it opened since it was last closed.
        probe_at: When it may be probed; while half open, when the probe has failed.
        probed_at: When it was last probed; 0 for never.
        cause: The outcome that opened it; OK if it is closed.
        failures: Number of failures since the last success.
        recent: Time of the latest results, and whether they were failures, oldest first.
        force: The state that an operator forces, or None.
        force_until: When that ends.
    """

    state: BreakerState = BreakerState.CLOSED
    since: float = 0.0
    openings: int = 0
    probe_at: float = 0.0
    probed_at: float = 0.0
    cause: Outcome = Outcome.OK
    reason: str = ""
    failures: int = 0
    recent: tuple[tuple[float, bool], ...] = ()
    force: BreakerState | None = None
    force_until: float = 0.0

    def forced(self, now: float) -> BreakerState | None:
        """Return the state that an operator has forced, or None."""
        return self.force if now < self.force_until else None

    def effective_state(self, now: float) -> BreakerState:
        return self.forced(now) or self.state

    def permission(self, now: float) -> Permission:
        state = self.effective_state(now)
        if state is BreakerState.CLOSED:
            return Permission.SEND
        if self.forced(now) is not None or now < self.probe_at:
            return Permission.WAIT
        return Permission.PROBE

    def next_try_at(self, now: float) -> float:
        if self.forced(now) is BreakerState.OPEN:
            return self.force_until
        return max(now, self.probe_at) if self.state is not BreakerState.CLOSED else now


def outcome_of_status(status: int) -> Outcome:
    """Return the outcome of a request with an HTTP status of 400 or more."""
    return STATUS_OUTCOMES.get(status, Outcome.FAILED)


def record_outcome(
    breaker: Breaker,
    outcome: Outcome,
    *,
    now: float,
    rng: random.Random,
    limits: BreakerLimits,
    reason: str = "",
) -> Breaker:
    """Return the breaker after a request; a busy destination works, so that is no failure."""
    if outcome in (Outcome.OK, Outcome.BUSY):
        return _after_success(breaker, now, limits)
    recent = _recent_results(breaker, now, limits, is_failure=True)
    failed = replace(breaker, failures=breaker.failures + 1, recent=recent)
    if failed.state is BreakerState.OPEN:
        # The request was under way when the breaker opened, so it says nothing new.
        return failed
    is_probe = failed.state is BreakerState.HALF_OPEN
    if is_probe or outcome in FATAL or _has_failed_too_often(failed, limits):
        return trip(failed, outcome, now=now, rng=rng, limits=limits, reason=reason)
    return failed


def trip(
    breaker: Breaker,
    cause: Outcome,
    *,
    now: float,
    rng: random.Random,
    limits: BreakerLimits,
    reason: str,
) -> Breaker:
    """Return the breaker after it opened; each opening lasts longer than the last."""
    wait_seconds = back_off_seconds(
        min(breaker.openings + 1, EXPONENT_MAX),
        rng,
        base=2 * limits.open_seconds,
        cap=limits.open_seconds_max,
    )
    return replace(
        breaker,
        state=BreakerState.OPEN,
        since=now if breaker.state is BreakerState.CLOSED else breaker.since,
        openings=breaker.openings + 1,
        probe_at=now + wait_seconds,
        cause=cause,
        reason=reason,
        recent=(),
    )


def begin_probe(breaker: Breaker, *, now: float, limits: BreakerLimits) -> Breaker:
    return replace(
        breaker,
        state=BreakerState.HALF_OPEN,
        probe_at=now + limits.probe_seconds,
        probed_at=now,
    )


def after_inbound_message(breaker: Breaker, *, now: float, limits: BreakerLimits) -> Breaker:
    """Return the breaker after an inbound message from its destination: it is probed soon.

    The message does not show that requests get there, so it closes no breaker.
    """
    if breaker.cause not in ENDED_BY_CONTACT:
        return breaker
    return with_early_probe(breaker, now=now, limits=limits)


def after_answered_heartbeat(breaker: Breaker, *, now: float) -> Breaker:
    """Return the breaker's state after its destination has answered a heartbeat.

    The answer counts as a successful probe, and closes a breaker whose cause is in
    `ENDED_BY_CONTACT`. Sending thus resumes at once after a long network cut, without waiting for
    the backoff or for a probe that was sent during the cut.
    """
    return _closed(breaker, now) if breaker.cause in ENDED_BY_CONTACT else breaker


def with_early_probe(breaker: Breaker, *, now: float, limits: BreakerLimits) -> Breaker:
    """Return the breaker with its next probe as soon as possible."""
    soon = max(now, breaker.probed_at + limits.hint_seconds)
    if breaker.state is not BreakerState.OPEN or breaker.probe_at <= soon:
        return breaker
    return replace(breaker, probe_at=soon)


def with_forced_state(breaker: Breaker, state: BreakerState | None, *, until: float) -> Breaker:
    """Return the breaker forced into a state until a time; None stops forcing.

    Raises:
        ValueError: The state is half open.
    """
    if state is BreakerState.HALF_OPEN:
        raise ValueError("a breaker can be forced open or closed")
    return replace(breaker, force=state, force_until=until if state else 0.0)


def has_same_stored_fields(left: Breaker, right: Breaker) -> bool:
    """Return whether the stored fields of two breakers are equal; counts are not stored."""
    return replace(left, failures=right.failures, recent=right.recent) == right


def _after_success(breaker: Breaker, now: float, limits: BreakerLimits) -> Breaker:
    recent = _recent_results(breaker, now, limits, is_failure=False)
    if breaker.state is BreakerState.CLOSED:
        return replace(breaker, failures=0, recent=recent)
    if breaker.state is BreakerState.OPEN:
        # The request began before the breaker opened; the probe will decide.
        return breaker
    return _closed(breaker, now)


def _closed(breaker: Breaker, now: float) -> Breaker:
    """Return a closed breaker, which lets requests pass, with the operator's override kept."""
    return Breaker(since=now, force=breaker.force, force_until=breaker.force_until)


def _recent_results(
    breaker: Breaker, now: float, limits: BreakerLimits, *, is_failure: bool
) -> tuple[tuple[float, bool], ...]:
    oldest = now - limits.window_seconds
    kept = [item for item in breaker.recent if item[0] > oldest]
    return tuple([*kept, (now, is_failure)][-limits.window_count :])


def _has_failed_too_often(breaker: Breaker, limits: BreakerLimits) -> bool:
    if breaker.failures >= limits.failures_in_row:
        return True
    failures = sum(is_failure for _, is_failure in breaker.recent)
    is_full = len(breaker.recent) >= limits.window_count
    return is_full and failures > limits.window_share * limits.window_count
