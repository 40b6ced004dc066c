"""Decides whether a destination is in sync.

It is if it answers, no change waits, all rules to it have arrived, and
 neither a comparison nor a canary found a fault. A check
that has not run yet is a note, not a fault: the overview judges the same way.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace

from replication.regions.sync_status.core.rule_status import Cause, RuleStatus
from rs3gw.common.units import format_duration

NAMES_SHOWN = 5
REASONS_MAX = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """The sync evidence of one destination; ages are in seconds, None if it never happened.

    Attributes:
        waiting: Changes that have not arrived there.
        waiting_seconds: Age of the oldest of them.
        parked: Those of them that need a person.
        refusals: The buckets whose changes a paired region refuses, why, and what to do.
        obstacles: Other reasons, such as that it does not answer or is paused.
        compared_age_seconds: When the indexes were last compared.
        is_equal: Whether that comparison left no differences.
        canary_age_seconds: When a canary was last tried.
        canary_error: What went wrong with it; "" when it was read back.
    """

    waiting: int = 0
    waiting_seconds: float = 0.0
    parked: int = 0
    refusals: tuple[str, ...] = ()
    obstacles: tuple[str, ...] = ()
    compared_age_seconds: float | None = None
    is_equal: bool = False
    canary_age_seconds: float | None = None
    canary_error: str = ""

    @property
    def differs(self) -> bool:
        return self.compared_age_seconds is not None and not self.is_equal


@dataclass(frozen=True, slots=True, kw_only=True)
class EvidenceAgeLimits:
    """The ages from which a check is noted as overdue, in seconds."""

    compared_seconds: float
    canary_seconds: float


@dataclass(frozen=True, slots=True)
class SyncVerdict:
    """Whether a destination is in sync, the reasons if it is not, and the missing checks."""

    is_in_sync: bool
    reasons: tuple[str, ...]
    notes: tuple[str, ...] = ()


def evaluate_sync(evidence: Evidence, limits: EvidenceAgeLimits) -> SyncVerdict:
    reasons = _out_of_sync_reasons(evidence)
    return SyncVerdict(not reasons, tuple(reasons), tuple(_evidence_notes(evidence, limits)))


def judge_again(verdict: SyncVerdict, evidence: Evidence) -> SyncVerdict:
    """Return the verdict for evidence that has grown; its notes stay."""
    reasons = tuple(_out_of_sync_reasons(evidence))
    return replace(verdict, is_in_sync=not reasons, reasons=reasons)


def add_rules(evidence: Evidence, unfinished: Sequence[tuple[str, RuleStatus]]) -> Evidence:
    """Add to one node's evidence about a region the statuses of the rules to it, by their names."""
    names: dict[str, list[str]] = defaultdict(list)
    for name, status in unfinished:
        # The figures below say the rest.
        is_told = status.cause is Cause.COPYING and not status.has_job
        is_told = is_told or (status.cause is Cause.REFUSED and bool(evidence.refusals))
        if not is_told and status.reason not in evidence.obstacles:
            names[status.reason].append(name)
    sentences = [f"{_rules_named(rules)}: {reason}" for reason, rules in names.items()]
    progress = [status.progress for _, status in unfinished]
    unknown = dict.fromkeys(one for some in progress for one in some.unknown)
    sentences += [one for one in unknown if not any(one in reason for reason in names)]
    waits = (status.oldest_seconds for _, status in unfinished if status.progress.changes_waiting)
    return replace(
        evidence,
        waiting=max(evidence.waiting, sum(one.changes_waiting for one in progress)),
        waiting_seconds=max(evidence.waiting_seconds, *waits, 0.0),
        parked=max(evidence.parked, sum(one.changes_parked for one in progress)),
        obstacles=(*evidence.obstacles, *sentences[:REASONS_MAX]),
    )


def _rules_named(names: Sequence[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN:,} more" if len(names) > NAMES_SHOWN else ""
    noun = "Rule" if len(names) == 1 else "Rules"
    return f"{noun} {', '.join(sorted(names)[:NAMES_SHOWN])}{more}"


def _out_of_sync_reasons(evidence: Evidence) -> list[str]:
    found = [*evidence.obstacles, *evidence.refusals]
    if evidence.parked == 1:
        found.append("1 change is parked and needs an operator.")
    elif evidence.parked:
        found.append(f"{evidence.parked} changes are parked and need an operator.")
    age = format_duration(evidence.waiting_seconds)
    if evidence.waiting == 1:
        found.append(f"1 change is on its way, and is {age} old.")
    elif evidence.waiting:
        found.append(f"{evidence.waiting} changes are on their way, the oldest is {age} old.")
    if evidence.differs:
        age = format_duration(evidence.compared_age_seconds or 0.0)
        found.append(f"The two indexes differed {age} ago.")
    if evidence.canary_error:
        found.append(f"The last canary did not come back: {evidence.canary_error}")
    return found


def _evidence_notes(evidence: Evidence, limits: EvidenceAgeLimits) -> list[str]:
    notes, compared, canary = [], evidence.compared_age_seconds, evidence.canary_age_seconds
    if compared is None:
        notes.append("Not compared yet.")
    elif compared > limits.compared_seconds:
        notes.append(f"The two indexes were last compared {format_duration(compared)} ago.")
    if canary is None:
        notes.append("No canary was sent yet.")
    elif canary > limits.canary_seconds:
        notes.append(f"The last canary was sent {format_duration(canary)} ago.")
    return notes
