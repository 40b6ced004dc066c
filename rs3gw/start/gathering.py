"""Examines a node's folders, settings and database when the node starts, and changes nothing.

A node must not start on the wrong data, for example on an empty database while its drives (the
folders for its objects) have data, or as a clone of a node that still runs. This module only
collects the facts, in an `Evidence`. From those, `core.verdict` decides whether to create, upgrade,
recover or serve the node, or to refuse the start. `core.evidence` describes every field.

The facts are read in two stages, and `gather` runs both:

1. `read_files` examines the data directory and the drives. It then looks for mistakes in the
   settings, for peers (other members of the node's cluster), and for signs of a restore or a copy.
2. `add_database` opens the database, and finds out whose it is and whether it needs migrations. It
   then looks for further signs of a restore or a clone, and compares the database with the drives.

A server runs the second stage in a child process, so that its main process, which forks later, has
not opened the database.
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
from replication.regions.rollbacks import at_start
from rs3gw.backup import newer_index
from rs3gw.backup_status import index_copies
from rs3gw.common import data_location, identity, node_confirmation, path_checks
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
from rs3gw.start.core.classification import is_doubtful
from rs3gw.start.core.evidence import (
    Contents,
    Database,
    Evidence,
    Folder,
    History,
    Peers,
    Settings,
    StartCommand,
    Tables,
)
from rs3gw.storage.core.disk_states import DiskUse, Marker
from rs3gw.storage.core.generations import Stamp
from rs3gw.storage.disks import disk_list, disk_probes, disk_stamps
from rs3gw.storage.errors import DiskError

# The settings that only make sense for a node in a cluster.
CLUSTER_ADDRESSES = ("RS3GW_CLUSTER_SEED_NODES", "RS3GW_CLUSTER_ADVERTISE_ADDR")
# Where Bitnami's container image of MinIO keeps its data. Its compose files name no folder, so this
# path cannot be learned from the settings.
BITNAMI_VOLUME = Path("/bitnami/minio/data")


def gather(way: StartCommand) -> Evidence:
    """Return all the evidence for a start by the command `way`, such as `serve`."""
    return add_database(read_files(way))


def read_files(way: StartCommand) -> Evidence:
    """Return the evidence from folders and settings, without using the database or a thread.

    The database's `contents` are `UNKNOWN` until `add_database` has opened it. If the data
    directory cannot be examined, the peers, history and settings keep their defaults.
    """
    # Read the node's name and IDs from the file again, and not from an earlier call's cache.
    identity.load.cache_clear()
    expects_disk_at = _disk_expected_by_path()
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
        # The data directory is not mounted, cannot be read or does not answer.
        return evidence
    setting_facts = _read_settings(evidence)
    # `name_problem` is a message that says why the node's stored identity cannot be used, or "".
    history = History() if setting_facts.name_problem else _read_history()
    evidence = replace(evidence, peers=_read_peers(), history=history, settings=setting_facts)
    return _with_foreign_drives(evidence)


def add_database(evidence: Evidence) -> Evidence:
    """Return the evidence with the state of the database, and how it compares with the drives.

    A database that cannot be used raises no error here: its `contents` stay `UNKNOWN`, and the
    reason goes into `database.problem`. The evidence is returned unchanged for a restore or a join,
    or if the data directory or the node's identity cannot be used.
    """
    is_restore_or_join = evidence.way in {StartCommand.RESTORE, StartCommand.JOIN}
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
                evidence = _add_folder_ages(_add_restore_and_clone_signs(evidence))
        if is_current and evidence.database.contents in {Contents.OWN, Contents.FORMER}:
            with suppress(DatabaseError):
                evidence = _add_answers_of_partners(evidence)
    except database_checks.UnusableDatabase as error:
        return replace(evidence, database=replace(evidence.database, problem=error.message))
    except DatabaseError as error:
        problem = database_checks.describe_failure(error)
        return replace(evidence, database=replace(evidence.database, problem=problem))
    return evidence


def _add_answers_of_partners(evidence: Evidence) -> Evidence:
    if not evidence.way.serves or evidence.is_new or is_doubtful(evidence):
        return evidence
    return replace(evidence, partners=at_start.ask())


def drive_seconds_max() -> float:
    """Return how many seconds a start waits for a drive to answer; a slower drive is *silent*."""
    return float(max(settings.RS3GW_DISK_TIMEOUT_SECONDS, 2.0))


def _disk_expected_by_path() -> dict[str, bool]:
    """Map the path of each of the node's drives to whether a set-up disk is expected there.

    A *disk* is a drive that the node has entered in its `disk_list`. The cases are:

    - A drive that only the setting RS3GW_BODY_DIRS names: False.
    - A `NEW` disk, which has not been set up yet: False.
    - An `UNUSED` disk: True if the setting still names it, and otherwise left out.
    - Any other disk: True.
    """
    if settings.IS_REHEARSAL:
        # A rehearsal tries out the restore of a backup, which may name the drives of the real node.
        # It must leave those drives alone.
        return {}
    paths = dict.fromkeys(settings.RS3GW_BODY_DIRS, False)
    # If the list of disks cannot be read, the node reports that later, when it checks its disks.
    with suppress(OSError, DiskError):
        for disk in disk_list.all_disks():
            if disk.path and (disk.path in paths or disk.use is not DiskUse.UNUSED):
                paths[str(Path(disk.path))] = disk.use is not DiskUse.NEW
    return paths


def _with_foreign_drives(evidence: Evidence) -> Evidence:
    """Return the evidence with the drives marked whose markers prove another region."""
    has_secrets = evidence.settings.cluster_id or (
        evidence.settings.has_key and not evidence.is_new
    )
    # A restore may bring other secrets along.
    if not has_secrets or evidence.way is StartCommand.RESTORE:
        return evidence
    own_proofs = disk_probes.own_proofs()

    def judged(drive: Folder) -> Folder:
        marker = Marker("", drive.disk_id, drive.cluster_id, key_id=drive.key_id)
        is_listed = drive.disk_id in evidence.data_dir.listed_disks
        return replace(drive, is_foreign=marker.is_foreign_to(own_proofs) and not is_listed)

    return replace(evidence, drives=tuple(map(judged, evidence.drives)))


def _read_settings(evidence: Evidence) -> Settings:
    """Return what the settings say, and which likely mistakes they contain.

    Three of the facts concern MinIO, because a node can replace a MinIO server and take over its
    drives. Each text in the result is "" if there is nothing to report.
    """
    name_problem = ""
    try:
        # Load the node's stored name and IDs only to see whether that fails. A new node has none.
        if not evidence.is_new:
            identity.load()
    except identity.IdentityError as error:
        name_problem = error.message
    all_folders = (evidence.data_dir, *evidence.drives)
    own_paths = [folder.path for folder in all_folders if not folder.is_unknown]
    has_cluster_secret = cluster_conf.is_enabled() and settings.RS3GW_CLUSTER_SECRET
    # A node that has joined by token needs no cluster secret in its settings: it keeps the secret
    # in an encrypted file, the join grant.
    has_grant = join_grant.exists(settings.RS3GW_DATA_DIR)
    return Settings(
        # Whether the node's secret key is set, or stored in the data directory.
        has_key=not settings.RS3GW_LACKS_KEY,
        cluster_id=cluster_conf.cluster_id() if has_cluster_secret else "",
        lacks_cluster_secret=cluster_conf.is_enabled() and not (has_cluster_secret or has_grant),
        name_problem=name_problem,
        # Whether the node is to take over MinIO's drives.
        takes_over=bool(settings.RS3GW_MINIO_DRIVES),
        # A message if a folder of the node lies where MinIO would take it for a bucket, and could
        # erase it.
        unsafe_folder=next(iter(minio_drives.why_any_is_unsafe(own_paths)), ""),
        unread_file=_unread_settings_file(),
        other_volume="" if settings.RS3GW_MINIO_DRIVES else _other_volume_of_minio(own_paths),
        # The shell command that a refusal suggests for recovering the node from its drives.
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
    return next((str(file) for file in files if path_checks.may_exist(file)), "")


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
        *filter(path_checks.may_exist, image_volumes),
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
    """Return whose the database is, whether it needs migrations, and whether it is out of date.

    A node without peers can back up its *index*, the metadata of all objects in the database, to
    its drives. The database is out of date if the drives have a newer index.
    """
    # This opens the database, unless it is an SQLite file that does not exist.
    state = newer_index.database_state()
    # `state` says whether the database is this node's own, another's, empty or damaged, with the
    # same names as `Contents`. The tables count as `OLDER` (in need of migrations) unless one of
    # the checks below finds otherwise.
    database = replace(evidence.database, contents=Contents[state.name], tables=Tables.OLDER)
    if state is newer_index.Database.DAMAGED:
        # A damaged database cannot be asked for its migrations, so none count as pending.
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
        # Whether the data directory records that the drives have a backup, even if none is found.
        expects_backups=bool(index_copies.load().copies),
    )


def _add_restore_and_clone_signs(evidence: Evidence) -> Evidence:
    """Return the evidence with two signs that the node was restored or cloned.

    The cluster's table of members has a row for this node, with its writer ID (`actor`) and its
    address. Each sign is a difference between that row and the present:

    - `was_restored`: The node has another writer ID, and has never completed a start in this data
      directory. A restore gives a node a new ID, so this reveals a restore that left no mark.
    - `original_at`: The node has another address, and a node of the same name still answers at the
      former address. This node is then a clone of that original.
    """
    row, history = member_table.own_row(), evidence.history
    if row is None:
        return evidence
    # In the row, an `actor` of 0 means that no writer ID is recorded.
    was_restored = not history.has_run and row.actor not in {0, identity.load().actor}
    has_moved = str(row.address) not in {"", settings.RS3GW_CLUSTER_ADVERTISE_ADDR}
    # The former address is asked only if the node is not suspected of being a copy already, and a
    # server is really about to start. `holder` is set if a running process has locked the folder.
    is_suspected_copy = history.is_marked or history.stays_unconfirmed or bool(history.copy_reason)
    may_ask_former_address = (
        evidence.way.serves and not evidence.data_dir.holder and not is_suspected_copy
    )
    original_at = ""
    # The request has to be signed, so it needs a key.
    if has_moved and may_ask_former_address and cluster_conf.initial_signing_key():
        # Any result but `ORIGINAL` leaves `original_at` empty, so the node counts as no clone.
        is_original = readmission.identify_node_at(str(row.address)) == Occupant.ORIGINAL
        original_at = str(row.address) if is_original else ""
    return replace(
        evidence, history=replace(history, was_restored=was_restored, original_at=original_at)
    )


def _add_folder_ages(evidence: Evidence) -> Evidence:
    """Return the evidence with each folder's `age`: whether it is older or newer than the database.

    The data directory and each drive have a *stamp*, a file with a generation number that the
    database records too. If somebody puts back an old copy of a folder or of the database, the
    numbers differ. Silent drives are left out.
    """
    if evidence.data_dir.holder:
        # A running node has locked the folders, and keeps rewriting the stamps.
        return evidence
    data_dir = replace(evidence.data_dir, age=disk_stamps.age_of_data_directory())
    stamps = disk_stamps.ages(
        leave_out=silent_drives.among(drive.path for drive in evidence.drives)
    )

    def with_age(drive: Folder) -> Folder:
        age, stamp = stamps.get(drive.path, (None, Stamp()))
        return replace(drive, age=age, generation=stamp.generation, was_alone=stamp.is_alone)

    return replace(evidence, data_dir=data_dir, drives=tuple(map(with_age, evidence.drives)))
