"""Decides what a starting node does: create itself, upgrade, recover, serve, wait or refuse.

A node has a data directory, a database with the *index* (the metadata of all objects), and often
drives (the "disks" of the messages), which store the objects. Any of these can be lost, unmounted
or replaced by an old copy, and a node that simply started could then destroy data.

So every command that starts a node first collects facts about them, the `Evidence`, and calls the
pure function `decide`. The command then carries out the returned `Verdict`. The usual cases are:

    No node in the data directory, and an empty database        CREATE
    A node with its own database                                GO_ON
    The same, but the tables lack this release's migrations     UPGRADE
    A member of a cluster (a region) with an empty database     REJOIN: fetch the index from peers
    A lone node whose database is lost                          RECOVER from its drives, or REFUSE
    A node that was copied, or restored from a backup           UNCONFIRMED

An *unconfirmed* node deletes and sends nothing until an operator confirms that it replaces the
original. docs/reference/starts.md has the full table.

Most rules of `decide` test one of four facts:

- `evidence.way` is the `rs3gw` command that is starting. It `serves` if it runs the node's web
  process, and it `initialises` if it may create a node:

      StartCommand        Command                                   serves   initialises
      SERVE               serve                                     yes
      CREATE_AND_SERVE    serve --init; serve with a generated key  yes      yes
      SERVE_DRIVES        server, with a list of drives             yes      yes
      INITIALISE          init-node                                          yes
      WORK                worker
      MIGRATE, JOIN       migrate, join
      RESTORE             backup restore
      COMMAND             any other command

- `evidence.peers` says whether the node is in a cluster:

      NONE        A lone node.
      UNKNOWN     A member of a cluster. Only the state of the other members is unknown.
      AWAITED     A node that has a join token, and has yet to join its cluster.
      UNDECIDED   The settings have a cluster's addresses, but do not say whether to use them.

- `evidence.is_new` says that the data directory has no identity.json, the file that names the node.
- `evidence.database.contents` says whose rows the database has:

      OWN         This data directory's, which is the normal case.
      FORMER      This data directory's, but in a database that the node has since replaced.
      FOREIGN     Another data directory's.
      EMPTY       Nobody's.
      DAMAGED     The database is corrupt.
      UNKNOWN     The database could not be used, or was not opened.
"""

import shlex
from dataclasses import dataclass
from enum import StrEnum

from rs3gw.start.core import new_nodes
from rs3gw.start.core.evidence import Contents, Evidence, Folder, Peers, Reach, StartCommand, Tables
from rs3gw.start.core.new_nodes import RECOVERY_GUIDE
from rs3gw.storage.core import generations
from rs3gw.storage.core.generations import Age

# How long a start waits for a drive, a lock or the web process before it gives up.
WAIT_SECONDS_MAX = 600.0
# How long a worker waits for its node to join a cluster. This is longer than other waits, because a
# person may have to approve the join.
JOIN_SECONDS_MAX = 3600.0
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


class Action(StrEnum):
    """What a starting node decides to do, after it has examined its folders and its database.

    The values are the words that `rs3gw check` prints, and that the manual uses.

    `TAKE_OVER` creates a node on the drives of a stopped MinIO. `GO_ON` is an ordinary start.
    `REJOIN` makes a member catch up from the other members. `RECOVER` restores a backup. `UPGRADE`
    only migrates the tables; a start that goes on after that asks for a new verdict.
    """

    CREATE = "create"
    TAKE_OVER = "take over"
    JOIN = "join"
    UPGRADE = "upgrade"
    GO_ON = "go on"
    REJOIN = "rejoin"
    UNCONFIRMED = "start unconfirmed"
    RECOVER = "recover"
    WAIT = "wait"
    REFUSE = "refuse"


@dataclass(frozen=True, slots=True)
class Doubt:
    """The reason why a node is to be marked as unconfirmed.

    Attributes:
        is_copy: True if the node may be a copy of another node. The two would then label their
            replicated changes with the same writer ID. False if the node was restored from a
            backup.
    """

    reason: str
    is_copy: bool = True


@dataclass(frozen=True, slots=True)
class Verdict:
    """The action that a starting node takes, and the reason for it.

    Attributes:
        reason: A message for the operator. A refusal names what was found, and a command to run.
        doubt: Set if the node must be marked as unconfirmed before it does anything else.
        wait_seconds: For `Action.WAIT`, how long the start may wait before it is refused.
    """

    action: Action
    reason: str
    doubt: Doubt | None = None
    wait_seconds: float = WAIT_SECONDS_MAX


def decide(evidence: Evidence) -> Verdict:
    """Return the verdict of the first rule that applies to the evidence.

    Each rule is named after the case that it handles, and returns None in all other cases. A
    rule may assume that no rule before it applied.
    """
    rules = (
        _migration_of_named_database,
        _identity_conflict,
        _folders_in_use,
        _unusable_data_directory,
        _restore_command,
        _worker_before_its_node,
        _join_by_token,
        _missing_cluster_secret,
        _unusable_database,
        _lost_or_outdated_index,
        _new_node,
        _missing_key_or_wrong_database,
    )
    for rule in rules:
        if verdict := rule(evidence):
            return verdict
    return _existing_node(evidence)


def why_unmappable(path: str) -> str:
    """Return the refusal for a data directory whose file system cannot map files into memory."""
    return (
        f"The file system of {path} cannot map files into memory, which the node's index needs. "
        "mergerfs does that with the option cache.files=auto-full. Or keep the index on another "
        "file system, and only the objects on this one:\n"
        f"  RS3GW_DATA_DIR=/another/folder RS3GW_BODY_DIRS={shlex.quote(path)} rs3gw serve"
    )


def _refuse(reason: str) -> Verdict:
    return Verdict(Action.REFUSE, reason)


def _migration_of_named_database(evidence: Evidence) -> Verdict | None:
    """Let `migrate` upgrade the database of RS3GW_DATABASE_URL without checking the folders."""
    database = evidence.database
    # `is_named` says that RS3GW_DATABASE_URL is set. Otherwise the data directory has the database.
    if evidence.way is not StartCommand.MIGRATE or not database.is_named:
        return None
    # `problem` is a message, if the database cannot be used or its tables are too new.
    if database.problem:
        return _refuse(database.problem)
    return Verdict(Action.UPGRADE, "The tables of the named database are brought up to date.")


def _identity_conflict(evidence: Evidence) -> Verdict | None:
    """Refuse a node whose stored identity does not fit its settings, except for a restore."""
    problem = evidence.settings.name_problem
    return _refuse(problem) if problem and evidence.way is not StartCommand.RESTORE else None


def _folders_in_use(evidence: Evidence) -> Verdict | None:
    """Wait or refuse if a running process has locked one of the node's folders.

    A web process or a worker waits for the lock, and other starts are refused. There are two
    exceptions:

    - `StartCommand.COMMAND` ignores all locks.
    - If the data directory itself is locked, this same node is running. Only a second web process
      or a restore must then stay out.
    """
    # A folder's `holder` describes the process that has locked it.
    locked = next((folder for folder in evidence.own_folders if folder.holder), None)
    if locked is None or evidence.way is StartCommand.COMMAND:
        return None
    needs_exclusive_use = evidence.way.serves or evidence.way is StartCommand.RESTORE
    if evidence.data_dir.holder and not needs_exclusive_use:
        return None
    owner = f"the node {locked.name}" if locked.name else "another node"
    reason = (
        f"{locked.path} is in use by {owner} ({locked.holder}). Two nodes on the same folders "
        "would lose writes. Stop that node, or give this one folders of its own."
    )
    is_service = evidence.way.serves or evidence.way is StartCommand.WORK
    return Verdict(Action.WAIT if is_service else Action.REFUSE, reason)


def _unusable_data_directory(evidence: Evidence) -> Verdict | None:
    """Refuse a data directory that cannot be examined, or in which SQLite cannot map files."""
    data_dir = evidence.data_dir
    # A folder `is_unknown` if it is not mounted, cannot be read, or does not answer.
    if data_dir.is_unknown:
        return _refuse(new_nodes.why_unknown(data_dir))
    return None if data_dir.can_map else _refuse(why_unmappable(data_dir.path))


def _restore_command(evidence: Evidence) -> Verdict | None:
    """Let a restore begin. The restore itself compares the folders with its backup."""
    if evidence.way is StartCommand.RESTORE:
        return Verdict(Action.RECOVER, "No node runs on these folders, so a restore may begin.")
    return None


def _worker_before_its_node(evidence: Evidence) -> Verdict | None:
    """Make a worker wait until the web process has prepared the node.

    Only the web process creates, joins, upgrades and recovers a node.
    """
    if evidence.way is not StartCommand.WORK:
        return None
    if evidence.peers is Peers.AWAITED:
        return Verdict(Action.WAIT, NOT_JOINED, wait_seconds=JOIN_SECONDS_MAX)
    database = evidence.database
    # `tables` says whether the schema is older or newer than this release's.
    is_prepared = (
        not evidence.is_new
        and database.contents not in {Contents.EMPTY, Contents.FORMER, Contents.UNKNOWN}
        and database.tables is not Tables.OLDER
    )
    # Waiting would not help against newer tables, which a later rule refuses.
    if is_prepared or database.tables is Tables.NEWER:
        return None
    reason = (
        "This worker is waiting for the web process to prepare the node in "
        f"{evidence.data_dir.path}. If no web process runs, start one:\n  rs3gw serve --init"
    )
    return Verdict(Action.WAIT, database.problem or reason)


def _join_by_token(evidence: Evidence) -> Verdict | None:
    """Let a node that has a join token join its cluster, unless its folders are unfit.

    The join comes before anything is stored, because the node needs the region's secret to encrypt
    what it stores.
    """
    awaits_join = evidence.peers is Peers.AWAITED
    # `rs3gw init-node` does not join. Only the web process and `rs3gw join` do.
    if awaits_join and evidence.way is StartCommand.INITIALISE:
        return _refuse(NOT_JOINED)
    joins_now = evidence.way is StartCommand.JOIN or (awaits_join and evidence.way.serves)
    if not joins_now:
        return None
    if evidence.is_new and (reason := _why_unfit_for_new_node(evidence, is_member=True)):
        return _refuse(reason)
    return Verdict(Action.JOIN, "The node asks a member of its region to let it in.")


def _missing_cluster_secret(evidence: Evidence) -> Verdict | None:
    """Refuse to serve if clustering is turned on without a cluster secret.

    A real start fails earlier, while it reads the settings. This rule lets `rs3gw check` report the
    same refusal.
    """
    is_missing = evidence.settings.lacks_cluster_secret and evidence.way.serves
    return _refuse(CLUSTER_INCOMPLETE) if is_missing else None


def _unusable_database(evidence: Evidence) -> Verdict | None:
    """Refuse a database that cannot be opened, or whose tables are of a newer release."""
    database = evidence.database
    is_unusable = database.contents is Contents.UNKNOWN or database.tables is Tables.NEWER
    if not is_unusable:
        return None
    if evidence.way is StartCommand.COMMAND:
        return Verdict(Action.GO_ON, "The command itself reports the database's problem.")
    return _refuse(database.problem)


def _lost_or_outdated_index(evidence: Evidence) -> Verdict | None:
    """Recover or refuse if the database is lost, or is older than its backup on the drives.

    A lone node can keep a backup of its index on its drives. If the node ran with a lost or old
    database, it would overwrite that backup. The first matching case decides:

    1. The node can never be confirmed, and so never overwrites the backup: the rule does not apply.
    2. `_may_recover_automatically` allows a recovery: RECOVER.
    3. The database is lost or old, and so endangers the backup: REFUSE.
    """
    database, history = evidence.database, evidence.history
    # A node `stays_unconfirmed` if it only rehearses a restore, or has RS3GW_STAY_UNCONFIRMED.
    if history.stays_unconfirmed:
        return None
    # A node is unconfirmed if it `is_marked` as such, or if `copy_reason` proves that it is a copy.
    # It overwrites no backup, so it may run with an old database of its own. The operator is warned
    # of the newer backup before confirming the node.
    is_unconfirmed_with_own_database = database.contents is Contents.OWN and bool(
        history.is_marked or history.copy_reason
    )
    # `expects_backups` is the data directory's record that the drives have a backup. That record
    # counts even if no backup is found now, because those drives may not be mounted.
    lost_database_had_backup = database.contents is not Contents.OWN and database.expects_backups
    # `newer_index` is not empty if a backup was found that is newer than the database.
    endangers_backup = not is_unconfirmed_with_own_database and bool(
        database.newer_index or lost_database_had_backup
    )
    if _may_recover_automatically(evidence, endangers_backup=endangers_backup):
        return Verdict(Action.RECOVER, "The index is lost or old, and the drives have a backup.")
    if not endangers_backup:
        return None
    return _refuse_lost_index(evidence)


def _refuse_lost_index(evidence: Evidence) -> Verdict:
    """Return the refusal for a database that lacks what the backup on the drives has."""
    database = evidence.database
    # Each member of `Contents` is a string that completes "The database ...": `EMPTY` is "is
    # empty", and `FOREIGN` is "belongs to another data directory". This message rewords two cases.
    wording_overrides = {Contents.OWN: "is older than the disks", Contents.FORMER: Contents.FOREIGN}
    database_state = wording_overrides.get(database.contents, database.contents)
    found = "It has kept a backup of its index on its disks: mount them."
    # `newer_index` is a text such as "from 2026-01-02 03:04:05 UTC", or "" if there is none.
    if database.newer_index:
        found = f"Its disks have its index {database.newer_index}."
    return _refuse(
        "This node does not start, because its database "
        f"{database_state}. {found} Nothing on the disks was "
        "changed. If the right database is only not mounted or not named, correct that. Otherwise, "
        f"bring the node back with:\n  {evidence.settings.recovery_command}\nSee {RECOVERY_GUIDE}."
    )


def _may_recover_automatically(evidence: Evidence, *, endangers_backup: bool) -> bool:
    """Return whether the start may recover the index from the drives without an operator's order.

    Only `rs3gw server` (`StartCommand.SERVE_DRIVES`) with SQLite does that, and only if a drive has
    a backup. It then recovers in each of these cases:

    - The data directory has no node.
    - A previous recovery was interrupted.
    - The database endangers the backup, and is neither `FOREIGN` nor `FORMER`.

    Args:
        endangers_backup: Whether the database is lost or old, so that running with it would
            overwrite a better backup.
    """
    has_backup = any(drive.has_backup for drive in evidence.drives)
    can_recover = (
        evidence.way is StartCommand.SERVE_DRIVES and evidence.database.is_sqlite and has_backup
    )
    if not can_recover:
        return False
    if evidence.is_new or evidence.history.was_interrupted:
        return True
    return endangers_backup and evidence.database.contents not in {
        Contents.FOREIGN,
        Contents.FORMER,
    }


def _new_node(evidence: Evidence) -> Verdict | None:
    """Decide whether to create a node, if the data directory has none yet.

    A node is created only if all of these hold, which are checked in this order:

    1. The database is empty.
    2. The folders and the settings are fit for a new node.
    3. The command may create a node.
    4. Every drive could be examined, since a drive may hold all that is left of a lost node. This
       is not required of a new member of a cluster, or of a node that takes over from MinIO.
    """
    data_dir, database = evidence.data_dir, evidence.database
    # A node with its own database is not new, even if `is_new` says so. That combination is left
    # by a restore that was killed just before its end.
    if not evidence.is_new or database.contents is Contents.OWN:
        return None
    will_have_peers = evidence.peers in {Peers.UNKNOWN, Peers.AWAITED}
    if database.contents is not Contents.EMPTY:
        return _refuse(
            f"The database is not empty, but {data_dir.path} has no identity.json, which says "
            "whose the database is. If the node's data directory is only not mounted or not named, "
            "correct that. If it is lost, see docs/guide/disasters.md. A new node needs an empty "
            "folder and database:\n  RS3GW_DATA_DIR=/another/folder rs3gw serve"
        )
    if reason := _why_unfit_for_new_node(evidence, is_member=will_have_peers):
        return _refuse(reason)
    # `migrate` gets here only if the database is in the data directory. It then creates the node's
    # secret key and tables, and nothing else.
    may_create = evidence.way.initialises or evidence.way is StartCommand.MIGRATE
    if not may_create:
        return _refuse(f"{data_dir.path} has no node. This creates one:\n  rs3gw init-node")
    unexamined_drive = next((drive for drive in evidence.drives if drive.is_unknown), None)
    # `takes_over` says that the node is to take over the drives of a stopped MinIO.
    if unexamined_drive and not will_have_peers and not evidence.settings.takes_over:
        # A `SILENT` drive hangs and may yet answer, so a web process waits for it.
        is_worth_waiting = unexamined_drive.reach is Reach.SILENT and evidence.way.serves
        return Verdict(
            Action.WAIT if is_worth_waiting else Action.REFUSE,
            new_nodes.why_unknown(unexamined_drive),
        )
    if evidence.settings.takes_over:
        return Verdict(Action.TAKE_OVER, "A new node is created beside MinIO's files.")
    # Even a new node can begin unconfirmed, for example with RS3GW_STAY_UNCONFIRMED.
    return Verdict(Action.CREATE, "A new node is created.", _doubt(evidence))


def _why_unfit_for_new_node(evidence: Evidence, *, is_member: bool) -> str:
    """Return the message that refuses a new node with these folders and settings, or "".

    Args:
        is_member: Whether the new node is going to join other nodes.
    """
    settings, data_dir = evidence.settings, evidence.data_dir
    # `has_key` says that the node's secret key is set, or is stored in the data directory. A new
    # node generates a missing key, but only if RS3GW_DATABASE_URL is not set (`is_named`).
    if not settings.has_key and evidence.database.is_named:
        return NO_KEY
    # `unsafe_folder` is a refusal for a folder that MinIO would show as a bucket, and could erase.
    reason = settings.unsafe_folder or new_nodes.why_not_here(
        data_dir,
        evidence.drives,
        is_member=is_member,
        takes_over=settings.takes_over,
        cluster_id=settings.cluster_id,
    )
    if reason:
        return reason
    # `unread_file` is the path of a settings file that exists, but that this start has not read.
    if settings.unread_file:
        return (
            f"{settings.unread_file} was not read, and may name the data of a node. No new node is "
            f"created in {data_dir.path} without it. For a new node, set RS3GW_DATA_DIR. For the "
            "node of that file, name it:\n"
            f"  RS3GW_ENV_FILE={shlex.quote(settings.unread_file)} rs3gw serve --init --worker"
        )
    # `other_volume` is a folder that MinIO's variables or container image use for data, but that
    # this node would not use.
    if settings.other_volume and evidence.way.serves:
        return (
            f"MinIO's volume is at {settings.other_volume}, but a new node would keep its data in "
            f"{data_dir.path}, which a container may lose. Name the volume, in a compose file as "
            f"its `command:`\n  rs3gw server {shlex.quote(settings.other_volume)}\n"
            "To leave that volume alone, unset MINIO_VOLUMES and MINIO_DATA_DIR, or unmount it."
        )
    if evidence.peers is Peers.UNDECIDED and evidence.way.initialises:
        # Otherwise a member that joined by token and lost its disk would become an empty lone node.
        return (
            "RS3GW_CLUSTER_ENABLED must be set, because the settings have addresses of a cluster "
            "and the data directory is empty. Set true for a node of a region, or false for a new "
            "standalone node. A node that joined by a token and lost its disk needs a new token:\n"
            "  rs3gw join --token TOKEN"
        )
    return new_nodes.why_no_room(data_dir)


def _missing_key_or_wrong_database(evidence: Evidence) -> Verdict | None:
    """Refuse an existing node whose secret key is missing, or whose database is wrong or lost."""
    path, contents = evidence.data_dir.path, evidence.database.contents
    # Only a member of a cluster can replace an empty or a former database, from its peers.
    is_lone_node = evidence.peers is not Peers.UNKNOWN
    if not evidence.settings.has_key and evidence.way is not StartCommand.MIGRATE:
        return _refuse(NO_KEY)
    if contents is Contents.FOREIGN or (contents is Contents.FORMER and is_lone_node):
        found = f"This database and the data directory {path} do not belong together."
    elif contents is Contents.DAMAGED:
        found = f"The database of the node in {path} is damaged."
    elif contents is Contents.EMPTY and is_lone_node and _is_empty_database_a_loss(evidence):
        found = f"The node in {path} has run before, but its database is empty."
    else:
        return None
    return _refuse(
        f"{found} If the right database is only not mounted or not named, correct that. If it is "
        "lost, restore a backup or replace the node: see docs/guide/disasters.md. To give up its "
        "objects and begin with a new node, move its folders away:\n"
        f"  mv {shlex.quote(path)} {shlex.quote(f'{path}.old')}"
    )


def _is_empty_database_a_loss(evidence: Evidence) -> bool:
    """Return whether an empty database would mean that the node has lost its index.

    This is false if no start of the node has ever been completed. It is also false for a node that
    can never be confirmed: such a node deletes and sends nothing, so an empty index does no harm.
    """
    return evidence.history.has_run and not evidence.history.stays_unconfirmed


def _existing_node(evidence: Evidence) -> Verdict:
    """Return the verdict for an existing node to which no rule of `decide` applied."""
    database, doubt = evidence.database, _doubt(evidence)
    if database.tables is Tables.OLDER and database.contents is not Contents.EMPTY:
        # A copy may still name its original's database, whose tables an upgrade would change.
        # Only `SERVE` is refused for that reason. `CREATE_AND_SERVE` and `SERVE_DRIVES` do upgrade.
        if doubt and database.is_named and evidence.way is StartCommand.SERVE:
            return _refuse(
                f"This node may be a copy that shares the database of its original. {doubt.reason} "
                "If the database is its own, upgrade the tables with:\n  rs3gw migrate"
            )
        # This verdict carries no doubt. The verdict that follows the migration marks the node.
        return Verdict(Action.UPGRADE, "The tables are migrated to this release.")
    # If the node's first start was interrupted, for example, it has no index to fetch or recover.
    if database.contents is Contents.EMPTY and not _is_empty_database_a_loss(evidence):
        return Verdict(Action.CREATE, "The node has a name already, and gets its tables.", doubt)
    # Only a member with an empty or a former database meets this condition. The rule
    # `_missing_key_or_wrong_database` has refused the other nodes.
    if database.contents is not Contents.OWN:
        reason = f"The database {database.contents}, so the node catches up from the other members."
        return Verdict(Action.REJOIN, reason, doubt)
    if doubt or evidence.history.is_marked or evidence.history.stays_unconfirmed:
        reason = doubt.reason if doubt else "The node is unconfirmed, and stays so."
        return Verdict(Action.UNCONFIRMED, reason, doubt)
    return Verdict(Action.GO_ON, "The node goes on where it has stopped.")


def _doubt(evidence: Evidence) -> Doubt | None:
    """Return why this start must mark the node as unconfirmed; None if no new mark is needed.

    A node is marked if it may be a copy of another node, or may have lost writes.
    """
    history = evidence.history
    if history.copy_reason:
        return Doubt(history.copy_reason)
    # Without proof of a copy, a node that is marked already needs no second mark.
    if history.is_marked:
        return None
    if history.stays_unconfirmed:
        return Doubt("It was started with RS3GW_STAY_UNCONFIRMED.")
    if history.was_restored:
        return Doubt("It was restored from a backup.", is_copy=False)
    if newer_drive_paths := _drives_ahead_of_lone_node(evidence.drives):
        return Doubt(generations.describe_newer_disks(newer_drive_paths))
    # `original_at` is this node's former address, if a node of the same name still answers there.
    if history.original_at:
        return Doubt(f"A node with the same name and data runs at {history.original_at}.")
    return None


def _drives_ahead_of_lone_node(drives: tuple[Folder, ...]) -> list[str]:
    """Return the paths of the drives that have changes which the database does not know.

    A drive carries a generation number, which the database records too. A `NEWER` number reveals an
    old database even if the drives have no backup of the index.

    The list is empty if any such drive was last written by a member of a cluster (not `was_alone`),
    because the other members then have the changes that the database lacks.
    """
    newer = [drive for drive in drives if drive.age is Age.NEWER]
    return [drive.path for drive in newer] if all(drive.was_alone for drive in newer) else []
