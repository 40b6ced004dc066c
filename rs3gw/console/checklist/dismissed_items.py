"""The items that an admin has dismissed. They are registers, so they hold for the whole region."""

from typing import TypedDict

from replication.log import registers
from replication.log.writes.register_writes import write_register


class DismissedItem(TypedDict):
    dismissed_by: str


DISMISSED = registers.Kind("checklist", DismissedItem)


def save(item_id: str, *, is_dismissed: bool, author: str) -> None:
    if is_dismissed == (DISMISSED.read(item_id) is not None):
        return
    value = DismissedItem(dismissed_by=author) if is_dismissed else None
    write_register(DISMISSED, item_id, value, author=author)
