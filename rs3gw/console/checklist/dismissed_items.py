"""The items that an admin has dismissed. They are registers, so they hold for the whole region."""

from typing import TypedDict

from cluster import selectors as cluster
from replication.log import registers
from replication.log.errors import ControlError
from replication.log.writes.register_writes import write_register

# It came in the same release, and the label of features has little room.
FEATURE = "promises"


class DismissedItem(TypedDict):
    dismissed_by: str


DISMISSED = registers.Kind("checklist", DismissedItem)


def save(item_id: str, *, is_dismissed: bool, author: str) -> None:
    if is_dismissed == (DISMISSED.read(item_id) is not None):
        return
    if older := cluster.nodes_without(FEATURE):
        raise ControlError(f"Upgrade {', '.join(older)} first: that release has no checklist.")
    value = DismissedItem(dismissed_by=author) if is_dismissed else None
    write_register(DISMISSED, item_id, value, author=author)
