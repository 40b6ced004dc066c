"""The questions that the log has about other regions.

The log carries events between the members of this region. Rules and pairings decide what other
regions get and may send. The log does not know them, so `replication.regions` registers its answers
here.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from replication.core.events import ReplicationEvent
from replication.log.senders import Route


class OtherRegions(Protocol):
    """Answers about other regions, which are called by their names."""

    def with_shared_settings(self) -> Sequence[str]:
        """Return the regions that get settings of this one even without a rule."""
        ...

    def shared_events(self, name: str) -> Callable[[ReplicationEvent], bool]:
        """Return a test for changes of those settings that a region gets."""
        ...

    def region_route(self, name: str) -> Route | None:
        """Return how to send to a region, None if nothing can be sent there now."""
        ...

    def copy_again(self, name: str) -> None:
        """Start a full copy, because the log no longer has all that rules send there."""
        ...

    def accepted_secrets(self, name: str) -> Sequence[str]:
        """Return the pairing keys that the region may sign and encrypt with."""
        ...

    def opened(self, event: ReplicationEvent, secrets: Sequence[str]) -> ReplicationEvent:
        """Decrypt the secrets in an event that arrived from another region.

        Raises:
            SealError: A secret was encrypted with another key.
        """
        ...

    def refusal(self, event: ReplicationEvent, name: str) -> tuple[str, str]:
        """Return code and reason if a region may not make this change of a setting; else two ""."""
        ...

    def screen_deletes(
        self, events: Sequence[ReplicationEvent], name: str
    ) -> tuple[list[ReplicationEvent], list[ReplicationEvent]]:
        """Return the events to apply now, and the deletes that wait because there are too many."""
        ...


_known: list[OtherRegions] = []


def connect(regions: OtherRegions) -> None:
    _known[:] = [regions]


def known() -> OtherRegions:
    return _known[0]
