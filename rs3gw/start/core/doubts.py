"""Decides whether a node may be a copy or may have lost writes, and so must be *unconfirmed*.

An unconfirmed node deletes and sends nothing until an operator confirms that it replaces the
original. These rules serve the start, and also the evidence that appears while the node runs.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.start.core.evidence import Folder, History
from rs3gw.storage.core.generations import Age


@dataclass(frozen=True, slots=True)
class Doubt:
    """The reason why a node is to be marked as unconfirmed.

    Attributes:
        is_copy: True if another node, or a newer database of this one, may have the same writer ID.
            False if the node was restored from a backup, which gives it a new ID.
    """

    reason: str
    is_copy: bool = True


def doubt_about(history: History, drives: Sequence[Folder]) -> Doubt | None:
    """Return why the node must be marked as unconfirmed; None if no new mark is needed."""
    if history.copy_reason:
        return Doubt(history.copy_reason)
    # Without proof of a copy, a node that is marked already needs no second mark.
    if history.is_marked:
        return None
    if history.stays_unconfirmed:
        return Doubt("It was started with RS3GW_STAY_UNCONFIRMED.")
    if history.was_restored:
        return Doubt("It was restored from a backup.", is_copy=False)
    if history.is_journal_ahead:
        return Doubt(
            "Its database is older than the journal on its disks. Stop the node, and put the right "
            "database back, or run `rs3gw setup --recover`."
        )
    if paths := _drives_ahead_of_lone_node(drives):
        return Doubt(
            f"Its database is older than its disks {', '.join(paths)}. If you have a newer "
            "database or backup, stop the node and put that back. `rs3gw confirm --dry-run` says "
            "what the disks can give."
        )
    if history.original_at:
        return Doubt(f"A node with the same name and data runs at {history.original_at}.")
    return None


def _drives_ahead_of_lone_node(drives: Sequence[Folder]) -> list[str]:
    """Return the paths of the drives that have changes which nobody else can give the database.

    If the node had peers when it wrote its newest stamp, those have the changes.
    """
    newer = [drive for drive in drives if drive.age is Age.NEWER]
    newest = max(newer, key=lambda drive: drive.generation, default=None)
    return [drive.path for drive in newer] if newest and newest.was_alone else []
