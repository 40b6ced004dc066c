"""Prepares this node's disks for a restore, and finds the files that they still have."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from django.conf import settings

from cluster.conf import cluster_id_of
from replication.repair.protection import protection_goal
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.disk_layout import HEADS, STORE_ID, files_on
from rs3gw.backup.packs import pack_store
from rs3gw.backup_status import index_copies
from rs3gw.bodies import body_search
from rs3gw.common import node_confirmation
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import silent_drives
from rs3gw.storage.core import pieces
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, Marker
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import body_locations, body_upkeep, disk_list, disk_probes
from rs3gw.storage.disks.body_folders import Folder, disk_folder, working_folders
from rs3gw.storage.errors import DiskError


def _is_disk_of(manifest: Mapping[str, Any], path: str, marker: Marker) -> bool:
    """Return whether a disk is of a backup's node, and not of a namesake in another region."""
    if marker.node_id != manifest["node_id"]:
        return False
    if marker.disk_id in {*manifest.get("disk_ids", ()), *manifest.get("disk_paths", ())}:
        return True
    secrets, region = manifest["secrets"], manifest["region"]
    if marker.proofs:
        key_id = disk_probes.key_id(secrets["RS3GW_SECRET_KEY"], region)
        cluster_id = cluster_id_of(secrets.get("RS3GW_CLUSTER_SECRET") or "", region)
        return not marker.is_foreign_to({*disk_probes.own_proofs(), key_id, cluster_id})
    # Only a backup of an index can still show another owner. Without one the disk is used, and
    # the files that the restored index lacks stay as unknown files.
    heads = disk_folder(Disk(id=marker.disk_id, path=path)).run(partial(files_on, path, HEADS))
    found = {name.key_id for name in HeadName.among([head.name for head in heads])}
    keys = map(index_copies.key, secretbox.node_secrets())
    return not found or any(pack_store.key_id(key, STORE_ID) in found for key in keys)


@contextmanager
def prepared_disks(manifest: Mapping[str, Any]) -> Iterator[None]:
    """Set up new disks, and take over those that the node of the backup has left.

    Until the disks are indexed again, lookups ask each of them. After an error the disks that were
    taken over are refused again: the collector would delete their files, which no row refers to.

    Raises:
        DiskError: The settings name a disk that cannot be used.
    """
    node_id = str(manifest["node_id"])
    refused: dict[str, Disk] = {}
    try:
        with _without_disk_log():
            for disk in disk_probes.check_all(node_id):
                marker = None if disk.has_marker else disk_probes.probe_path(disk.path).marker
                is_unlisted = marker and not disk_list.find(marker.disk_id)
                if marker and is_unlisted and _is_disk_of(manifest, disk.path, marker):
                    refused[marker.disk_id] = disk
                    disk_list.update_disk(disk.id, id=marker.disk_id, use=DiskUse.IN_USE)
        for disk in disk_probes.check_all(node_id):
            if not disk.has_marker and disk.state != DiskState.OK:
                raise DiskError(f"{disk.path} of RS3GW_BODY_DIRS cannot be used. {disk.problem}")
        disk_list.update(lambda disks: [replace(disk, is_indexed=False) for disk in disks])
        yield
    except BaseException:
        if refused:
            disk_list.update(lambda disks: [refused.get(disk.id, disk) for disk in disks])
        raise


@contextmanager
def _without_disk_log() -> Iterator[None]:
    """Disks are refused for a moment before they are taken over, which is no error."""
    disk_list.logger.disabled = True
    try:
        yield
    finally:
        disk_list.logger.disabled = False


def require_surviving_disks(manifest: Mapping[str, Any]) -> None:
    """Refuse to restore an index without the disks that still have its files.

    They are not taken unasked: this may be a trial beside the running original.
    """
    if settings.RS3GW_STAY_UNCONFIRMED or node_confirmation.is_rehearsal():
        return
    own = [*map(str, settings.RS3GW_BODY_DIRS), *(d.path for d in disk_list.all_disks() if d.path)]
    known = set(map(os.path.realpath, silent_drives.leave_out(own)))
    left_out = [
        path
        for path in silent_drives.leave_out(manifest["disks"])
        if os.path.realpath(path) not in known
        and (marker := disk_probes.probe_path(path).marker)
        and _is_disk_of(manifest, path, marker)
    ]
    if left_out:
        raise DiskError(
            "This backup has the index, and its large objects are on the node's disks. Set "
            f"RS3GW_BODY_DIRS={','.join(dict.fromkeys([*own, *left_out]))} and restore again."
        )


def rewrite_markers(node_id: str) -> None:
    """Put the restored node's name into the markers, which may name the node that it replaces."""
    for disk in disk_list.all_disks():
        if disk.has_marker and disk.is_working:
            # The next probe reports a disk that fails.
            with suppress(OSError):
                disk_folder(disk).run(partial(disk_probes.write_marker, disk, node_id))


class SurvivingFiles:
    """What the disks have already, and so needs no room. Ask in the order of the hashes."""

    def __init__(self) -> None:
        self._prefix, self._pieces = "", dict[str, dict[str, Folder]]()

    def can_read(self, sha256: str) -> bool:
        if _is_intact(body_locations.search_unindexed(sha256), sha256):
            return True
        found = self._pieces_of(sha256)
        # Without a protection goal, nothing would repair pieces later, so they do not count.
        if not found or protection_goal.read_uncached() is None:
            return False
        return sha256 in body_search.readable_from(n for n in found if _is_intact(found[n], n))

    def disks_of(self, sha256: str) -> dict[Piece, str]:
        """Return the ID of the disk that has each copy or piece of a body, intact or not."""
        found = {**self._pieces_of(sha256), sha256: body_locations.search_unindexed(sha256)}
        return {pieces.piece_of(name): folder.id for name, folder in found.items() if folder}

    def _pieces_of(self, sha256: str) -> dict[str, Folder]:
        """Return the folder of each piece of a body, by the piece's file name.

        The pieces of all bodies with the same first two digits are listed at once and cached,
        because a restore asks in the order of the hashes.
        """
        if self._prefix != sha256[:2]:
            self._prefix, self._pieces = sha256[:2], _list_pieces(sha256[:2])
        return self._pieces.get(sha256, {})


def _list_pieces(prefix: str) -> dict[str, dict[str, Folder]]:
    found: dict[str, dict[str, Folder]] = {}
    for folder in working_folders():
        with suppress(OSError):
            for name in filter(pieces.is_file_name, folder.list_names(f"pieces/{prefix}")):
                found.setdefault(pieces.hash_of(name), {})[name] = folder
    return found


def _is_intact(folder: Folder | None, name: str) -> bool:
    reading = None if folder is None else body_upkeep.verify_in_folder(folder, name)
    return reading is not None and not reading.problem
