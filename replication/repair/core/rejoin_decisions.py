"""Decides what happens to each object of a member that joins again.

The region may have cleaned up tombstones meanwhile, so an evicted member's undelivered writes could
undo deletes and are not simply sent. If the region knows the version, the object competes with the
region's value and is written as a new change if it wins. Otherwise an operator decides.
"""

from dataclasses import dataclass
from enum import StrEnum


class RejoinAction(StrEnum):
    """The action for a value.

    KEEP leaves it in the index. SEND also keeps its event in the log. WRITE_AGAIN writes it as a
    new change. DROP removes it from the index, and SET_ASIDE moves it into quarantine.
    """

    KEEP = "keep"
    SEND = "send"
    DROP = "drop"
    WRITE_AGAIN = "write_again"
    SET_ASIDE = "set_aside"


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberReport:
    """One member's report on a value of a rejoining node.

    Attributes:
        has_row: It holds this very value.
        has_version: It holds some value of this version, perhaps a tombstone.
        was_applied: It has applied the change that made the value.
        will_send: It has that change in its log, for others to get.
        refuses: It has evicted the writer, who will therefore not send it.
    """

    has_row: bool
    has_version: bool
    was_applied: bool
    will_send: bool = False
    refuses: bool = False

    @property
    def was_replaced(self) -> bool:
        """Whether the member held the value, and it was replaced since."""
        return self.was_applied and not self.has_row


@dataclass(frozen=True, slots=True)
class MemberReports:
    """The reports of all members on a value.

    `source` is the member that the index and the frontiers were copied from. A value that it has
    replaced must be replaced here now: no later change will do that.
    """

    source: MemberReport
    others: tuple[MemberReport, ...] = ()

    def any(self, name: str) -> bool:
        """Return whether a field is true in any report."""
        return any(getattr(answer, name) for answer in (self.source, *self.others))

    @property
    def will_be_replicated(self) -> bool:
        """Whether a log will deliver the value's change to all members."""
        return self.any("will_send") and not self.any("refuses")


@dataclass(frozen=True, slots=True, kw_only=True)
class ReturnedValue:
    """A value that a rejoining member holds.

    Attributes:
        is_own: The node that joins again made it.
        is_old: It did so before it was told to join again; ignored for others' values.
        is_shared: It is its own, and every member has taken it.
        is_winner: Readers of its version see it, now that the copy has been merged.
        is_named: It has a version id of its own, so only a delete replaces it.
    """

    is_own: bool
    is_old: bool
    is_shared: bool
    is_winner: bool
    is_named: bool
    is_tombstone: bool


def choose_action(known: MemberReports, value: ReturnedValue) -> RejoinAction:
    if value.is_own and not value.is_old:
        return RejoinAction.SEND
    if value.is_own and not value.is_shared:
        return _action_for_undelivered(known, value)
    if known.source.has_row:
        return RejoinAction.KEEP
    if not known.source.was_applied and known.will_be_replicated:
        return RejoinAction.KEEP
    if not known.any("has_version"):
        return RejoinAction.DROP if value.is_tombstone else RejoinAction.SET_ASIDE
    if known.any("was_replaced") or not value.is_winner:
        return RejoinAction.DROP
    return RejoinAction.WRITE_AGAIN


def _action_for_undelivered(known: MemberReports, value: ReturnedValue) -> RejoinAction:
    """Decide about a value that this node wrote and that some member has not received."""
    if not known.any("has_version"):
        # The delete was confirmed to a client, and a member that was not asked may have the object.
        is_delete = value.is_tombstone and value.is_winner
        return RejoinAction.WRITE_AGAIN if is_delete else RejoinAction.SET_ASIDE
    if known.any("was_replaced"):
        return RejoinAction.DROP
    if known.any("has_row") and value.is_named:
        # Writing it again would make it the newest version. Sending it is safe: if it had been
        # deleted, the member that has it would have the delete too.
        return RejoinAction.SEND
    if value.is_winner:
        return RejoinAction.WRITE_AGAIN
    return RejoinAction.KEEP if known.any("has_row") else RejoinAction.DROP


def choose_without_eviction(
    known: MemberReports, *, is_winner: bool, is_tombstone: bool
) -> RejoinAction:
    """Decide about a value of a node that was not evicted, such as a restored one.

    What the region has never received stays: if all nodes were restored, it is in the newest
    backup only.
    """
    if not known.source.was_replaced:
        return RejoinAction.KEEP
    if known.any("has_row") and not known.source.has_version:
        # A delete is forgotten only when all members have it, so the source has lost the value.
        return RejoinAction.KEEP
    return RejoinAction.SET_ASIDE if is_winner and not is_tombstone else RejoinAction.DROP


def would_expose_sibling(fate: RejoinAction, *, is_tombstone: bool, has_live_rival: bool) -> bool:
    """Return whether removing a value would reveal another value of the same version."""
    return is_tombstone and has_live_rival and fate in (RejoinAction.DROP, RejoinAction.SET_ASIDE)
