"""Decides whether what a destination is owed has arrived there.

The header `x-amz-replication-status`, the trace, expiry and deletes all ask `arrival_of`. It takes
a version for arrived only on evidence: a change must have been sent by its writer's lane, and one
from before the rule's present terms must also have been counted by a job.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto

from replication.core.rules import Rule
from replication.regions.core.lane_reports import Progress
from replication.regions.core.receipt_values import Receipt, Statement, is_listed
from rs3gw.common import hlc
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Stamp

# The bits of a writer's id that number the shard of its node's log.
_SHARD_MASK = 0xFF


class State(Enum):
    ARRIVED = auto()
    WAITING = auto()
    FAILED = auto()
    UNKNOWN = auto()


class ArrivalStatus(StrEnum):
    """The values of `x-amz-replication-status`."""

    PENDING = "PENDING"
    COMPLETED = "COMPLETED"
    FAILED = "FAILED"
    REPLICA = "REPLICA"


@dataclass(frozen=True, slots=True)
class Arrival:
    """Whether a version is at a destination, and the cause if it is not known to be."""

    state: State
    cause: str = ""

    @property
    def status(self) -> ArrivalStatus:
        return _STATUSES.get(self.state, ArrivalStatus.PENDING)


_STATUSES = {State.ARRIVED: ArrivalStatus.COMPLETED, State.FAILED: ArrivalStatus.FAILED}
_ARRIVED = Arrival(State.ARRIVED)


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """What is known about the deliveries of one rule.

    Attributes:
        progress_of: What a writer's lane has sent for the rule; None without a report.
        receipt: The rule's receipt, if it is valid.
        void_ms: Without a valid receipt, the destination may lack all that is older than this.
        statement: What the destination has said about its losses.
        refused_ms: Since when the destination refuses the bucket; None if it does not.
        other_regions: The writers of other regions. Nobody reports on forwarding their changes.
        came_back: Whether the destination has given a change back after it was lost here.
    """

    progress_of: Callable[[int], Progress | None]
    receipt: Receipt | None = None
    void_ms: int = 0
    statement: Statement = field(default_factory=Statement)
    refused_ms: int | None = None
    other_regions: Collection[int] = ()
    came_back: Callable[[Stamp], bool] = lambda _: False


def arrival_of(rule: Rule, version: Entry, changes: Sequence[Stamp], evidence: Evidence) -> Arrival:
    """Return whether a version that a rule owes has arrived.

    Args:
        changes: The stamps of what is owed: the write, and later changes of its tags and locks.
    """
    found = _ARRIVED
    for stamp in changes:
        arrival = _arrival_of_change(rule, version.key, stamp, evidence)
        if arrival.state is State.FAILED:
            return arrival
        if found.state is not State.WAITING and arrival is not _ARRIVED:
            found = arrival
    statement = evidence.statement
    if is_listed(rule.bucket, statement.absent):
        return Arrival(State.WAITING, f"{rule.region} does not have the bucket")
    if statement.unreadable and statement.cannot_read(rule.bucket, dict(version.bodies())):
        return Arrival(State.WAITING, f"{rule.region} cannot read its copy")
    return found


def _arrival_of_change(rule: Rule, key: str, stamp: Stamp, evidence: Evidence) -> Arrival:
    at_ms, receipt = hlc.physical_ms(stamp.hlc), evidence.receipt
    if evidence.refused_ms is not None and at_ms >= evidence.refused_ms:
        return Arrival(State.FAILED, f"{rule.region} refuses the bucket")
    lane = evidence.progress_of(stamp.actor)
    is_sent = lane is not None and lane.has_sent(stamp.seq, rule_since_ms=rule.selects_since_ms)
    is_sent = is_sent or (receipt is not None and _was_counted(stamp, receipt, evidence))
    if lane is not None and not is_sent and lane.has_failed(stamp.seq):
        return Arrival(State.FAILED, "it could not be sent, and needs a person")
    if receipt is None and at_ms <= max(evidence.void_ms, rule.places_since_ms - 1):
        return _waiting(rule, "the rule's job has not gone through the existing objects yet")
    if (
        receipt is not None
        and receipt.differing
        and at_ms <= receipt.at_ms
        and receipt.may_lack(key)
    ):
        return _waiting(rule, "the last comparison has left differences")
    if is_sent:
        return _ARRIVED
    if stamp.actor in evidence.other_regions:
        return Arrival(State.UNKNOWN, "no node reports on the changes that it forwards")
    return _waiting(rule, "it has not been sent yet" if lane else "its node has not reported on it")


def _was_counted(stamp: Stamp, receipt: Receipt, evidence: Evidence) -> bool:
    """Return whether a job has stood in for the lane of a writer that is gone or down."""
    return (
        stamp.actor & ~_SHARD_MASK in receipt.retired
        or stamp.seq <= receipt.through.get(str(stamp.actor), 0)
        or evidence.came_back(stamp)
    )


def _waiting(rule: Rule, cause: str) -> Arrival:
    return Arrival(State.WAITING, f"the rule {rule.name} is paused" if rule.is_paused else cause)


def overall_status(statuses: Iterable[ArrivalStatus]) -> ArrivalStatus | None:
    """Return one status for all regions that a version goes to, None when it goes to none.

    As with S3: failed as soon as one of them is, completed only when all of them are.
    """
    present = set(statuses)
    for status in (ArrivalStatus.FAILED, ArrivalStatus.PENDING, ArrivalStatus.COMPLETED):
        if status in present:
            return status
    return None
