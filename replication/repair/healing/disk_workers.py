"""Carries out the items of the queue that concern the files of one disk."""

from collections.abc import Sequence
from contextlib import suppress

from replication.bodies import body_queue, indexed_sizes
from replication.bodies.census.rounds import try_lock
from replication.bodies.steps import deletes, drops
from replication.models import HealingItem, ItemKind
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_folders import working_folders
from rs3gw.storage.errors import StorageError


def _stat(items: Sequence[HealingItem]) -> None:
    indexed_sizes.correct(items)
    for item in items:
        with suppress(OSError, StorageError):
            if body_locations.confirm(item.sha256) not in (None, item.size_bytes):
                body_queue.report_damage(item.sha256, item.size_bytes, "it has the wrong size")
    body_queue.finish(items)


STEPS = {ItemKind.DELETE: deletes.run, ItemKind.DROP: drops.run, ItemKind.STAT: _stat}


def work_on_all() -> None:
    """Carry out what is due on each disk, in this thread."""
    for disk in (*(folder.id for folder in working_folders()), body_locations.ENDPOINT_ID):
        with try_lock(f"disk {disk}") as is_ours:
            while is_ours and (items := body_queue.due(list(STEPS), disk)):
                STEPS[ItemKind(items[0].kind)](items)
