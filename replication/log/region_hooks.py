"""What the log needs to know about other regions.

The log sends events between the members of this region. Rules and pairings decide what other
regions get and may send. The log does not know them, so `replication.receivers` registers these
functions at the start.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from replication.core.events import ReplicationEvent
from replication.log.senders import Route

Events = list[ReplicationEvent]


@dataclass(frozen=True, slots=True, kw_only=True)
class OtherRegions:
    """Functions of `replication.regions`. A `str` argument is the name of a region."""

    with_shared_settings: Callable[[], Sequence[str]]
    shared_events: Callable[[str], Callable[[ReplicationEvent], bool]]
    region_route: Callable[[str], Route | None]
    copy_again: Callable[[str], object]
    accepted_secrets: Callable[[str], Sequence[str]]
    opened: Callable[[ReplicationEvent, Sequence[str]], ReplicationEvent]
    refusal: Callable[[ReplicationEvent, str], tuple[str, str]]
    screen_deletes: Callable[[Sequence[ReplicationEvent], str], tuple[Events, Events]]


_known: list[OtherRegions] = []


def connect(regions: OtherRegions) -> None:
    _known[:] = [regions]


def known() -> OtherRegions:
    return _known[0]
