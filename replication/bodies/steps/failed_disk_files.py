"""Reads what can still be read from a failed disk, and forgets the files that nobody needs."""

import errno
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from replication.bodies import body_queue
from replication.bodies.census import body_states
from replication.bodies.core.body_steps import Place, Use
from replication.bodies.errors import TransferInterrupted
from replication.bodies.steps.batch_pacing import Batch
from replication.models import HealingItem
from rs3gw.storage.disks import blobs, body_locations, unused_bodies
from rs3gw.storage.disks.body_folders import BodyFile
from rs3gw.storage.disks.incoming_files import folders_for_writing
from rs3gw.storage.errors import StorageError
from rs3gw.storage.models import BodyLocation


def rescue(sha256: str, batch: Batch) -> None:
    """Copy a file from its failed disk to another; raises `OSError` or `StorageError`."""
    source = body_locations.locate(sha256)
    if not source.is_readable:
        raise OSError(errno.ENODEV, "its disk cannot be read")
    file = source.run(partial(BodyFile, source, source.file_path(sha256)))
    paced = partial(batch.pace.paced, is_halted=batch.is_halted)
    blobs.install_on_disk(*blobs.copy_file(file, sha256, folders_for_writing(), paced), sha256)


def forget(items: Sequence[HealingItem]) -> None:
    batch = Batch(items)
    states = body_states.still_wanted(batch.items, body_states.current_view())
    disks = BodyLocation.objects.filter(sha256__in=[item.sha256 for item in states])
    by_disk: dict[str, list[str]] = defaultdict(list)
    for name, disk in disks.values_list("sha256", "disk"):
        by_disk[disk].append(name)
    with suppress(TransferInterrupted):
        for item, state in states.items():
            may_be_unknown = state.use is Use.UNUSED and state.place is Place.FAILED_DISK
            if may_be_unknown and unused_bodies.must_stay(item.sha256):
                # No other node is likely to have it, so it gets one attempt.
                with suppress(OSError, StorageError):
                    rescue(item.sha256, batch)
        places = body_states.current_view().places
        for disk, names in by_disk.items():
            if places.get(disk) not in (Place.DISK, Place.DRAINING_DISK):
                body_locations.forget(disk, names)
        body_queue.finish(states)
