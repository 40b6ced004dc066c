"""What the log needs to know about other regions.

The log sends events between the members of this region. Rules and pairings decide what other
regions get and may send. The log does not know them, so `replication.receivers` registers these
functions at the start.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from replication.core.events import ReplicationEvent
from replication.log.core.envelope import Batch, ItemResult
from replication.log.senders import Route
from rs3gw.storage.models import Bucket

Events = list[ReplicationEvent]


class Gate(Protocol):
    """The checks of one batch from another region. An `ItemResult` is a refusal."""

    def admit(self, event: ReplicationEvent) -> ReplicationEvent | ItemResult:
        """Return an event as it may be applied here, before the transaction."""

    def hold_deletes(self, events: Sequence[ReplicationEvent]) -> tuple[Events, Events]:
        """Return the events to apply now, and the deletes that wait for a decision."""

    def protect(self, event: ReplicationEvent, bucket: Bucket) -> ReplicationEvent | ItemResult:
        """Check the change of a key against locks and history, in the transaction."""

    def record_refusals(self) -> None:
        """Show this region's operators what was refused, after the transaction."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherRegions:
    """Functions of `replication.regions`. A `str` argument is the name of a region."""

    with_shared_settings: Callable[[], Sequence[str]]
    shared_events: Callable[[str], Callable[[ReplicationEvent], bool]]
    region_route: Callable[[str], Route | None]
    copy_again: Callable[[str], object]
    accepted_secrets: Callable[[str], Sequence[str]]
    gate: Callable[[Batch, str], Gate]


_known: list[OtherRegions] = []


def connect(regions: OtherRegions) -> None:
    _known[:] = [regions]


def known() -> OtherRegions:
    return _known[0]
