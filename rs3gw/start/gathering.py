"""Examines a node's folders, settings and database when the node starts, and changes nothing.

The result is an `Evidence`, whose fields `core.evidence` explains. From it, `core.verdict` decides
whether to create, upgrade, recover or serve the node, or to refuse, and `carrying_out` does that.

The evidence is read in two stages: `read_files` looks at folders and settings, and `add_database`
opens the database. A server runs the second stage in a child process, so that its main process,
which forks later, has not opened the database.

These terms recur:

- A `Way` is the command that asks for the start, such as `serve` or `backup restore`.
- A *drive* is a folder in which the node may store objects. Once the node has entered a drive in
  its list of disks, the drive is called a *disk*. A *silent* drive has not answered in time.
- A *folder* is a drive or the data directory. It `is_unknown` if it could not be examined. Its
  `holder` describes the running process that has locked it, and is "" if there is none.
- The *index* is the metadata of all objects in the database. A node without peers (other members of
  its cluster) can keep a backup of the index on its drives.
"""

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from django.conf import settings
from django.db import DatabaseError, connection

from cluster import conf as cluster_conf
from cluster import last_members
from cluster.core.readmission_votes import Occupant
from cluster.services import member_table, readmission
from rs3gw.backup import newer_index
from rs3gw.backup_status import index_copies
from rs3gw.common import data_location, identity, node_confirmation
from rs3gw.common.environment import (
    env,
    folder_node,
    join_grant,
    minio_drives,
    silent_drives,
    systemd_node,
)
from rs3gw.common.installation import IS_INSTALLED
from rs3gw.start import database_checks, folders, migrating
from rs3gw.start.core.evidence import (
    Contents,
    Database,
    Evidence,
    Folder,
    History,
    Peers,
    Settings,
    Tables,
    Way,
)
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import disk_list, disk_stamps
from rs3gw.storage.errors import DiskError

# The settings that only make sense for a node in a cluster.
CLUSTER_ADDRESSES = ("RS3GW_CLUSTER_SEED_NODES", "RS3GW_CLUSTER_ADVERTISE_ADDR")
# Where Bitnami's container image of MinIO keeps its data. Its compose files name no folder, so this
# path cannot be learned from the settings.
BITNAMI_VOLUME = Path("/bitnami/minio/data")


def gather(way: Way) -> Evidence:
    """Return all the evidence, read in this process."""
    return add_database(read_files(way))


def read_files(way: Way) -> Evidence:
    """Return the evidence from folders and settings, without using the database or a thread.

    The database's `contents` are `UNKNOWN` until `add_database` has opened it. If the data
    directory cannot be examined, the peers, history and settings keep their defaults.
    """
    # Read the node's name and IDs from the file again, and not from an earlier call's cache.
    identity.load.cache_clear()
    expects_disk_at = _drive_paths()
    data_dir, drives = folders.look_at_node(
        settings.RS3GW_DATA_DIR, [Path(path) for path in expects_disk_at], drive_seconds_max()
    )
    evidence = Evidence(
        way=way,
        data_dir=data_dir,
        drives=tuple(replace(drive, is_expected=expects_disk_at[drive.path]) for drive in drives),
        database=Database(
            contents=Contents.UNKNOWN,
            is_named=env.is_set("RS3GW_DATABASE_URL"),
            is_sqlite=connection.vendor == "sqlite",
        ),
    )
    if data_dir.is_unknown:
        return evidence
    setting_facts = _read_settings(evidence)
    # `name_problem` is a message that says why the node's stored identity cannot be used, or "".
    history = History() if setting_facts.name_problem else _read_history()
    return replace(evidence, peers=_read_peers(), history=history, settings=setting_facts)


def add_database(evidence: Evidence) -> Evidence:
    """Return the evidence with the state of the database, and how it compares with the drives.

    A database that cannot be used raises no error here: its `contents` stay `UNKNOWN`, and the
    reason goes into `database.problem`. The evidence is returned unchanged for a restore or a join,
    or if the data directory or the node's identity cannot be used.
    """
    is_restore_or_join = evidence.way in {Way.RESTORE, Way.JOIN}
    if is_restore_or_join or evidence.data_dir.is_unknown or evidence.settings.name_problem:
        return evidence
    try:
        database_checks.check()
        evidence = replace(evidence, database=_read_database(evidence))
        # The further facts come from tables, which must be of this release and of this node.
        is_current = evidence.database.tables is Tables.CURRENT
        if is_current and evidence.database.contents is Contents.OWN:
            # These facts are optional, because a node must be able to start even if a page of its
            # database is damaged. After an error, the results of both calls are dropped.
            with suppress(DatabaseError):
                evidence = _add_stamps(_add_membership(evidence))
    except database_checks.UnusableDatabase as error:
        return replace(evidence, database=replace(evidence.database, problem=error.message))
    except DatabaseError as error:
        problem = database_checks.describe_failure(error)
        return replace(evidence, database=replace(evidence.database, problem=problem))
    return evidence


def drive_seconds_max() -> float:
    """Return how many seconds a start waits for a drive before the drive counts as silent."""
    return float(max(settings.RS3GW_DISK_TIMEOUT_SECONDS, 2.0))


def _drive_paths() -> dict[str, bool]:
    """Map the path of each of the node's drives to whether a set-up disk is expected there.

    The paths come from the setting RS3GW_BODY_DIRS and from the node's list of disks.
    """
    if settings.IS_REHEARSAL:
        # A rehearsal tries out the restore of a backup, which may name the drives of the real node.
        # It must leave those drives alone.
        return {}
    paths = dict.fromkeys(settings.RS3GW_BODY_DIRS, False)
    # If the list of disks cannot be read, the node reports that later, when it checks its disks.
    with suppress(OSError, DiskError):
        for disk in disk_list.all_disks():
            # A disk that is no longer used counts only if the settings still name it. A new disk
            # has not been set up yet, so nothing is expected at its path.
            if disk.path and (disk.path in paths or disk.use is not DiskUse.UNUSED):
                paths[str(Path(disk.path))] = disk.use is not DiskUse.NEW
    return paths


def _read_settings(evidence: Evidence) -> Settings:
    """Return what the settings say, and which likely mistakes they contain."""
    name_problem = ""
    try:
        # Load the node's stored name and IDs only to see whether that fails. A new node has none.
        if not evidence.is_new:
            identity.load()
    except identity.IdentityError as error:
        name_problem = error.message
    all_folders = (evidence.data_dir, *evidence.drives)
    own_paths = [folder.path for folder in all_folders if not folder.is_unknown]
    has_secret = cluster_conf.is_enabled() and settings.RS3GW_CLUSTER_SECRET
    # A node that has joined by token needs no cluster secret in its settings: it keeps the secret
    # in an encrypted file, the join grant.
    has_grant = join_grant.exists(settings.RS3GW_DATA_DIR)
    return Settings(
        has_key=not settings.RS3GW_LACKS_KEY,
        cluster_id=cluster_conf.cluster_id() if has_secret else "",
        lacks_cluster_secret=cluster_conf.is_enabled() and not (has_secret or has_grant),
        name_problem=name_problem,
        takes_over=bool(settings.RS3GW_MINIO_DRIVES),
        # The message about the first folder that MinIO would show as a bucket, and could erase.
        unsafe_folder=next(iter(minio_drives.why_any_is_unsafe(own_paths)), ""),
        unread_file=_unread_settings_file(),
        other_volume="" if settings.RS3GW_MINIO_DRIVES else _other_volume_of_minio(own_paths),
        recovery_command=newer_index.recovery_command(),
    )


def _unread_settings_file() -> str:
    """Return the path of a settings file that exists but was not read; otherwise "".

    The candidates are `rs3gw.env` in the current folder, and the file of the systemd service. They
    do not count if the environment chooses a node explicitly, by naming a settings file, a data
    directory or a database (the variables `CHOOSE_A_NODE`).
    """
    if any(map(env.is_set, folder_node.CHOOSE_A_NODE)):
        return ""
    files = [Path(folder_node.SETTINGS).absolute()]
    # A program that runs from a checkout of the source ignores the system service.
    if IS_INSTALLED:
        files.append(systemd_node.SETTINGS)
    return next((str(file) for file in files if os.access(file, os.F_OK)), "")


def _other_volume_of_minio(own_folders: list[str]) -> str:
    """Return the path of a MinIO volume in which the node keeps no data; "" if there is none.

    Such a volume suggests that a container was switched from MinIO's image to rs3gw, and that the
    node's data lies outside the mounted volume. The candidates are the volume of Bitnami's image
    and those in MINIO_VOLUMES.
    """
    image_volumes = [Path(os.environ.get("MINIO_DATA_DIR") or BITNAMI_VOLUME)]
    named_volumes = map(Path, minio_drives.expand(os.environ.get("MINIO_VOLUMES", "").split()))
    # The image's volume counts if it exists, and a named one if MinIO or a node has used it.
    volumes = [
        *filter(os.path.isdir, image_volumes),
        *filter(minio_drives.has_minio_or_own_folder, named_volumes),
    ]
    for volume in map(os.path.realpath, volumes):
        real_folders = (Path(os.path.realpath(folder)) for folder in own_folders)
        has_own_folder = any(folder.is_relative_to(volume) for folder in real_folders)
        if not has_own_folder:
            return volume
    return ""


def _read_peers() -> Peers:
    """Return whether the node has, or is about to have, other members in its cluster."""
    if settings.RS3GW_JOIN_TOKEN and not settings.RS3GW_CLUSTER_SECRET:
        # The node is to join a cluster by token, and has not received the cluster's secret yet.
        return Peers.AWAITED
    if not cluster_conf.is_enabled():
        # "Undecided" means that the settings have cluster addresses, but turn clustering neither
        # on nor off.
        is_undecided = not env.is_set("RS3GW_CLUSTER_ENABLED") and any(
            map(env.is_set, CLUSTER_ADDRESSES)
        )
        return Peers.UNDECIDED if is_undecided else Peers.NONE
    seeds = set(settings.RS3GW_CLUSTER_SEED_NODES) - {settings.RS3GW_CLUSTER_ADVERTISE_ADDR}
    # The node has peers if its settings name any (seeds), if it remembers any from its last run, or
    # if it has joined a cluster by token.
    has_others = seeds or last_members.addresses() or join_grant.exists(settings.RS3GW_DATA_DIR)
    # `UNKNOWN` means that there are other members, whose state is not known before they answer.
    return Peers.UNKNOWN if has_others else Peers.NONE


def _read_history() -> History:
    """Return what the files in the data directory and the settings say about the node's past.

    `copy_reason` is a sentence that says why the data directory must be a copy of another, or "".
    A restored or copied node is *unconfirmed*: it deletes and sends nothing until an operator
    confirms it. `is_marked` says that the node is in that state already.
    """
    return History(
        has_run=data_location.is_recorded(),
        copy_reason=data_location.why_copy(),
        is_marked=node_confirmation.has_unconfirmed_mark(),
        stays_unconfirmed=settings.RS3GW_STAY_UNCONFIRMED or settings.IS_REHEARSAL,
        was_interrupted=node_confirmation.was_recovery_interrupted(),
    )


def _read_database(evidence: Evidence) -> Database:
    """Open the database and return its state.

    `contents` says whether the database is this node's own, another's, empty or damaged. `tables`
    says whether it needs migrations. `newer_index` is set if the drives have a newer index.
    """
    state = newer_index.database_state()
    # `state` is an enum whose members have the same names as those of `Contents`. The tables count
    # as outdated until it is known that no migration is pending.
    database = replace(evidence.database, contents=Contents[state.name], tables=Tables.OLDER)
    if state is newer_index.Database.DAMAGED:
        # A damaged database cannot be asked for its migrations.
        database = replace(database, tables=Tables.CURRENT)
    elif connection.connection is not None:
        # The database is open, so it exists. Asking a missing SQLite file would create it.
        try:
            if not migrating.has_pending():
                database = replace(database, tables=Tables.CURRENT)
        except migrating.TablesNewer as error:
            return replace(database, tables=Tables.NEWER, problem=error.message)
    if not evidence.drives:
        return database
    # Look for backups of the index, but not on silent drives. `compared_drives` also leaves out the
    # drives of other nodes, if any drive is this node's.
    paths = silent_drives.leave_out(drive.path for drive in evidence.compared_drives)
    return replace(
        database,
        newer_index=newer_index.describe_if_newer(state, paths),
        expects_backups=bool(index_copies.load().copies),
    )


def _add_membership(evidence: Evidence) -> Evidence:
    """Add to the history whether the node was restored, and whether its original still runs.

    The original is the node of which this one may be a clone. Both facts follow from the node's own
    row in the table of the cluster's members. If the row has another address than the settings, a
    request to that former address finds out whether the original still answers there.
    """
    row, history = member_table.own_row(), evidence.history
    if row is None:
        return evidence
    # `actor` is the ID under which a node writes; in the row, 0 means that none is recorded. A
    # restore gives the node a new ID, and builds before commit 1901a5e7 left no other sign of a
    # restore. So a row with another ID shows that such a build has restored the node, and that the
    # node has not run since.
    was_restored = not history.has_run and row.actor not in {0, identity.load().actor}
    # A cloned machine has files that look the same as before, but it has a new address.
    has_moved = str(row.address) not in {"", settings.RS3GW_CLUSTER_ADVERTISE_ADDR}
    # There is no need to ask if the node is already suspected of being a copy. Only a server that
    # is really about to start asks, so not one whose folder a running process has locked.
    is_in_doubt = history.is_marked or history.stays_unconfirmed or bool(history.copy_reason)
    may_ask = evidence.way.serves and not evidence.data_dir.holder and not is_in_doubt
    original_at = ""
    # The request has to be signed, so it needs a key.
    if has_moved and may_ask and cluster_conf.initial_signing_key():
        # Any result but `ORIGINAL` leaves `original_at` empty, so the node counts as no clone.
        is_original = readmission.identify_node_at(str(row.address)) == Occupant.ORIGINAL
        original_at = str(row.address) if is_original else ""
    return replace(
        evidence, history=replace(history, was_restored=was_restored, original_at=original_at)
    )


def _add_stamps(evidence: Evidence) -> Evidence:
    """Add whether each folder is older or newer than the database, according to its stamp file.

    A stamp file has a generation number, which is compared with the number that the database
    expects. This is skipped while a node runs on the folders, because that node keeps rewriting the
    stamps. Silent drives are left out.
    """
    if evidence.data_dir.holder:
        return evidence
    data_dir = replace(evidence.data_dir, age=disk_stamps.age_of_data_directory())
    # For each drive's path: its age, and whether the node that wrote its stamp had no peers.
    stamps = disk_stamps.ages(
        leave_out=silent_drives.among(drive.path for drive in evidence.drives)
    )

    def with_age(drive: Folder) -> Folder:
        age, was_alone = stamps.get(drive.path, (None, False))
        return replace(drive, age=age, was_alone=was_alone)

    return replace(evidence, data_dir=data_dir, drives=tuple(map(with_age, evidence.drives)))
