"""Closes a conflict that waits for a person although its key has changed since.

Nothing is written to the key, so the decision reaches the other members as a register.
"""

from typing import TypedDict

from replication.log import registers
from replication.log.errors import ControlError
from replication.log.writes.register_writes import write_register
from rs3gw.storage import conflicts
from rs3gw.storage.models import ConflictRecord, ConflictState

SCOPE = "dismissed-conflict"


class Dismissal(TypedDict):
    author: str


def dismiss(record: ConflictRecord, *, author: str) -> None:
    """Close a conflict in this region, and leave its key as it is now.

    Raises:
        ControlError: The key still holds the concurrent writes.
    """
    if record.is_standing:
        raise ControlError("The key still holds these writes. Choose the one to keep.")
    if record.state != ConflictState.OPEN:
        return
    write_register(DISMISSALS, record.identity, Dismissal(author=author), author=author)


def apply_register(identity: str, value: Dismissal | None) -> None:
    if value is not None:
        conflicts.record_dismissal(identity, author=value.get("author", ""))


DISMISSALS = registers.Kind(SCOPE, Dismissal, apply=apply_register)
