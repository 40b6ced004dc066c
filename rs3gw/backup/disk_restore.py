"""Puts the bodies of a backup on this node's disks, while the database is being replaced."""

from collections.abc import Iterable
from dataclasses import replace

from rs3gw.storage import blobs
from rs3gw.storage.core.disk_states import DiskState, DiskUse
from rs3gw.storage.disks import body_locations, disk_list, disk_probes
from rs3gw.storage.errors import DiskError, StorageFull
from rs3gw.storage.incoming_files import folders_for_writing


def prepare(node_id: str) -> None:
    """Set up new disks, and take over those that the node of the backup has left.

    Until the disks are indexed again, lookups ask each of them.

    Raises:
        DiskError: The settings name a disk that cannot be used.
    """
    for disk in disk_probes.check_all(node_id):
        marker = None if disk.has_marker else disk_probes.probe_path(disk.path).marker
        if marker and marker.node_id == node_id and not disk_list.find(marker.disk_id):
            disk_list.update_disk(disk.id, id=marker.disk_id, use=DiskUse.IN_USE)
    for disk in disk_probes.check_all(node_id):
        if not disk.has_marker and disk.state != DiskState.OK:
            raise DiskError(f"{disk.path} of RS3GW_BODY_DIRS cannot be used. {disk.problem}")
    disk_list.update(lambda disks: [replace(disk, is_indexed=False) for disk in disks])


def stage(sha256: str, chunks: Iterable[bytes]) -> blobs.StagedBody:
    """Receive a body, if possible on the disk that has it already, so that it needs no room."""
    folders, holder = folders_for_writing(sha256), body_locations.search_unindexed(sha256)
    if holder is not None:
        folders.sort(key=lambda folder: folder.id != holder.id)
    return blobs.stage_raw(chunks, folders=folders)


def install(body: blobs.StagedBody) -> None:
    """Like `StagedBody.install`, without a row: the tables may be those of an older release."""
    if body.temporary is not None and body.folder is not None:
        try:
            blobs.move_into_place(body.folder, body.temporary, body.sha256_hex)
        except OSError as error:
            body.discard()
            raise StorageFull.because("The body cannot be moved into place", error) from error
