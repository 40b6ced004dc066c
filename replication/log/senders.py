"""The interface between a lane and its destination.

A sender returns a result for each event, so lanes treat members, other regions and S3 endpoints
alike. An event without a result is sent again.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from replication.core.events import ReplicationEvent
from replication.core.index_digest import Item
from replication.core.rules import Rule
from replication.log.core.batch_encoding import ItemResult
from replication.log.event_log import LogEntry
from replication.models import Delivery


@dataclass(frozen=True, slots=True)
class OutgoingEvent:
    """A log event that is being sent to a destination.

    Attributes:
        rule: The rule that sends it to another region; None on the way to a member.
        is_leaving: The object no longer matches the rule, so its copy is removed.
    """

    entry: LogEntry
    rule: Rule | None = None
    is_leaving: bool = False

    @property
    def event(self) -> ReplicationEvent:
        return self.entry.event


# Events that are sent after their lane has passed them, with their rows.
Retries = Sequence[tuple[Delivery, OutgoingEvent]]
# Sends a batch; returns the bytes sent and the result of each event.
Send = Callable[[], tuple[int, list[ItemResult]]]


@dataclass(frozen=True, slots=True)
class Original:
    """An object of this region that its copy should match; `item` has its key in the copy."""

    item: Item
    parcel: OutgoingEvent


class Sender(Protocol):
    """An open connection to a destination."""

    def ping(self) -> None:
        """Send a minimal request; raise `PeerError` if the destination does not answer."""

    def canary(self, data: bytes) -> None:
        """Write, read back and remove a few bytes; raise `PeerError` if they have changed."""

    def send(self, parcels: Sequence[OutgoingEvent]) -> tuple[int, list[ItemResult]]:
        """Send events with their bodies; return the bytes sent and the result of each event.

        Bodies go through `throttling.throttle_chunks`, which applies the bandwidth limits.

        Raises:
            PeerError: The destination did not accept them; they may have been applied.
            TransferInterrupted: The transfer must end; it can go on later from where it stopped.
        """


# Returns what to send for an event, None if the destination does not get it.
Select = Callable[[LogEntry], OutgoingEvent | None]


@dataclass(frozen=True, slots=True)
class Route:
    """How to send to a destination.

    Attributes:
        connect: Opens a connection, or raises PeerError.
        count_before_push: Where writers push their changes themselves: how many of these events
            come before the first one that its writer may still be pushing.
        events_max: Most events in one batch.
        small_bytes_max: Bodies up to this size are sent with the lane, several at once; 0 for the
            limit of bodies that are sent inside their batch.
        follows_rules: Whether an open connection can send by rules that were added since.
        count_for_batch: For a destination that takes one batch at a time: how many bodies of these
            sizes keep its line busy, under a limit in bytes a second.
    """

    connect: Callable[[], Sender]
    select: Select
    count_before_push: Callable[[Sequence[LogEntry]], int] | None = None
    events_max: int = 500
    small_bytes_max: int = 0
    follows_rules: bool = False
    count_for_batch: Callable[[Sequence[int], float], int] | None = None
