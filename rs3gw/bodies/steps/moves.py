"""Moves files between the disks of this node.

A file is copied, checked and synced before the old one is deleted, so a move can stop at any
moment. Several run side by side, and so share their commits.
"""

import errno
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from replication.models import HealingItem, HealingJob, ItemKind, JobKind
from replication.models.jobs import RUNNABLE_STATES
from rs3gw.bodies import body_queue
from rs3gw.bodies.census import body_states
from rs3gw.bodies.core.body_facts import Place, Step
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.node_room import CLIENT_SHARE, client_share
from rs3gw.bodies.steps.batch_pacing import Batch
from rs3gw.bodies.steps.body_locks import body_locks
from rs3gw.bodies.transfers.body_transfers import Paced
from rs3gw.common import clock
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.core.pieces import Stripes
from rs3gw.storage.disks import blobs, body_locations, disk_reserve
from rs3gw.storage.disks.body_folders import Folder, Wait
from rs3gw.storage.disks.disk_devices import device_of, file_system_of
from rs3gw.storage.disks.disk_threads import DiskTimeout
from rs3gw.storage.disks.incoming_files import folders_for_writing
from rs3gw.storage.errors import StorageError, StorageFull

RETRY_SECONDS = 30.0
_refills = prepared(
    HealingJob.objects.filter(kind=JobKind.REFILL, state__in=RUNNABLE_STATES).values_list("pk")
)


def is_refill_urgent() -> bool:
    """Return whether a refill has bodies left that it has not tried to fetch."""
    return any(has_untried(job, ItemKind.FETCH) for (job,) in _refills())


def has_untried(job: int, *kinds: ItemKind) -> bool:
    items = HealingItem.objects.filter(job=job, attempts=0, last_error="", kind__in=kinds)
    return items.filter(next_attempt_at__lte=clock.utcnow()).exists()


def may_move_from(disk_id: str) -> bool:
    """A moved file is new, so the fill of the table would no longer recognize it as unknown."""
    is_working = disk_id in body_locations.working_ids()
    return is_working and body_locations.is_whole(disk_id) and not is_refill_urgent()


def run(items: Sequence[HealingItem]) -> None:
    """Move files to the new disk that their job names, or else from a drained disk to any other."""
    disk_id, view = items[0].disk, body_states.current_view()
    spreads = HealingJob.objects.filter(pk=items[0].job, kind=JobKind.SPREAD)
    target_id = spreads.values_list("disk", flat=True).first() or ""
    source = body_locations.folder_of(disk_id)
    is_asked = target_id or view.places.get(disk_id) is Place.DRAINING_DISK
    if source is None or not (is_asked or view.region.copies):
        body_queue.finish(items)
        return
    batch = Batch(items)
    with body_locks(batch.items) as ours:
        decisions = body_states.still_wanted(ours, view)
        files = {
            item: file
            for item, decision in decisions.items()
            if is_asked or decision.body.requested is not Step.MOVE
            if (file := _file_to_move(item, decision))
        }
        body_queue.finish(decisions.keys() - files.keys())
        # A piece that shares its disk may have that job too, and goes to any other disk.
        targets = {
            item: target_id
            for item, decision in decisions.items()
            if decision.body.requested or decision.wanted.is_plain
        }
        problems = batch.run_side_by_side(
            list(files),
            lambda item, paced: _move(source, targets.get(item, ""), files[item], paced),
            partial(body_queue.finish, counter=body_queue.MOVED),
            lambda: not may_move_from(disk_id),
        )
    disks = body_locations.disks_of([files[item].name for item in problems])
    # A new disk can do without a file.
    ended = {
        item for item in problems if targets.get(item) or disks.get(files[item].name) != disk_id
    }
    body_queue.finish(ended)
    for text in set(problems.values()):
        failed = [item for item in problems.keys() - ended if problems[item] == text]
        body_queue.postpone(failed, RETRY_SECONDS, text)


class _File(NamedTuple):
    """`devices` are those that may take a piece; None for a body's only file here."""

    name: str
    size_bytes: int
    devices: Collection[int] | None = None
    client_share: float = CLIENT_SHARE


def _file_to_move(item: HealingItem, decision: Decision) -> _File | None:
    """Return the file that a queue item is to move off its disk; None if there is no such file.

    For a piece, this also changes `item.size_bytes` from the size of the body to that of the file.
    """
    if decision.wanted.is_plain:
        return _File(item.sha256, item.size_bytes)
    if (piece := decision.to_move) is None or decision.body.files[piece].disk != item.disk:
        return None
    free, _ = decision.devices_for(piece)
    # The progress of the item's job is counted in bytes of files, not of bodies.
    item.size_bytes = Stripes(piece.k, item.size_bytes).file_bytes
    return _File(piece.file_name(item.sha256), item.size_bytes, free, client_share(piece.k))


def _move(source: Folder, target_id: str, file: _File, paced: Paced) -> None:
    name, targets = file.name, [_target_with_room(source, target_id, file)]
    try:
        copy = blobs.copy_file(source.run(partial(source.open_file, name)), name, targets, paced)
    except FileNotFoundError:
        body_locations.forget_if_gone(source, name)
        raise
    except OSError as error:
        if not isinstance(error, DiskTimeout):
            source.report_read_error(name, error)
            why = f"its file cannot be read: {error.strerror}"
            body_queue.report_damage(name, file.size_bytes, why)
        raise
    _install(*copy, name)
    source.run_later(source.trash_path(name).unlink)


def rescue(item: HealingItem, paced: Paced) -> None:
    """Copy a file from its failed disk to another; raises `OSError` or `StorageError`."""
    name, source = item.sha256, body_locations.locate(item.sha256)
    if not source.is_readable:
        raise OSError(errno.ENODEV, "its disk cannot be read")
    file = source.run(partial(source.open_file, name))
    _install(*blobs.copy_file(file, name, folders_for_writing(), paced), name)


def _install(folder: Folder, temporary: Path, sha256: str) -> None:
    try:
        blobs.install_on_disk(folder, temporary, sha256)
    except OSError, StorageError:
        folder.run_later(temporary.unlink)
        raise


def _target_with_room(source: Folder, target_id: str, file: _File) -> Folder:
    for folder in folders_for_writing():
        is_apart = file.devices is None or device_of(folder) in file.devices
        if is_apart and folder.disk and folder.id != source.id and target_id in ("", folder.id):
            # A move within one file system frees what it takes.
            share = 0 if folder.disk.device == file_system_of(source) else file.client_share
            needed_bytes = file.size_bytes + int(share * folder.disk.total_bytes)
            with suppress(OSError):
                check = partial(disk_reserve.require_space, folder.root, needed_bytes)
                folder.run(check, wait=Wait.BRIEFLY)
                return folder
    raise StorageFull("no other disk has room for it")
