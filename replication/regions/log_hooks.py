"""What the log asks about other regions (`replication.log.other_regions`), answered."""

from collections.abc import Callable
from functools import partial

from replication.core.events import ReplicationEvent
from replication.regions.copying import worker
from replication.regions.delete_guard import screen as screen_deletes
from replication.regions.pairing_keys import accepted_secrets, agreed, goes_to, refusal
from replication.regions.pairing_keys import sharing_regions as with_shared_settings
from replication.regions.routing import region_route
from replication.regions.secrets_between_regions import from_region as opened

__all__ = [
    "accepted_secrets",
    "copy_again",
    "opened",
    "refusal",
    "region_route",
    "screen_deletes",
    "shared_events",
    "with_shared_settings",
]


def copy_again(name: str) -> None:
    """Begin a new copy of what rules send to a region."""
    worker.resync(name, author="")


def shared_events(name: str) -> Callable[[ReplicationEvent], bool]:
    return partial(goes_to, region_name=name, shared=agreed(name))
