"""Finds the backup of the index on a lost node's disks, and restores it."""

import logging
import os
import tempfile
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.backup import newer_index, services
from rs3gw.backup.backup_encryption import BackupKey, WrongKey
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.disk_layout import HEADS, STORE_ID, ended_serial, files_on
from rs3gw.backup.packs.pack_store import Store, key_id
from rs3gw.backup.region import first_node
from rs3gw.backup.region.stored_backup import RegionBackup
from rs3gw.backup_status import index_copies
from rs3gw.storage.core.disk_states import WORKING_STATES, DiskState
from rs3gw.storage.disks import disk_probes

logger = logging.getLogger(__name__)


class Recovery:
    """Looks at the disks without changing them; raises `BackupError` if they bring nothing back.

    Args:
        preferred: Disks whose backups come first, because an old database has made the others.

    Attributes:
        backups: One of each disk that has one, the newest first.
    """

    def __init__(
        self, disks: Sequence[str], *keys: BackupKey, preferred: Collection[str] = ()
    ) -> None:
        self._disks, self._paths_by_id = disks, {_id_of(path): path for path in disks}
        self.backups = _open_all(disks, keys, preferred)

    def describe(self) -> dict[str, Any]:
        """Return what `rs3gw setup` needs, like `finding.describe`."""
        manifest = self.backups[0].head.manifest
        made_at = manifest["created_at"][:19].replace("T", " ")
        found = f"Found the index of {manifest['node_id']} from {made_at} UTC."
        return {
            "file": ",".join(self._disks),
            "region": manifest["region"],
            "node_id": manifest["node_id"],
            "body_bytes": 0,
            "description": " ".join([found, *self._missing_disks()]),
        }

    def _missing_disks(self) -> Iterator[str]:
        paths = self.backups[0].head.manifest["disk_paths"]
        replaced = {path for one, path in self._paths_by_id.items() if one and one not in paths}
        if missing := sorted({paths[one] for one in paths.keys() - self._paths_by_id} - replaced):
            yield f"Of its {len(paths)} disks, those that were at {', '.join(missing)} are missing."

    def restore(self, *, is_replacing: bool, allows_damage: bool) -> services.Summary:
        listed = set(map(os.path.realpath, newer_index.own_paths()))
        if not listed.issuperset(map(os.path.realpath, self._disks)):
            raise BackupError(
                f"Set RS3GW_BODY_DIRS={','.join(self._disks)} for this command and for the node."
            )
        if not is_replacing:
            first_node.require_unused_database()
        backup = next(filter(_is_intact, self.backups), self.backups[0])
        settings.RS3GW_DATA_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=settings.RS3GW_DATA_DIR) as folder:
            catalog = Path(folder, "packs")
            backup.restore(catalog, is_replacing=is_replacing, allows_damage=allows_damage)
        first_node.remove_former_members()
        # The new machine's clock may be behind.
        newest = self.backups[0].name
        index_copies.save(index_copies.State(serial=_serial(newest), key_ids=[newest.key_id]))
        newer_index.note_recovery()
        return services.Summary.of(backup.head.manifest, backup.head.totals)


def _id_of(disk: str) -> str:
    probe = disk_probes.probe_path(disk)
    if probe.state not in {*WORKING_STATES, DiskState.READ_ONLY}:
        raise BackupError(
            f"{disk} cannot be used. {probe.problem} Mount it, or leave it out if the disk is lost."
        )
    return probe.marker.disk_id if probe.marker else ""


def _open_all(
    disks: Sequence[str], given: Sequence[BackupKey], preferred: Collection[str]
) -> list[RegionBackup]:
    # The node's secret key will do too.
    texts = [one.secret for key in given for one in key.candidates()]
    keys = [*texts, *map(index_copies.key, texts)]
    by_id = {key_id(one, STORE_ID): one for one in keys}
    heads = [one for one in _current_heads(disks) if one[0].key_id in by_id]
    if not heads:
        raise WrongKey(
            "The key is wrong. These disks need the one that "
            f"`{index_copies.KEY_COMMAND}` printed on their node, or its RS3GW_SECRET_KEY. "
            "Give it with --key-file."
        )
    heads.sort(key=lambda head: str(head[1].parents[1]) not in preferred)
    backups, problem = [], ""
    for name, folder in heads:
        store = Store(FolderDestination(str(folder)), by_id[name.key_id], STORE_ID)
        try:
            backups.append(RegionBackup(store, name))
        except BackupError as error:
            problem = error.message
    if not backups:
        raise BackupError(f"No backup of the index on these disks can be read. {problem}")
    return backups


def _current_heads(disks: Sequence[str]) -> list[tuple[HeadName, Path]]:
    ended = ended_serial(disks)
    files = [file for disk in disks for file in files_on(disk, HEADS)]
    heads = [(name, file.parent) for file in files for name in HeadName.among([file.name])]
    if current := [one for one in heads if _serial(one[0]) > ended]:
        return sorted(current, reverse=True)
    if ended:
        raise BackupError(
            "These disks have no current backup of the index: their region got more nodes, or its "
            "protection was turned off. Let the machine join the region again with a token, or "
            "restore a backup with `rs3gw setup --restore`."
        )
    raise BackupError(
        f"There is no backup of the index on {', '.join(disks)}. Only a lone node with protection "
        "keeps one, on some of its disks. Name all that are left, by the folders that have "
        f"{disk_probes.MARKER_NAME}, as a user who may read them."
    )


def _serial(name: HeadName) -> int:
    return int(name.made_at.timestamp())


def _is_intact(backup: RegionBackup) -> bool:
    try:
        backup.verify()
    except BackupError as error:
        logger.warning("one disk's backup is passed over: %s", error.message.splitlines()[0])
        return False
    return True
