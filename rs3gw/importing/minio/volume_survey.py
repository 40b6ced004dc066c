"""Inspects the drives of a stopped MinIO, to find out whether this node can take them over.

In a takeover, the node copies MinIO's objects into its own folders, normally on the same drives.
MinIO's files stay in place meanwhile. The starting node asks three questions before it serves:

1. What is on the drives? `look` makes sure that MinIO has stopped, reads its settings and users,
   and lists all its object versions in a database file, the *catalog* (`minio_catalog`).
2. Does anything forbid the takeover? `obstacles` gives the reasons to refuse it.
3. Is there room for the copy? `parity_that_fits` chooses the *parity*, the number of drives that
   may fail. If MinIO had a parity of 2 and the copy fits only with 1, the node uses 1, and
   `parity_notes` tells the operator why.

Questions 2 and 3 are asked only until clients can have used the imported buckets. Later starts call
only `look`, if the catalog is lost or outdated.

A `Volume` is all drives of one MinIO. MinIO groups them into erasure sets, and the sets into pools.
"""

import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from django.conf import settings

from rs3gw.bodies.core.node_room import Room
from rs3gw.common.environment import env, minio_drives, silent_drives
from rs3gw.common.environment.minio_drives import OWN_FOLDER
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_bytes
from rs3gw.importing.drives import minio_catalog, scan, traces
from rs3gw.importing.drives.core.stored_objects import Obstacle
from rs3gw.importing.drives.volume import Volume, VolumeUnusable, open_volume
from rs3gw.importing.minio.core import access_rules, drive_room, stored_settings
from rs3gw.importing.minio.core.exports import Contents
from rs3gw.importing.minio.core.server_config import ServerConfig
from rs3gw.importing.minio.volume_settings import StoredSettings
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse, by_drive, space_of
from rs3gw.storage.core.pieces import PARITY_MAX
from rs3gw.storage.disks import disk_reserve, shared_space

# A function that writes one line to the log of the node's start.
Say = Callable[[str], None]
# The variable with which the operator chooses how many drives may fail.
CHOSEN_PARITY = "RS3GW_INIT_PROTECTION_DISKS"
# Why a node that is part of a cluster cannot take over MinIO's drives.
NOT_ALONE = "Other nodes cannot read them. Set RS3GW_CLUSTER_ENABLED=false until all is copied."


class MinioRuns(Rs3gwError):
    """MinIO is still running on the drives; `sign` says how that was noticed."""

    def __init__(self, sign: str) -> None:
        super().__init__(f"MinIO still runs on these drives: {sign}. Stop it, and start again.")


class Refused(Rs3gwError):
    """The drives cannot be taken over. The message lists the reasons and the alternatives."""

    def __init__(self, *reasons: str) -> None:
        listed = "".join(f"\n- {reason}" for reason in reasons)
        super().__init__(
            f"rs3gw cannot take over MinIO's drives.{listed}\n"
            "MinIO's files are unchanged, and it can start again. Then remove the cause, or move "
            "over S3: give rs3gw other disks, and use Buckets > Move from MinIO in its admin. See "
            "docs/guide/move-from-minio.md."
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """The result of `look`: MinIO's settings and users. The objects are listed in the catalog.

    Attributes:
        state: The catalog's summary of the drives, such as the bucket names, with MinIO's parity.
        contents: The settings of the buckets, and the users, groups, policies and keys.
        config: The settings of MinIO's server.
        notes: Sentences on what is left out, or works differently here.
    """

    state: minio_catalog.State
    contents: Contents
    config: ServerConfig
    notes: list[str]


def look(say: Say) -> Survey:
    """Read MinIO's settings and users, and scan the objects unless the catalog is current.

    Raises:
        MinioRuns: MinIO is still running, so the drives may change at any time.
        VolumeUnusable: Drives, settings or users cannot be read.
    """
    drives = settings.RS3GW_MINIO_DRIVES
    if process := traces.running_process(drives):
        raise MinioRuns(f"it is the process {process}")
    # MinIO's "traces" are modification times that it updates at least every 15 seconds. They are
    # compared after the scan, to detect a MinIO whose process this node cannot see.
    traces_at_start = traces.read(drives)

    volume = open_volume(drives)
    stored = StoredSettings(volume)
    _require_complete_volume(volume, stored)
    config, iam = stored.config(), stored.iam()
    drives_per_set = len(volume.sets[0])
    parity = stored_settings.parity(config, drives_per_set)
    _require_enough_drives(volume, parity)

    state = minio_catalog.state()
    if state is None or not is_current(state, traces_at_start):
        scan.write_catalog(volume, traces_at_start, say)

    if traces.seconds_until_certain(traces_at_start):
        say("waiting a few seconds, to be sure that MinIO has stopped")
    # This call does the waiting, until a running MinIO would have left new traces.
    if not traces.stay_unchanged(traces_at_start):
        raise MinioRuns("it has just written to them")

    # Read the state again, because the scan above may have replaced the catalog.
    state = minio_catalog.state()
    assert state is not None
    # A bucket whose name is invalid in rs3gw is left out if it is empty. If it has objects, it is
    # kept, so that `obstacles` refuses the takeover.
    kept_names = [name for name in state.buckets if _has_objects(name) or _is_valid_name(name)]
    left_out_buckets = sorted(set(state.buckets) - set(kept_names))
    settings_files = {name: stored.bucket_files(name) for name in kept_names}
    # `bucket_import` skips a bucket whose size exceeds the free room. A size of 0 turns that check
    # off, because `parity_that_fits` checks the room for all buckets together.
    sizes = dict.fromkeys(settings_files, 0)
    return Survey(
        state=replace(state, parity=parity),
        contents=Contents(buckets=settings_files, sizes=sizes, iam=iam),
        config=config,
        notes=list(_notes(volume, stored, config, left_out_buckets)),
    )


def is_current(state: minio_catalog.State, now: traces.Traces) -> bool:
    """Return whether the catalog covers all present drives, and MinIO has not run since.

    A drive that has failed since the scan changes nothing. A drive that has returned may have more
    objects, and makes the catalog outdated. So does a folder that could not be listed, because it
    may have been repaired.
    """
    # Traces map each drive to a time. Each present drive must have the same time as at the scan.
    return now.items() <= state.traces.items() and not state.has_unlisted_folders


def _has_objects(bucket: str) -> bool:
    """Return whether the catalog lists at least one key in a bucket."""
    return bool(minio_catalog.keys_from(bucket, first="", count=1))


def _is_valid_name(bucket: str) -> bool:
    problem = check_new_bucket_name(bucket)
    return not problem


def _require_complete_volume(volume: Volume, stored: StoredSettings) -> None:
    """Raise `VolumeUnusable` if the node was not given all of MinIO's drives and pools."""
    drive_count = sum(map(len, volume.sets))
    named_count = len(settings.RS3GW_MINIO_DRIVES)
    advice = "Name all of them, as MinIO's command did. Drives of several machines cannot be read."
    if drive_count > named_count:
        raise VolumeUnusable(
            f"MinIO had {drive_count} drives, and the command names {named_count}. {advice}"
        )
    # Reading the list of pools below needs enough drives. MinIO's parity is not known yet, so allow
    # the highest possible one, half of a set. `look` repeats this check with the real parity.
    _require_enough_drives(volume, max(map(len, volume.sets), default=0) // 2)
    # MinIO has recorded the command-line argument of each pool. `volume.pools` counts those found.
    recorded_pools = stored.pools()
    if len(recorded_pools) > volume.pools:
        raise VolumeUnusable(f"MinIO had the drives {' and '.join(recorded_pools)}. {advice}")


def _require_enough_drives(volume: Volume, parity: int) -> None:
    """Raise `VolumeUnusable` if any erasure set lacks more than `parity` drives."""
    # In a set, a missing drive has the path "".
    if not volume.sets or any(drives.count("") > parity for drives in volume.sets):
        reasons = "; ".join(f"{folder}: {why}" for folder, why in volume.absent.items())
        raise VolumeUnusable(f"More drives are missing than MinIO can bear. {reasons}.")


def _notes(
    volume: Volume, stored: StoredSettings, config: ServerConfig, left_out_buckets: list[str]
) -> Iterator[str]:
    """Yield a sentence for each thing that the takeover leaves out or changes, but accepts."""
    for folder, why in volume.absent.items():
        yield f"MinIO's objects are read without {folder}, because {why}."
    if volume.healing:
        yield f"MinIO had not finished healing {', '.join(sorted(volume.healing))}."
    # `damaged`, `leftovers` and `files` each print as their first few names. An `Obstacle` prints
    # as the end of a sentence, such as "are compressed".
    damaged = minio_catalog.with_obstacle(Obstacle.DAMAGED)
    if damaged.count:
        yield f"These objects {Obstacle.DAMAGED}: {damaged}."
    leftovers = minio_catalog.with_remark(minio_catalog.LEFTOVER)
    if leftovers.count:
        # These are the remains of versions that were deleted or never completely written.
        yield (
            "Versions that are on too few drives to be read are left out, as MinIO does, and their "
            f"files are never removed: {leftovers}."
        )
    files = minio_catalog.with_remark(minio_catalog.OTHER_FILE)
    if files.count:
        yield f"These files are no objects of MinIO, and are left out: {files}."
    if left_out_buckets:
        yield f"These have no objects, and cannot be buckets here: {', '.join(left_out_buckets)}."
    if count := stored.open_uploads():
        yield f"Multipart uploads that were not completed must begin again: {count:,}."
    # If MinIO allowed only certain origins and this node allows all, `volume_contents` gives the
    # imported buckets a CORS rule.
    origins = config.get("api", "cors_allow_origin")
    if origins not in ("", "*") and "*" in settings.RS3GW_CORS_ORIGINS:
        yield (
            "MinIO answered only some web pages, so its buckets get a CORS rule for those. For new "
            f"buckets, set RS3GW_CORS_ORIGINS={origins}."
        )


def obstacles(survey: Survey) -> Iterator[str]:
    """Yield a sentence for each reason to refuse the takeover.

    Most reasons are objects or buckets that MinIO can serve and rs3gw would leave out. Damaged
    objects are no reason, because MinIO cannot serve them either.
    """
    for obstacle in Obstacle:
        if obstacle is Obstacle.DAMAGED:
            continue
        affected = minio_catalog.with_obstacle(obstacle)
        if affected.count:
            yield f"These objects {obstacle}: {affected}."
    yield from access_rules.reasons_to_refuse(survey.config, survey.contents)
    for name in survey.contents.buckets:
        if problem := check_new_bucket_name(name):
            yield f"The bucket {name} cannot keep its name. {problem}"
    has_root_user_and_password = all(map(minio_drives.variable, minio_drives.ROOT_KEY_VARIABLES))
    if not has_root_user_and_password:
        yield "Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. MinIO's default for both is minioadmin."
    if settings.RS3GW_CLUSTER_ENABLED:
        yield NOT_ALONE


def parity_that_fits(survey: Survey) -> int:
    """Return how many drives may fail here: as many as under MinIO, or fewer for lack of room.

    A parity that the operator has set in `CHOSEN_PARITY` takes the place of MinIO's.

    Raises:
        Refused: The copy does not fit even with the lowest acceptable parity.
    """
    # The catalog adds up the bytes by how rs3gw will store them: the tiniest objects inline in the
    # node's database, small objects as whole copies, and large objects with erasure coding.
    versions, inline_bytes, small_bytes, large_bytes = minio_catalog.sizes()
    objects = drive_room.Objects(
        versions=versions,
        inline_bytes=inline_bytes,
        small_bytes=small_bytes,
        large_bytes=large_bytes,
    )
    drives = _measure_drives()
    # The node's database is also called the "index". With SQLite, it is in the data directory.
    data_dir_free_bytes = shutil.disk_usage(settings.RS3GW_DATA_DIR).free
    is_in_sqlite = settings.RS3GW_DATABASE_URL.startswith("sqlite")
    if not is_in_sqlite:
        # A database server takes no room on these drives.
        drives = replace(drives, index_drive=None)
    elif objects.database_bytes > data_dir_free_bytes:
        raise Refused(
            f"The index needs room for about {format_bytes(objects.database_bytes)} in "
            f"{settings.RS3GW_DATA_DIR}, which has {format_bytes(data_dir_free_bytes)} free."
        )
    is_parity_chosen = env.is_set(CHOSEN_PARITY)
    # MinIO on one drive has no parity, but this node may have further drives.
    usual_parity = survey.state.parity if len(settings.RS3GW_MINIO_DRIVES) > 1 else 1
    wanted_parity = settings.RS3GW_INIT_PROTECTION_DISKS if is_parity_chosen else usual_parity
    # Try the parities from the highest to the lowest. At least one drive must survive. Lack of room
    # never lowers a parity that the operator has chosen, and lowers MinIO's parity at most to 1.
    drive_count = len(drives.total_bytes)
    highest_parity = min(wanted_parity, drive_count - 1, PARITY_MAX)
    lowest_parity = (
        highest_parity if is_parity_chosen else min(1, highest_parity, survey.state.parity)
    )
    for parity in range(highest_parity, lowest_parity - 1, -1):
        if drive_room.fits(objects, drives, parity):
            return parity
    raise Refused(_lack_of_room_message(objects, drives, lowest_parity))


def _lack_of_room_message(
    objects: drive_room.Objects, drives: drive_room.Drives, parity: int
) -> str:
    """Return the message that says how much room the copy needs, and what the operator can do."""
    size = format_bytes(objects.inline_bytes + objects.small_bytes + objects.large_bytes)
    needed = format_bytes(drive_room.needed_bytes(objects, drives, parity))
    protected = f" if {parity} of them may fail" if parity else ""
    text = (
        f"There is too little room. A copy of the {size} of objects takes about {needed} on the "
        f"drives{protected}, and they have {format_bytes(sum(drives.usable_bytes))} free besides a "
        "reserve. Free some room, or add a disk in RS3GW_BODY_DIRS."
    )
    if parity and drive_room.fits(objects, drives, 0):
        return f"{text} With {CHOSEN_PARITY}=0 it fits, but a drive that dies loses objects."
    return text


def parity_notes(survey: Survey, parity: int) -> Iterator[str]:
    """Yield a note with the reason if fewer drives may fail here than under MinIO."""
    if parity >= survey.state.parity:
        return
    why = "there is no room for more until MinIO's files are deleted"
    if env.is_set(CHOSEN_PARITY):
        why = f"{CHOSEN_PARITY} says so"
    elif parity == len(_measure_drives().total_bytes) - 1:
        # The parity is the highest that this number of drives allows.
        why = "drives are missing, or several folders are on one drive"
    yield (
        f"The protection is lower here: {survey.state.parity} of the drives could fail under "
        f"MinIO, and {parity or 'none'} now, because {why}."
    )


def _measure_drives() -> drive_room.Drives:
    """Return the size and the usable room of the node's drives; folders on one drive count once."""
    data_dir = str(settings.RS3GW_DATA_DIR)
    # The folders in which the node stores objects, without those on drives that hang.
    folders = silent_drives.leave_out(settings.RS3GW_BODY_DIRS or [data_dir])
    measured_folders = [measured for folder in folders if (measured := _measure_folder(folder))]
    if not measured_folders:
        # `OWN_FOLDER` is `.rs3gw`, the hidden folder for the node's files on a drive of MinIO.
        raise Refused(f"The node cannot use the folder {OWN_FOLDER} on any drive.")
    folders_by_drive = by_drive(measured_folders)
    free_and_total_by_drive = list(map(space_of, folders_by_drive))
    # Find the drive that has the node's database. A `device` is the number of a file system.
    database_device = shared_space.space_at(data_dir).device
    positions_with_database = (
        position
        for position, folders_of_drive in enumerate(folders_by_drive)
        if any(measured.device == database_device for measured in folders_of_drive)
    )
    return drive_room.Drives(
        total_bytes=[total for _free, total in free_and_total_by_drive],
        usable_bytes=[_usable_bytes(free, total) for free, total in free_and_total_by_drive],
        index_drive=next(positions_with_database, None),
    )


def _usable_bytes(free_bytes: int, total_bytes: int) -> int:
    """Return a drive's free room, less what must stay free and what is kept for new uploads."""
    reserve_bytes = int(disk_reserve.reserve_bytes(total_bytes))
    # `rebuild_bytes` subtracts a fixed share of the drive's size, which is kept for new uploads.
    return Room(free_bytes - reserve_bytes, total_bytes).rebuild_bytes


def _measure_folder(path: str) -> Disk | None:
    """Return a folder's room and location, or None if the folder cannot be read.

    The result is a `Disk`, the node's type for a storage folder, as `by_drive` requires.
    """
    try:
        usage, location = shutil.disk_usage(path), shared_space.space_at(path)
    except OSError:
        return None
    # `location` has the fields that say on which file system and physical drives the folder is.
    disk = Disk(id=path, path=path, use=DiskUse.IN_USE, state=DiskState.OK, **location._asdict())
    # Unlike `usage.total`, this total leaves out the blocks that are reserved for root.
    return replace(disk, free_bytes=usage.free, total_bytes=usage.used + usage.free)
