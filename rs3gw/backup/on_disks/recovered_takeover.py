"""Backs up and restores the settings that a node needs to go on importing from MinIO's drives.

In a *takeover*, a node runs on the drives of a stopped MinIO, and copies MinIO's objects in the
background, with one import job for each bucket. On a *drive* such as `/mnt/a`, the node keeps its
own files in the hidden folder `/mnt/a/.rs3gw`. That folder is one of the node's *disks*.

A node that has lost its data directory recovers its database from a backup on its disks. To resume
the takeover, it also needs the takeover's settings, above all the paths of the drives:

1. At each backup, `for_manifest` adds the settings to the manifest, which describes the backup.
2. During a recovery, `adopt` writes them to `restored-settings.json` in the data directory. The
   node uses these *restored settings* as defaults at each start.
3. After the recovery, the `backup` command prints `notes`: what the operator has left to do.

Of MinIO's own variables, only its key for encryption is kept, among the manifest's secrets. Without
it, neither its users nor its encrypted objects could be read.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import identity, path_checks
from rs3gw.common.environment import env, minio_drives, restored_settings
from rs3gw.importing.drives import takeover_status
from rs3gw.storage.disks import disk_list

# The name of the manifest's field with the settings.
FIELD = "takeover_settings"
# A takeover sets these so that the node treats clients as MinIO did. The node reads them before it
# loads the restored settings, so their restored values have no effect by themselves. A recovery
# with the installer `rs3gw setup` applies the values. Otherwise `notes` asks the operator to do so.
_EARLY_SETTINGS = ("RS3GW_CORS_ORIGINS", "RS3GW_ACCEPT_ANY_REGION", "RS3GW_ENCRYPT_NEW_OBJECTS")
# All settings of a takeover. `minio_drives.SETTING` is the name RS3GW_MINIO_DRIVES, whose value is
# the paths of the drives, separated by commas. Silo is a fork of MinIO.
_TAKEOVER_SETTINGS = (
    minio_drives.SETTING,
    "RS3GW_MINIO_IS_SILO",
    "RS3GW_MINIO_RANDOM_ETAGS",
    *_EARLY_SETTINGS,
)


def for_manifest() -> dict[str, dict[str, str]]:
    """Return the field of a backup's manifest with the settings of this node's takeover.

    The field is empty if the node has no takeover, that is, if RS3GW_MINIO_DRIVES is not set.
    """
    raw_values = {name: env.raw_value(name) for name in _TAKEOVER_SETTINGS}
    values = {name: value for name, value in raw_values.items() if value}
    return {FIELD: values if settings.RS3GW_MINIO_DRIVES else {}}


def secrets() -> dict[str, str]:
    """Return the secrets that the takeover adds to those of a manifest."""
    name = minio_drives.MASTER_KEY_VARIABLE
    key = minio_drives.variable(name) if settings.RS3GW_MINIO_DRIVES else ""
    return {name: key} if key else {}


def adopt(manifest: Mapping[str, Any]) -> None:
    """Save the takeover's settings from a manifest as the defaults of the next start.

    The drives are saved with the paths at which they are mounted now. If any import job is still
    open (has not ended), a setting that keeps clustering off is saved too.

    Nothing is saved if the environment names MinIO's drives already, or if there was no takeover.
    """
    if env.is_set(minio_drives.SETTING):
        return
    # Manifests from before release 0.6.0 lack the field.
    values = dict(manifest[FIELD] if FIELD in manifest else _settings_from_disk_paths(manifest))
    if not values:
        return
    drives = values[minio_drives.SETTING].split(",")
    values[minio_drives.SETTING] = ",".join(_present_drive_paths(drives, manifest["disk_paths"]))
    key_name = minio_drives.MASTER_KEY_VARIABLE
    if key_name in manifest["secrets"] and not env.is_set(key_name):
        values[key_name] = manifest["secrets"][key_name]
    if any(job.is_open for job in takeover_status.jobs()):
        # Keep clustering off, because other nodes could not read the objects that are still only in
        # MinIO's files.
        values["RS3GW_CLUSTER_ENABLED"] = "false"
    data_dir = settings.RS3GW_DATA_DIR
    # These values replace any restored settings of the same names.
    restored_settings.save(data_dir, restored_settings.load(data_dir) | values)


def _settings_from_disk_paths(manifest: Mapping[str, Any]) -> dict[str, str]:
    """Derive the setting with MinIO's drives from the disks in a manifest from before 0.6.0.

    The result is empty if the node was not taking over any drives.
    """
    drives_of_disks = map(_drive_of, manifest["disk_paths"].values())
    drives = [drive for drive in drives_of_disks if drive]
    # Disks on MinIO's drives do not prove a takeover. There must also be an import job that this
    # node may have run. `job.node` is the ID of the node that ran a job, or "" if none is recorded.
    has_jobs = any(job.node in ("", identity.load().node_id) for job in takeover_status.jobs())
    return {minio_drives.SETTING: ",".join(drives)} if drives and has_jobs else {}


def _present_drive_paths(
    former_drives: Sequence[str], former_disk_paths: Mapping[str, str]
) -> list[str]:
    """Return MinIO's drives with the paths at which they are mounted now.

    A drive is recognised by the ID of the disk on it. The result has as many entries as there were
    drives, because a failed drive keeps a place in the list. For the former drives [/a, /b]:

    - /b is now mounted at /c: the result is [/a, /c].
    - /a has failed: the result is [/a, /b].
    - /a has failed, and /b is now mounted at /a: the result is [/a, /b], and not [/a, /a]. The
      unused path /b now stands for the failed drive.

    Args:
        former_drives: The paths of the drives when the backup was made.
        former_disk_paths: The paths of the node's disks, by their IDs, when the backup was made.
    """
    # This maps the former path of each working drive to its present path. `_drive_of` gives "" for
    # a disk outside MinIO's drives, and the lookup below ignores such entries.
    present_path_of = {
        _drive_of(former_disk_paths.get(disk.id, "")): _drive_of(disk.path)
        for disk in disk_list.all_disks()
        if disk.is_working
    }
    present_paths = [present_path_of.get(drive.strip()) or drive.strip() for drive in former_drives]
    # Drop duplicates, and fill the list up with unused former paths (the third example above).
    distinct_paths = list(dict.fromkeys([*present_paths, *former_drives]))
    return distinct_paths[: len(former_drives)]


def _drive_of(disk_path: str) -> str:
    """Return a disk's drive, such as "/mnt/a" for "/mnt/a/.rs3gw"; "" for an ordinary disk."""
    path = Path(disk_path)
    return str(path.parent) if path.name == minio_drives.OWN_FOLDER else ""


def is_unfinished() -> bool:
    """Return whether any import job is still copying objects from MinIO's drives.

    An open job does not count if it only waits: for the operator to decide about objects that
    could not be copied, or for the copied objects to get their redundancy.
    """
    return any(map(takeover_status.is_copying, takeover_status.jobs()))


def notes() -> Iterator[str]:
    """Yield sentences that tell the operator what the takeover needs after a recovery."""
    restored = restored_settings.load(settings.RS3GW_DATA_DIR)
    # `adopt` has saved no drives if the environment names them already.
    drives = restored.get(minio_drives.SETTING) or ",".join(settings.RS3GW_MINIO_DRIVES)
    if is_unfinished():
        yield "The takeover of MinIO's drives is not finished, so keep MinIO's files."
        # MinIO keeps `SYSTEM_FOLDER` (`.minio.sys`) on each drive, so a mounted drive has it.
        folders = (Path(drive, minio_drives.SYSTEM_FOLDER) for drive in drives.split(",") if drive)
        is_any_drive_mounted = any(map(path_checks.seems_to_exist, folders))
        if is_any_drive_mounted:
            yield f"It goes on when the node runs, from {drives}."
        else:
            yield (
                "Its other objects cannot be read until you mount MinIO's drives, and name all of "
                f"them in {minio_drives.SETTING}."
            )
    names_to_set_again = [
        name for name in _EARLY_SETTINGS if name in restored and not env.is_set(name)
    ]
    if names_to_set_again:
        values = " ".join(f"{name}={restored[name]}" for name in names_to_set_again)
        yield f"Unless `rs3gw setup` has recovered the node, set these again: {values}"
