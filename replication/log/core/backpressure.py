"""Backpressure: slows down or rejects writes when other nodes are far behind.

Above the soft limit, write responses have a header with the age of the backlog. Above the hard
limit, the policy decides: nothing more, a delay that grows with the backlog, or a refusal.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

DELAY_SECONDS_MAX = 0.25
FIELDS = ("policy", "soft_age_seconds", "hard_age_seconds", "soft_events", "hard_events")


class BackpressurePolicy(StrEnum):
    NONE = "none"
    DELAY = "delay"
    REJECT = "reject"


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """The changes that the member furthest behind is missing, and the age of the oldest."""

    age_seconds: float = 0.0
    events: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class BackpressureLimits:
    """The limits of a backlog; `ValueError` unless 0 < soft <= hard for each pair."""

    policy: BackpressurePolicy = BackpressurePolicy.NONE
    soft_age_seconds: float = 60.0
    hard_age_seconds: float = 600.0
    soft_events: int = 10_000
    hard_events: int = 100_000

    def __post_init__(self) -> None:
        for what in ("age_seconds", "events"):
            soft, hard = getattr(self, f"soft_{what}"), getattr(self, f"hard_{what}")
            if not 0 < soft <= hard:
                raise ValueError(
                    f"soft_{what} must be more than 0 and at most hard_{what}; "
                    f"they are {soft:g} and {hard:g}"
                )


@dataclass(frozen=True, slots=True, kw_only=True)
class BackpressureDecision:
    """The backpressure to apply to a write.

    Attributes:
        exceeds_soft_limit: A soft limit is exceeded, so the response has the header.
        delay_seconds: How long the write is delayed; 0 to DELAY_SECONDS_MAX.
        is_refused: The write is refused before its body is read.
    """

    exceeds_soft_limit: bool = False
    delay_seconds: float = 0.0
    is_refused: bool = False


def decide_backpressure(backlog: Backlog, limits: BackpressureLimits) -> BackpressureDecision:
    over = max(backlog.age_seconds / limits.hard_age_seconds, backlog.events / limits.hard_events)
    exceeds_soft_limit = (
        backlog.age_seconds > limits.soft_age_seconds or backlog.events > limits.soft_events
    )
    if over <= 1 or limits.policy is BackpressurePolicy.NONE:
        return BackpressureDecision(exceeds_soft_limit=exceeds_soft_limit)
    if limits.policy is BackpressurePolicy.REJECT:
        return BackpressureDecision(exceeds_soft_limit=True, is_refused=True)
    # The delay grows until the backlog is twice the hard limit.
    return BackpressureDecision(
        exceeds_soft_limit=True, delay_seconds=DELAY_SECONDS_MAX * min(1.0, over - 1)
    )


def limits_from_json(
    value: Mapping[str, object], default: BackpressureLimits
) -> BackpressureLimits:
    """Return the limits of a bucket's setting; missing fields have the cluster's values.

    Raises:
        ValueError: A field is unknown or has an invalid value.
    """
    unknown = sorted(set(value) - set(FIELDS))
    if unknown:
        raise ValueError(f"unknown field {unknown[0]!r}; the fields are {', '.join(FIELDS)}")
    policy = value.get("policy", default.policy.value)
    if policy not in list(BackpressurePolicy):
        raise ValueError("policy must be none, delay or reject")
    soft_age, hard_age = _soft_and_hard_limit(value, "age_seconds", default)
    soft_events, hard_events = _soft_and_hard_limit(value, "events", default)
    return BackpressureLimits(
        policy=BackpressurePolicy(str(policy)),
        soft_age_seconds=soft_age,
        hard_age_seconds=hard_age,
        soft_events=int(soft_events),
        hard_events=int(hard_events),
    )


def _soft_and_hard_limit(
    value: Mapping[str, object], what: str, default: BackpressureLimits
) -> tuple[float, float]:
    """Return a soft and a hard limit. If only one is given, it moves the other's default."""
    soft, hard = (_positive_number(value, f"{level}_{what}") for level in ("soft", "hard"))
    default_soft, default_hard = (getattr(default, f"{level}_{what}") for level in ("soft", "hard"))
    if soft is None:
        soft = default_soft if hard is None else min(default_soft, hard)
    if hard is None:
        hard = max(default_hard, soft)
    return soft, hard


def _positive_number(value: Mapping[str, object], field: str) -> float | None:
    number = value.get(field)
    if number is None:
        return None
    if isinstance(number, bool) or not isinstance(number, int | float) or not 0 < number < 1e12:
        raise ValueError(f"{field} must be a number greater than 0")
    return float(number)
