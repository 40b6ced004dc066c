"""Lets a node go on importing from MinIO's drives after the node has lost its own settings.

In a *takeover*, a node runs on the drives of a former MinIO server, and copies MinIO's objects in
the background. A *drive* is one of MinIO's top folders. On each drive, the node stores its own data
in a hidden folder, which is called a *disk*.

Until all objects are copied, the node needs the settings of the takeover, above all the paths of
the drives. These settings survive the loss of the node's data directory as follows:

1. The node backs up its database to its disks. `for_manifest` adds the settings to the manifest,
   the description of that backup.
2. After a recovery from the backup, `adopt` saves the settings as *restored settings*: a file in
   the data directory whose values serve as defaults at each start.
3. `notes` tells the operator what is left to do.

MinIO's own environment variables are not backed up, because they contain MinIO's secret keys.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import identity
from rs3gw.common.environment import env, minio_drives, restored_settings
from rs3gw.importing.drives import takeover_status
from rs3gw.storage.disks import disk_list

# The name of the manifest's field with the settings.
FIELD = "takeover_settings"
# These settings are read before the data directory is known, so the file of restored settings in
# that directory cannot set them. They are saved there all the same: `rs3gw setup` takes them from
# the file, and `notes` shows the operator the values to set again.
_READ_EARLY = ("RS3GW_CORS_ORIGINS", "RS3GW_ACCEPT_ANY_REGION", "RS3GW_ENCRYPT_NEW_OBJECTS")
# All settings of a takeover. `minio_drives.SETTING` is the name RS3GW_MINIO_DRIVES, whose value is
# the paths of the drives, separated by commas. Silo is a fork of MinIO.
_SETTINGS = (minio_drives.SETTING, "RS3GW_MINIO_IS_SILO", "RS3GW_MINIO_RANDOM_ETAGS", *_READ_EARLY)


def for_manifest() -> dict[str, dict[str, str]]:
    """Return the field of a backup's manifest with the settings of this node's takeover.

    Without a takeover the field is empty. Only manifests from before release 0.6.0 lack the field.
    """
    raw_values = {name: env.raw_value(name) for name in _SETTINGS}
    values = {name: value for name, value in raw_values.items() if value}
    return {FIELD: values if settings.RS3GW_MINIO_DRIVES else {}}


def adopt(manifest: Mapping[str, Any]) -> None:
    """Save the takeover's settings from a manifest as the defaults of the next start.

    The drives are saved with the paths at which they are mounted now. If the import of any bucket
    has not ended, a setting that keeps clustering off is saved too.

    Nothing is saved if the environment names MinIO's drives already, or if there was no takeover.
    """
    if env.is_set(minio_drives.SETTING):
        return
    values = dict(manifest[FIELD] if FIELD in manifest else _settings_of_older_backup(manifest))
    if not values:
        return
    drives = values[minio_drives.SETTING].split(",")
    values[minio_drives.SETTING] = ",".join(_present_drive_paths(drives, manifest["disk_paths"]))
    if any(job.is_open for job in takeover_status.jobs()):
        # Keep clustering off, because other nodes could not read the objects that are still only in
        # MinIO's files.
        values["RS3GW_CLUSTER_ENABLED"] = "false"
    data_dir = settings.RS3GW_DATA_DIR
    # These values replace any restored settings of the same names.
    restored_settings.save(data_dir, restored_settings.load(data_dir) | values)


def _settings_of_older_backup(manifest: Mapping[str, Any]) -> dict[str, str]:
    """Derive the setting with MinIO's drives from the disks in a manifest from before 0.6.0.

    The result is empty if the node was not taking over any drives.
    """
    drives_of_disks = map(_drive_of, manifest["disk_paths"].values())
    drives = [drive for drive in drives_of_disks if drive]
    # Disks on MinIO's drives do not prove a takeover. There must also be an import job that belongs
    # to this node, or to no node yet ("").
    has_jobs = any(job.node in ("", identity.load().node_id) for job in takeover_status.jobs())
    return {minio_drives.SETTING: ",".join(drives)} if drives and has_jobs else {}


def _present_drive_paths(drives: Sequence[str], former_paths: Mapping[str, str]) -> list[str]:
    """Return MinIO's drives with the paths at which they are mounted now.

    A drive is recognised by the ID of the disk on it. The result has as many entries as `drives`,
    because a drive that has failed keeps a place in the list.

    Args:
        drives: The paths of the drives when the backup was made.
        former_paths: The path of each of the node's disks, by its ID, when the backup was made.
    """
    # The present path of each working drive, by its former path. Disks that are not on a drive give
    # entries with "", which have no effect below.
    present_path_of = {
        _drive_of(former_paths.get(disk.id, "")): _drive_of(disk.path)
        for disk in disk_list.all_disks()
        if disk.is_working
    }
    updated = [present_path_of.get(drive.strip()) or drive.strip() for drive in drives]
    # If a drive has moved to a failed drive's path, that path occurs twice in `updated`. Drop the
    # duplicate, and append former paths that are now unused to keep the number of drives. For
    # example, if /a has failed and /b is now mounted at /a, then [/a, /a] becomes [/a, /b].
    distinct_paths = list(dict.fromkeys([*updated, *drives]))
    return distinct_paths[: len(drives)]


def _drive_of(disk_path: str) -> str:
    """Return the path of the drive that contains a disk; "" if the disk is no takeover's folder."""
    path = Path(disk_path)
    return str(path.parent) if path.name == minio_drives.OWN_FOLDER else ""


def is_unfinished() -> bool:
    """Return whether some of MinIO's objects are still only in MinIO's files.

    Unlike the check in `adopt`, this ignores an open import job that has stopped copying and only
    waits, for example for the operator.
    """
    return any(map(takeover_status.is_copying, takeover_status.jobs()))


def notes() -> Iterator[str]:
    """Yield what the person who has recovered the node must know about its takeover."""
    restored = restored_settings.load(settings.RS3GW_DATA_DIR)
    drives = restored.get(minio_drives.SETTING) or ",".join(settings.RS3GW_MINIO_DRIVES)
    if is_unfinished():
        yield "The takeover of MinIO's drives is not finished, so keep MinIO's files."
        # MinIO keeps `SYSTEM_FOLDER` on each drive, so that folder shows that a drive is mounted.
        folders = (Path(drive, minio_drives.SYSTEM_FOLDER) for drive in drives.split(",") if drive)
        is_any_drive_mounted = any(os.access(folder, os.F_OK) for folder in folders)
        if is_any_drive_mounted:
            yield (
                f"It goes on when the node runs, from {drives}. If MinIO had a key for encryption, "
                f"the node needs {minio_drives.MASTER_KEY_VARIABLE} again."
            )
        else:
            yield (
                "Its other objects cannot be read until you mount MinIO's drives, and name all of "
                f"them in {minio_drives.SETTING}."
            )
    to_set_again = [name for name in _READ_EARLY if name in restored and not env.is_set(name)]
    if to_set_again:
        values = " ".join(f"{name}={restored[name]}" for name in to_set_again)
        yield f"Unless `rs3gw setup` has recovered the node, set these again: {values}"
