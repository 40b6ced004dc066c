"""Forgets the files of a failed disk that nobody needs."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial

from django.conf import settings

from replication.models import HealingItem
from rs3gw.bodies import body_queue
from rs3gw.bodies.census import body_states
from rs3gw.bodies.core.body_facts import Place, Use
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.steps import moves
from rs3gw.bodies.steps.batch_pacing import Batch
from rs3gw.storage.disks import body_locations, unused_bodies
from rs3gw.storage.errors import StorageError


def forget_small(items: Collection[HealingItem]) -> None:
    """Forget the files of fetched bodies that went into the database, whose limit was raised."""
    names = [i.sha256 for i in items if i.size_bytes <= settings.RS3GW_INLINE_BODY_MAX_BYTES]
    for name, disk in body_locations.disks_of(names).items() if names else ():
        if disk not in body_locations.working_ids():
            body_locations.forget(disk, [name])


def forget(items: Sequence[HealingItem]) -> None:
    batch = Batch(items)
    decisions = body_states.still_wanted(batch.items, body_states.current_view())
    states = {item: decision.body for item, decision in decisions.items()}
    by_disk: dict[str, list[str]] = defaultdict(list)
    for files in body_locations.file_names([item.sha256 for item in states]).values():
        for name, disk in files.items():
            by_disk[disk].append(name)
    with suppress(TransferInterrupted):
        for item, state in states.items():
            may_be_unknown = state.use is Use.UNUSED and state.place is Place.FAILED_DISK
            if may_be_unknown and unused_bodies.must_stay(item.sha256):
                # No other node is likely to have it, so it gets one attempt.
                with suppress(OSError, StorageError):
                    moves.rescue(item, partial(batch.pace.paced, is_halted=batch.is_halted))
        places = body_states.current_view().places
        for disk, names in by_disk.items():
            if places.get(disk) not in (Place.DISK, Place.DRAINING_DISK):
                body_locations.forget(disk, names)
        body_queue.finish(states)
