"""The sentences that tell an operator what a start has found. A refusal also names a way out."""

import shlex
from collections.abc import Callable, Mapping
from functools import partial

from rs3gw.start.core import classification, new_nodes
from rs3gw.start.core.classification import State
from rs3gw.start.core.doubts import doubt_about
from rs3gw.start.core.evidence import Contents, Evidence, StartCommand
from rs3gw.start.core.new_nodes import RECOVERY_GUIDE

NOT_JOINED = (
    "This node has a join token but has not joined yet. Its web process joins, and its log says "
    "what it waits for:\n  rs3gw serve --init"
)
NO_KEY = (
    "RS3GW_SECRET_KEY is not set, and the data directory has no generated key. Set the key that "
    "this node has used. For a new node, make one:\n"
    "  export RS3GW_SECRET_KEY=$(openssl rand -hex 32)"
)
CLUSTER_INCOMPLETE = (
    "RS3GW_CLUSTER_ENABLED is true, but RS3GW_CLUSTER_SECRET is not set. Give the region's secret. "
    'For a new region, this makes one:\n  echo "RS3GW_CLUSTER_SECRET=$(openssl rand -hex 32)"'
)


def reason_for(state: State | None, evidence: Evidence) -> str:
    """Return the message for a state that holds."""
    assert state is not None
    reason = _REASONS[state]
    return reason if isinstance(reason, str) else reason(evidence)


def why_unmappable(path: str) -> str:
    """Return the refusal for a data directory whose file system cannot map files into memory."""
    return (
        f"The file system of {path} cannot map files into memory, which the node's index needs. "
        "mergerfs does that with the option cache.files=auto-full. Or keep the index on another "
        "file system, and only the objects on this one:\n"
        f"  RS3GW_DATA_DIR=/another/folder RS3GW_BODY_DIRS={shlex.quote(path)} rs3gw serve"
    )


def _in_use(evidence: Evidence) -> str:
    locked = next(folder for folder in evidence.own_folders if folder.holder)
    owner = f"the node {locked.name}" if locked.name else "another node"
    return (
        f"{locked.path} is in use by {owner} ({locked.holder}). Two nodes on the same folders "
        "would lose writes. Stop that node, or give this one folders of its own."
    )


def _awaited_in_unfit_place(evidence: Evidence) -> str:
    obstacles = classification.obstacles_to_new_node(evidence, is_member=True)
    return reason_for(next(obstacles), evidence)


def _folders_usable(evidence: Evidence) -> str:
    if evidence.way is StartCommand.RESTORE:
        return "No node runs on these folders, so a restore may begin."
    return _JOINING


def _unprepared(evidence: Evidence) -> str:
    return evidence.database.problem or (
        "This worker is waiting for the web process to prepare the node in "
        f"{evidence.data_dir.path}. If no web process runs, start one:\n  rs3gw serve --init"
    )


def _database_unusable(evidence: Evidence) -> str:
    if evidence.way is StartCommand.COMMAND:
        return "The command itself reports the database's problem."
    return evidence.database.problem


def _index_lost(evidence: Evidence) -> str:
    database = evidence.database
    reworded = {Contents.OWN: "is older than the disks", Contents.FORMER: Contents.FOREIGN}
    found = "It has kept a backup of its index on its disks: mount them."
    if database.newer_index:
        found = f"Its disks have its index {database.newer_index}."
    return (
        "This node does not start, because its database "
        f"{reworded.get(database.contents, database.contents)}. {found} Nothing on the disks was "
        "changed. If the right database is only not mounted or not named, correct that. Otherwise, "
        f"bring the node back with:\n  {evidence.settings.recovery_command}\nSee {RECOVERY_GUIDE}."
    )


def _database_without_node(evidence: Evidence) -> str:
    return (
        f"The database is not empty, but {evidence.data_dir.path} has no identity.json, which says "
        "whose the database is. If the node's data directory is only not mounted or not named, "
        "correct that. If it is lost, see docs/guide/disasters.md. A new node needs an empty "
        "folder and database:\n  RS3GW_DATA_DIR=/another/folder rs3gw serve"
    )


def _settings_unread(evidence: Evidence) -> str:
    file = evidence.settings.unread_file
    return (
        f"{file} was not read, and may name the data of a node. No new node is created in "
        f"{evidence.data_dir.path} without it. For a new node, set RS3GW_DATA_DIR. For the node of "
        f"that file, name it:\n  RS3GW_ENV_FILE={shlex.quote(file)} rs3gw serve --init --worker"
    )


def _volume_overlooked(evidence: Evidence) -> str:
    volume = evidence.settings.other_volume
    return (
        f"MinIO's volume is at {volume}, but a new node would keep its data in "
        f"{evidence.data_dir.path}, which a container may lose. Name the volume, in a compose file "
        f"as its `command:`\n  rs3gw server {shlex.quote(volume)}\n"
        "To leave that volume alone, unset MINIO_VOLUMES and MINIO_DATA_DIR, or unmount it."
    )


def _drive_unknown(evidence: Evidence) -> str:
    drive = classification.first_unknown_drive(evidence)
    assert drive is not None
    return new_nodes.why_unknown(drive)


def _wrong_database(found: str) -> Callable[[Evidence], str]:
    """Return the refusal that begins with `found`, in which `{}` stands for the data directory."""

    def describe(evidence: Evidence) -> str:
        path = evidence.data_dir.path
        return (
            f"{found.format(path)} If the right database is only not mounted or not named, correct "
            "that. If it is lost, restore a backup or replace the node: see "
            "docs/guide/disasters.md. To give up its objects and begin with a new node, move its "
            f"folders away:\n  mv {shlex.quote(path)} {shlex.quote(f'{path}.old')}"
        )

    return describe


def _doubtful(evidence: Evidence) -> str:
    doubt = doubt_about(evidence.history, evidence.drives)
    return doubt.reason if doubt else "The node is unconfirmed, and stays so."


_JOINING = "The node asks a member of its region to let it in."
_REASONS: Mapping[State, str | Callable[[Evidence], str]] = {
    State.NAMED_DATABASE_UNUSABLE: lambda found: found.database.problem,
    State.NAMED_DATABASE: "The tables of the named database are brought up to date.",
    State.IDENTITY_CONFLICT: lambda found: found.settings.name_problem,
    State.NODE_RUNS: _in_use,
    State.DRIVE_IN_USE: _in_use,
    State.DATA_DIRECTORY_UNKNOWN: lambda found: new_nodes.why_unknown(found.data_dir),
    State.DATA_DIRECTORY_UNMAPPABLE: lambda found: why_unmappable(found.data_dir.path),
    State.AWAITED_IN_UNFIT_PLACE: _awaited_in_unfit_place,
    State.AWAITED_BY_REGION: lambda found: _JOINING if found.way.serves else NOT_JOINED,
    State.UNFIT_TO_JOIN: lambda found: reason_for(classification.obstacle_to_join(found), found),
    State.FOLDERS_USABLE: _folders_usable,
    State.UNPREPARED: _unprepared,
    State.CLUSTER_SECRET_MISSING: CLUSTER_INCOMPLETE,
    State.DATABASE_UNUSABLE: _database_unusable,
    State.INDEX_RECOVERABLE: "The index is lost or old, and the drives have a backup.",
    State.INDEX_LOST: _index_lost,
    State.DATABASE_WITHOUT_NODE: _database_without_node,
    State.KEY_NEEDED: NO_KEY,
    State.FOLDER_UNSAFE: lambda found: found.settings.unsafe_folder,
    State.FOLDERS_UNFIT_FOR_LONE_NODE: partial(classification.why_not_in_folders, is_member=False),
    State.FOLDERS_UNFIT_FOR_MEMBER: partial(classification.why_not_in_folders, is_member=True),
    State.SETTINGS_UNREAD: _settings_unread,
    State.VOLUME_OVERLOOKED: _volume_overlooked,
    State.CLUSTER_UNDECIDED: (
        "RS3GW_CLUSTER_ENABLED must be set, because the settings have addresses of a cluster and "
        "the data directory is empty. Set true for a node of a region, or false for a new "
        "standalone node. A node that joined by a token and lost its disk needs a new token:\n"
        "  rs3gw join --token TOKEN"
    ),
    State.NO_ROOM: lambda found: new_nodes.why_no_room(found.data_dir),
    State.NO_NODE: lambda found: (
        f"{found.data_dir.path} has no node. This creates one:\n  rs3gw init-node"
    ),
    State.DRIVE_SILENT: _drive_unknown,
    State.DRIVE_UNKNOWN: _drive_unknown,
    State.STOPPED_MINIO: "A new node is created beside MinIO's files.",
    State.EMPTY: "A new node is created.",
    State.KEY_MISSING: NO_KEY,
    State.DATABASE_OF_ANOTHER: _wrong_database(
        "This database and the data directory {} do not belong together."
    ),
    State.DATABASE_DAMAGED: _wrong_database("The database of the node in {} is damaged."),
    State.DATABASE_EMPTIED: _wrong_database(
        "The node in {} has run before, but its database is empty."
    ),
    State.OLD_TABLES_MAY_BE_SHARED: lambda found: (
        f"This node may be a copy that shares the database of its original. {_doubtful(found)} "
        "If the database is its own, upgrade the tables with:\n  rs3gw migrate"
    ),
    State.OLD_TABLES: "The tables are migrated to this release.",
    State.FIRST_START_UNFINISHED: "The node has a name already, and gets its tables.",
    State.BEHIND_MEMBERS: lambda found: (
        f"The database {found.database.contents}, so the node catches up from the other nodes."
    ),
    State.DOUBTFUL: _doubtful,
    State.BEHIND_PARTNER: lambda found: (
        f"{found.partners.ahead[0]} has seen later data of this node, so the node catches up "
        "before it serves."
    ),
    State.WHOLE: "The node goes on where it has stopped.",
}
