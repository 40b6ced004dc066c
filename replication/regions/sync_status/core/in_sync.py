"""Decides whether a destination is in sync.

That takes three recent findings: no change waits, a comparison found both indexes equal, and a
canary was written there and read back.
"""

from dataclasses import dataclass

from rs3gw.common.units import format_duration


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """The sync evidence of one destination; ages are in seconds, None if it never happened.

    Attributes:
        waiting: Changes that have not arrived there.
        waiting_seconds: Age of the oldest of them.
        parked: Those of them that need a person.
        refusals: The buckets whose changes a paired region refuses, why, and what to do.
        compared_age_seconds: When the indexes were last compared.
        is_equal: What that comparison found.
        canary_age_seconds: When a canary was last tried.
        canary_error: What went wrong with it; "" when it was read back.
    """

    waiting: int = 0
    waiting_seconds: float = 0.0
    parked: int = 0
    refusals: tuple[str, ...] = ()
    compared_age_seconds: float | None = None
    is_equal: bool = False
    canary_age_seconds: float | None = None
    canary_error: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class EvidenceAgeLimits:
    """How old evidence may be, in seconds."""

    compared_seconds: float
    canary_seconds: float


@dataclass(frozen=True, slots=True)
class SyncVerdict:
    """Whether a destination is in sync, and the reasons if it is not."""

    is_in_sync: bool
    reasons: tuple[str, ...]


def evaluate_sync(evidence: Evidence, limits: EvidenceAgeLimits) -> SyncVerdict:
    reasons = [
        *_backlog_reasons(evidence),
        *_comparison_reasons(evidence, limits),
        *_canary_reasons(evidence, limits),
    ]
    return SyncVerdict(not reasons, tuple(reasons))


def _backlog_reasons(evidence: Evidence) -> list[str]:
    found = list(evidence.refusals)
    if evidence.parked:
        found.append(f"{evidence.parked} changes are parked and need an operator.")
    if evidence.waiting:
        age = format_duration(evidence.waiting_seconds)
        found.append(f"{evidence.waiting} changes are on their way, the oldest is {age} old.")
    return found


def _comparison_reasons(evidence: Evidence, limits: EvidenceAgeLimits) -> list[str]:
    age = evidence.compared_age_seconds
    if age is None:
        return ["The two indexes were never compared."]
    if not evidence.is_equal:
        return [f"The two indexes differed {format_duration(age)} ago."]
    if age > limits.compared_seconds:
        return [f"The two indexes were last compared {format_duration(age)} ago."]
    return []


def _canary_reasons(evidence: Evidence, limits: EvidenceAgeLimits) -> list[str]:
    age = evidence.canary_age_seconds
    if age is None:
        return ["No canary was sent yet."]
    if evidence.canary_error:
        return [f"The last canary did not come back: {evidence.canary_error}"]
    if age > limits.canary_seconds:
        return [f"The last canary came back {format_duration(age)} ago."]
    return []
