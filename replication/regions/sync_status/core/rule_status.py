"""Sums the evidence about a rule into its status in the whole region.

Every page, command and metric that says whether a rule is up to date reads the result of
`status_of`. A rule has arrived only if no evidence says otherwise, and none is missing.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from replication.regions.sync_status.core.rule_progress import RuleProgress, progress_of


class State(StrEnum):
    ARRIVED = "arrived"
    WAITING = "waiting"
    FAILED = "failed"
    UNKNOWN = "unknown"
    OFF = "off"


class Cause(StrEnum):
    """Why a rule has not arrived. If several hold, the status names the first."""

    NONE = ""
    OFF = "off"
    REGION_PAUSED = "region_paused"
    PAUSED = "paused"
    REFUSED = "refused"
    PARKED = "parked"
    FAILING = "failing"
    STOPPED = "stopped"
    OBJECTS_MISSING = "objects_missing"
    DELETES_HELD = "deletes_held"
    COPYING = "copying"
    NOT_CONFIRMED = "not_confirmed"
    DESTINATION_SILENT = "destination_silent"
    NODE_SILENT = "node_silent"


# The state that each cause means, and the text and the tone of its chip.
_MEANINGS = {
    Cause.NONE: (State.ARRIVED, "Up to date", "ok"),
    Cause.OFF: (State.OFF, "Off", "off"),
    Cause.REGION_PAUSED: (State.WAITING, "Region is paused", "warn"),
    Cause.PAUSED: (State.WAITING, "Paused, {waiting:,} waiting", "warn"),
    Cause.REFUSED: (State.FAILED, "Refused", "bad"),
    Cause.PARKED: (State.FAILED, "{parked} you", "bad"),
    Cause.FAILING: (State.WAITING, "Failing", "bad"),
    Cause.STOPPED: (State.WAITING, "Stopped, {waiting:,} waiting", "warn"),
    Cause.OBJECTS_MISSING: (State.FAILED, "Objects are missing", "bad"),
    Cause.DELETES_HELD: (State.WAITING, "Deletes wait for a decision", "warn"),
    Cause.COPYING: (State.WAITING, "Copying, {waiting:,} waiting", "info"),
    Cause.NOT_CONFIRMED: (State.WAITING, "Not confirmed yet", "info"),
    Cause.DESTINATION_SILENT: (State.UNKNOWN, "No answer", "bad"),
    Cause.NODE_SILENT: (State.UNKNOWN, "Unknown", "warn"),
}
_WORST_FIRST = ("bad", "warn", "info", "ok", "off")


@dataclass(frozen=True, slots=True, kw_only=True)
class Amount:
    """A number of changes or objects, their size, and how long the oldest has waited."""

    count: int = 0
    size_bytes: int = 0
    seconds: float = 0.0


NOTHING = Amount()


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleEvidence:
    """What the nodes of this region, and the destination, know about a rule.

    Each text is a sentence or two, and is empty unless its case holds.

    Attributes:
        waiting: The changes that all nodes have yet to send.
        parked: The changes that need an operator.
        deleted: The versions that were deleted before they were sent, and are kept for the rule.
        job: What the jobs that copy existing objects have left; None if there is no such job.
        total_bytes: The size of all that the rule copies, as far as it is known.
        held_deletes: The deletes that wait for a decision at the destination.
        error: Why the parked changes are parked, or else why sending fails.
        stop: Why a lane or a job does not even try to send.
        missing: Which objects the destination is known to lack.
        unconfirmed: Why the existing objects are not known to be there.
        silence: That the destination does not answer.
        limit: The bandwidth limit that applies.
        unknown: A sentence for each node that has not answered.
    """

    region: str
    is_enabled: bool = True
    is_paused: bool = False
    is_region_paused: bool = False
    waiting: Amount = NOTHING
    parked: Amount = NOTHING
    deleted: Amount = NOTHING
    job: Amount | None = None
    total_bytes: int = 0
    rate_bytes_per_second: float = 0.0
    held_deletes: int = 0
    refusal: str = ""
    error: str = ""
    stop: str = ""
    missing: str = ""
    unconfirmed: str = ""
    silence: str = ""
    limit: str = ""
    unknown: Sequence[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleStatus:
    """Whether a rule's destination has all that it is owed, judged for the whole region.

    Attributes:
        reason: The cause in sentences, with what to do; "" if there is nothing to add.
        objects: The objects and changes that have not arrived. Those that the first copy has not
            reached are estimated, and those of a node that does not answer are missing.
        size_bytes: Their size.
        oldest_seconds: How long the oldest of them has waited.
        deleted_versions: Those of them that were deleted here, and are kept until they arrive.
        held_deletes: Those of them that are deletes, and wait for a decision at the destination.
        has_job: Whether a job is still going through the existing objects.
    """

    state: State
    cause: Cause
    reason: str
    objects: int
    size_bytes: int
    oldest_seconds: float
    deleted_versions: int
    deleted_bytes: int
    held_deletes: int
    has_job: bool
    refusal: str
    progress: RuleProgress

    @property
    def is_finished(self) -> bool:
        """Whether the rule is known to have nothing left to deliver."""
        return self.state in (State.ARRIVED, State.OFF)

    def has_only_changes_within(self, seconds: float) -> bool:
        """Return whether changes that are younger than this are all that the rule lacks."""
        other = self.has_job or self.deleted_versions or self.progress.has_gaps
        is_plain = self.cause is Cause.COPYING and not (other or self.progress.unknown)
        return is_plain and self.oldest_seconds < seconds

    @property
    def label(self) -> str:
        parked = self.progress.changes_parked
        need = "1 change needs" if parked == 1 else f"{parked:,} changes need"
        return _MEANINGS[self.cause][1].format(waiting=self.objects, parked=need)

    @property
    def tone(self) -> str:
        return _MEANINGS[self.cause][2]

    @property
    def rank(self) -> tuple[int, float]:
        """A key that sorts the worst status first."""
        return _WORST_FIRST.index(self.tone), -self.oldest_seconds


def status_of(evidence: RuleEvidence) -> RuleStatus:
    """Return the status that follows from the evidence about a rule."""
    if not evidence.is_enabled:
        evidence = RuleEvidence(region=evidence.region, is_enabled=False, deleted=evidence.deleted)
    cause, reason = next(_causes(evidence), (Cause.NONE, ""))
    waiting, parked, deleted = evidence.waiting, evidence.parked, evidence.deleted
    job = evidence.job or NOTHING
    progress = progress_of(
        changes=waiting.count + deleted.count if evidence.is_enabled else 0,
        parked=parked.count,
        waiting_bytes=waiting.size_bytes + deleted.size_bytes,
        job_bytes=None if evidence.job is None else job.size_bytes,
        total_bytes=evidence.total_bytes,
        rate=evidence.rate_bytes_per_second,
        unknown=evidence.unknown,
        is_covered=evidence.is_enabled and not (evidence.missing or evidence.unconfirmed),
        has_arrived=cause is Cause.NONE,
    )
    # The logs and the first copy of a new rule both have the recent objects.
    unsent = max(waiting.count + parked.count, job.count)
    return RuleStatus(
        state=_MEANINGS[cause][0],
        cause=cause,
        reason=reason,
        objects=unsent + deleted.count + evidence.held_deletes,
        size_bytes=progress.bytes_left + parked.size_bytes,
        oldest_seconds=round(max(one.seconds for one in (waiting, parked, deleted, job)), 3),
        deleted_versions=deleted.count,
        deleted_bytes=deleted.size_bytes,
        held_deletes=evidence.held_deletes,
        has_job=evidence.job is not None,
        refusal=evidence.refusal,
        progress=progress,
    )


def _causes(one: RuleEvidence) -> Iterator[tuple[Cause, str]]:
    """Yield each cause that holds, with its sentences, the most important first."""
    is_sending = bool(one.waiting.count or one.deleted.count) or one.job is not None
    has_work = is_sending or bool(one.unconfirmed)
    failure = f"Sending to {one.region} fails: {one.error}" if one.error else one.silence
    held = describe_held(one.held_deletes, one.region)
    candidates = [
        (not one.is_enabled, Cause.OFF, ""),
        (one.is_region_paused, Cause.REGION_PAUSED, f"Replication to {one.region} is paused."),
        (one.is_paused, Cause.PAUSED, "Changes wait until the rule is resumed."),
        (one.refusal, Cause.REFUSED, one.refusal),
        (one.parked.count, Cause.PARKED, f"{one.error} Retry or skip them under Events.".strip()),
        (has_work and failure, Cause.FAILING, failure),
        (has_work and one.stop, Cause.STOPPED, one.stop),
        (one.missing and one.job is None, Cause.OBJECTS_MISSING, one.missing),
        (one.held_deletes, Cause.DELETES_HELD, f"{held}, under Held deletes."),
        (is_sending, Cause.COPYING, _describe_sending(one)),
        (one.unconfirmed, Cause.NOT_CONFIRMED, one.unconfirmed),
        (one.silence, Cause.DESTINATION_SILENT, one.silence),
        (one.unknown, Cause.NODE_SILENT, " ".join(one.unknown)),
    ]
    return ((cause, reason) for holds, cause, reason in candidates if holds)


def describe_held(deletes: int, region: str) -> str:
    wait = "1 delete waits" if deletes == 1 else f"{deletes:,} deletes wait"
    return f"{wait} for a decision in {region}"


def _describe_sending(evidence: RuleEvidence) -> str:
    sentences = []
    if evidence.job is not None:
        sentences.append("Existing objects are still being copied.")
    if evidence.deleted.count:
        sentences.append(f"Deleted versions that are still to be sent: {evidence.deleted.count:,}.")
    return " ".join(filter(None, [*sentences, evidence.limit]))
