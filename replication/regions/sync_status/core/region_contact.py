"""Decides from rounds of probes whether the contact with a paired region is lost.

Losing it takes a timeout, and regaining it takes two good rounds, so the state does not flap.
"""

from dataclasses import dataclass, replace
from enum import StrEnum

from cluster.core import diagnoses

ROUNDS_MIN = 2


class ContactState(StrEnum):
    UNKNOWN = "unknown"
    ANSWERING = "answering"
    SILENT = "silent"
    # It answers, but its own requests do not arrive here.
    ONE_WAY = "one_way"
    # It answers, but none of its nodes has a worker, so it sends nothing.
    NO_WORKER = "no_worker"
    RECOVERING = "recovering"


_PROBLEMS = {
    ContactState.SILENT: "does not answer",
    ContactState.ONE_WAY: "cannot reach this region",
    ContactState.NO_WORKER: "sends nothing: its workers are down",
    ContactState.RECOVERING: "answers again, but not steadily yet",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Contact:
    """The state of a paired region. It changes only when something happens.

    Attributes:
        since_ms: While the contact is lost, when it last worked.
        error: Why the requests failed, and what to do.
        cause: The `diagnoses.Cause` of that, also of the other region's requests; or "".
        has_paused: Whether that region has paused its replication to this one.
        has_objects_at_risk: Whether objects there lack copies because of a disk, or are damaged.
        has_parked_changes: Whether changes wait there that this region has refused.
        nodes: The number of its nodes; 0 if it does not report them.
    """

    state: ContactState = ContactState.UNKNOWN
    since_ms: int = 0
    error: str = ""
    cause: str = ""
    has_paused: bool = False
    has_objects_at_risk: bool = False
    has_parked_changes: bool = False
    nodes_up: int = 0
    nodes: int = 0

    @property
    def is_lost(self) -> bool:
        return self.state in _PROBLEMS

    @property
    def problem(self) -> str:
        """The words that follow the region's name in a sentence; "" if the contact is not lost."""
        return diagnoses.PROBLEMS.get(self.cause) or _PROBLEMS.get(self.state, "")

    @property
    def is_cut_off(self) -> bool:
        """Whether the region runs, but TLS, a key, a clock or its version stops the requests."""
        return self.cause in diagnoses.PROBLEMS

    def fails_like(self, other: Contact) -> bool:
        is_same = not self.is_cut_off or diagnoses.is_same_failure(
            self.cause, self.error, other.error
        )
        return is_same and (self.state, self.cause) == (other.state, other.cause)


@dataclass(frozen=True, slots=True, kw_only=True)
class ContactTracker:
    """A contact, when it last worked (monotonic), and the rounds in a row with the same result."""

    contact: Contact
    worked_at: float
    good_rounds: int = 0
    bad_rounds: int = 0

    @classmethod
    def after_start(cls, stored: Contact, now: float) -> ContactTracker:
        """A lost contact stays lost over a restart; a working one must be confirmed again."""
        return cls(contact=stored if stored.is_lost else Contact(), worked_at=now)

    def after_round(
        self, probed: Contact, *, now: float, now_ms: int, timeout_seconds: float
    ) -> ContactTracker:
        former = self.contact
        if not probed.is_lost:
            if former.is_lost and self.good_rounds + 1 < ROUNDS_MIN:
                probed = replace(probed, state=ContactState.RECOVERING, since_ms=former.since_ms)
            return ContactTracker(contact=probed, worked_at=now, good_rounds=self.good_rounds + 1)
        failed = replace(self, good_rounds=0, bad_rounds=self.bad_rounds + 1)
        if former.fails_like(probed):
            return failed
        if former.is_lost:
            return replace(failed, contact=replace(probed, since_ms=former.since_ms))
        quiet_seconds = now - self.worked_at
        is_due = quiet_seconds >= timeout_seconds and failed.bad_rounds >= ROUNDS_MIN
        # The other region has already waited for its own timeout.
        is_reported = (former.state, probed.state) == (ContactState.ANSWERING, ContactState.ONE_WAY)
        if not (is_due or is_reported):
            return failed
        return replace(failed, contact=replace(probed, since_ms=now_ms - int(1000 * quiet_seconds)))
