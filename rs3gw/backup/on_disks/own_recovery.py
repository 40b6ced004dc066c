"""Recovers a lost or outdated database, on a node that still has its settings and its secret key.

The database holds the *index*, the metadata of all objects. A node whose cluster has too few other
nodes to protect the index keeps a backup of it on its object disks, with a journal of the later
changes. `recover` restores the database from there, in four steps:

1. Check that the database is lost or outdated, and that replacing it is safe.
2. Find the node's disks by its settings, and read the backups on them. Nothing is changed so far.
3. Update the node's list of disks, and move the old database aside.
4. Let `Recovery` restore the backup and replay the journal.

`recover` is called by `rs3gw backup restore --from-disks` if the command names no disks, and by the
automatic recovery at the start of `rs3gw server`.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path

from django.conf import settings
from django.db import connection

from rs3gw.backup import newer_index, services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.newer_index import Database
from rs3gw.backup.on_disks.disk_recovery import READABLE_STATES, MayBeBehind, Recovery, shared_keys
from rs3gw.backup.region import first_node
from rs3gw.common import clock, identity, node_confirmation, path_checks
from rs3gw.common.crypto import secretbox
from rs3gw.common.private_file import sync_directory
from rs3gw.storage.core.disk_states import Disk, DiskUse, Probe
from rs3gw.storage.disks import disk_list, disk_probes


def recover(
    key: BackupKey | None,
    say: Callable[[str], None],
    *,
    allows_damage: bool = False,
    must_be_whole: bool = False,
) -> services.Summary:
    """Replace the database by the newer index on the disks, and return a summary of the restore.

    Args:
        key: The encryption key of the backups; None to try the node's own secret keys, or the
            shares on its disks if it has lost them.
        say: Shows one line to the operator.
        allows_damage: Whether to restore a damaged backup as far as possible.
        must_be_whole: Whether to raise `MayBeBehind` if the disks may lack acknowledged writes.
            Otherwise such a node is recovered anyway, and then waits for an operator's
            confirmation. `MayBeBehind` is a `BackupError`.

    Raises:
        BackupError: The node is running, the database must not be overwritten, or the disks have no
            usable index that is newer.
    """
    services.require_stopped()
    # Step 1: check the database.
    database_state = newer_index.database_state()
    # The backups on the disks that are newer than the database.
    newer_backups = newer_index.find()
    # `OWN` means that the database is readable, and is the one that this node currently uses.
    is_up_to_date = database_state is Database.OWN and not newer_backups
    # An interrupted recovery may be repeated, even if its database already looks up to date.
    if is_up_to_date and not node_confirmation.was_recovery_interrupted():
        raise BackupError(
            "The disks have no newer index than the database, so nothing was changed. Start the "
            "node. If its database is damaged, move it away or empty it, and run this again."
        )
    # A `FOREIGN` database is another node's, and a `FORMER` one is a database that this node has
    # stopped using. Either may have data that the backup lacks, and must not be overwritten.
    if database_state in {Database.FOREIGN, Database.FORMER}:
        # This raises an error for a PostgreSQL database that has a node's data. SQLite passes,
        # because step 3 keeps its files.
        first_node.require_unused_database()

    # Step 2: read the backups.
    readable_paths = _readable_disk_paths()
    if not readable_paths:
        raise BackupError("No disk of this node was found. Mount them, and set RS3GW_BODY_DIRS.")
    if key:
        keys = [key]
    elif settings.RS3GW_LACKS_KEY:
        keys = shared_keys(list(readable_paths.values()))
    else:
        keys = [BackupKey(secret, is_passphrase=False) for secret in secretbox.node_secrets()]
    # Prefer the disks that have a newer backup, because the backups on the other disks may have
    # been made from the outdated database.
    preferred_disk_paths = {backup.path for backup in newer_backups}
    # This raises `BackupError` if the keys open no backup.
    recovery = Recovery(list(readable_paths.values()), *keys, preferred=preferred_disk_paths)
    say(recovery.describe()["description"])
    if must_be_whole:
        # `doubt` says why the disks may lack acknowledged writes, or is "". `restore` checks this
        # too, and may find a further reason, but by then the old database has been moved aside.
        doubt = recovery.doubt()
        if doubt:
            raise MayBeBehind(doubt)

    # Step 3: prepare the node.
    # The first backup is the one that leads to the newest state. Its manifest lists the disks that
    # the node had when the backup was made.
    best_backup = recovery.backups[0]
    _add_backup_disks_to_list(best_backup.head.manifest["disk_paths"], readable_paths)
    if folder := _move_database_aside():
        say(f"The former database is in {folder}. Delete it once you have checked the node.")

    # Step 4: restore.
    return recovery.restore(
        is_replacing=True, allows_damage=allows_damage, must_be_whole=must_be_whole
    )


def _readable_disk_paths() -> dict[str, str]:
    """Return the paths of this node's readable disks, by disk ID.

    Each disk has a *marker*, a file with the disk's ID and the name of the node that owns the disk.
    Only the disks whose marker names this node and no other region are returned. If there is no
    such disk, as when the node's name was lost with its data directory, all readable disks with a
    marker are returned.
    """
    probes = {path: disk_probes.probe_path(path) for path in newer_index.own_paths()}
    markers = {
        path: probe.marker
        for path, probe in probes.items()
        if probe.marker and probe.state in READABLE_STATES
    }
    # The node's name is in its identity file, or else in the marker of its data directory, which
    # may be one of the disks.
    data_dir_marker = markers.get(str(settings.RS3GW_DATA_DIR))
    own_name = data_dir_marker.node_id if data_dir_marker else None
    if path_checks.exists(identity.path()):
        own_name = identity.load().node_id
    # The mount point of an unmounted disk may show the files of another node.
    own_markers = {
        path: marker
        for path, marker in markers.items()
        if marker.node_id == own_name and not _is_of_another_region(probes[path])
    }
    return {marker.disk_id: path for path, marker in (own_markers or markers).items()}


def _is_of_another_region(probe: Probe) -> bool:
    """Return whether a disk is foreign. A listed one may only have missed a change of secrets."""
    return probe.is_foreign and not (probe.marker and disk_list.find(probe.marker.disk_id))


def _add_backup_disks_to_list(
    backup_paths: Mapping[str, str], readable_paths: Mapping[str, str]
) -> None:
    """Add the disks that the backup names to the node's stored list of disks.

    That list may be outdated or lost. A dead disk is listed too, because otherwise its empty mount
    point would be taken for a new disk.

    Args:
        backup_paths: The path of each disk, by its ID, when the backup was made.
        readable_paths: The path of each disk, by its ID, that is readable now.
    """

    def merge_with_backup(listed_disks: tuple[Disk, ...]) -> list[Disk]:
        """Merge the backup's disks with the listed disks, so that each path has one disk.

        A disk that is readable now gets its current path. Any other disk keeps its recorded path,
        and is left out if another disk has that path.
        """
        by_id = {
            disk_id: Disk(id=disk_id, path=path, use=DiskUse.IN_USE)
            for disk_id, path in backup_paths.items()
        }
        # The node's list takes precedence over the backup. A listed disk is skipped if it is new or
        # unused (it has no marker), or if it has been replaced (it has no path).
        by_id |= {disk.id: disk for disk in listed_disks if disk.has_marker and disk.path}
        by_path: dict[str, Disk] = {}
        for disk in by_id.values():
            if disk.id in readable_paths:
                current_path = readable_paths[disk.id]
                by_path[current_path] = replace(disk, path=current_path)
            elif disk.path not in readable_paths.values():
                by_path.setdefault(disk.path, disk)
        return list(by_path.values())

    settings.RS3GW_DATA_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
    disk_list.update(merge_with_backup)


def _move_database_aside() -> Path | None:
    """Move SQLite's files aside, and return their new folder; None if there is nothing to keep.

    The files are kept because they may have writes that no backup has. A PostgreSQL database is not
    kept: the restore overwrites it.
    """
    if connection.vendor != "sqlite":
        return None
    connection.close()
    database_path = connection.settings_dict["NAME"]
    candidates = [Path(f"{database_path}{suffix}") for suffix in ("", "-wal", "-shm", "-journal")]
    files = list(filter(path_checks.exists, candidates))
    if not any(file.stat().st_size for file in files):
        return None
    folder = Path(database_path).with_name(f"before-recovery-{clock.utcnow():%Y%m%dT%H%M%SZ}")
    folder.mkdir(mode=0o700)
    for file in files:
        file.rename(folder / file.name)
    sync_directory(folder)
    sync_directory(folder.parent)
    return folder
