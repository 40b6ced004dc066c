"""Says in which states a node's stores are, without knowing which command starts the node.

Several states hold at once. They come in the order of their weight, and `verdict` acts on the first
that matters to its command.
"""

from collections.abc import Iterator
from enum import Enum, auto

from rs3gw.start.core import new_nodes
from rs3gw.start.core.doubts import doubt_about
from rs3gw.start.core.evidence import Contents, Evidence, Folder, Peers, Reach, Tables


class State(Enum):
    """What a start can find. `start_reasons` has the sentences for each."""

    NAMED_DATABASE_UNUSABLE = auto()
    NAMED_DATABASE = auto()
    IDENTITY_CONFLICT = auto()
    NODE_RUNS = auto()
    DRIVE_IN_USE = auto()
    DATA_DIRECTORY_UNKNOWN = auto()
    DATA_DIRECTORY_UNMAPPABLE = auto()

    AWAITED_IN_UNFIT_PLACE = auto()
    AWAITED_BY_REGION = auto()
    UNFIT_TO_JOIN = auto()
    FOLDERS_USABLE = auto()
    UNPREPARED = auto()

    CLUSTER_SECRET_MISSING = auto()
    DATABASE_UNUSABLE = auto()
    INDEX_RECOVERABLE = auto()
    INDEX_LOST = auto()

    # The data directory has no node yet.
    DATABASE_WITHOUT_NODE = auto()
    KEY_NEEDED = auto()
    FOLDER_UNSAFE = auto()
    FOLDERS_UNFIT_FOR_LONE_NODE = auto()
    FOLDERS_UNFIT_FOR_MEMBER = auto()
    SETTINGS_UNREAD = auto()
    VOLUME_OVERLOOKED = auto()
    CLUSTER_UNDECIDED = auto()
    NO_ROOM = auto()
    NO_NODE = auto()
    DRIVE_SILENT = auto()
    DRIVE_UNKNOWN = auto()
    STOPPED_MINIO = auto()
    EMPTY = auto()

    # The data directory has a node.
    KEY_MISSING = auto()
    DATABASE_OF_ANOTHER = auto()
    DATABASE_DAMAGED = auto()
    DATABASE_EMPTIED = auto()
    OLD_TABLES_MAY_BE_SHARED = auto()
    OLD_TABLES = auto()
    FIRST_START_UNFINISHED = auto()
    BEHIND_MEMBERS = auto()
    DOUBTFUL = auto()
    BEHIND_PARTNER = auto()
    WHOLE = auto()


def states_of(evidence: Evidence) -> Iterator[State]:
    """Yield the states that hold. The last one matters to every command."""
    yield from _of_folders(evidence)
    yield from _of_joining(evidence)
    yield from _of_database(evidence)
    # A restore that was killed just before its end leaves its database without an identity.
    if evidence.is_new and evidence.database.contents is not Contents.OWN:
        yield from _of_new_node(evidence)
    else:
        yield from _of_existing_node(evidence)


def obstacles_to_new_node(evidence: Evidence, *, is_member: bool) -> Iterator[State]:
    """Yield what speaks against a new node with these folders and settings."""
    settings = evidence.settings
    # A node generates its key only if its database is in the data directory.
    if not settings.has_key and evidence.database.is_named:
        yield State.KEY_NEEDED
    if settings.unsafe_folder:
        yield State.FOLDER_UNSAFE
    if why_not_in_folders(evidence, is_member=is_member):
        yield State.FOLDERS_UNFIT_FOR_MEMBER if is_member else State.FOLDERS_UNFIT_FOR_LONE_NODE
    if settings.unread_file:
        yield State.SETTINGS_UNREAD
    if settings.other_volume:
        yield State.VOLUME_OVERLOOKED
    if evidence.peers is Peers.UNDECIDED:
        # A member that joined by token and lost its disk must not become an empty lone node.
        yield State.CLUSTER_UNDECIDED
    if new_nodes.why_no_room(evidence.data_dir):
        yield State.NO_ROOM


def obstacle_to_join(evidence: Evidence) -> State | None:
    """Return what keeps `rs3gw join` from a new node. It serves nothing, and sets the mode."""
    harmless = {State.VOLUME_OVERLOOKED, State.CLUSTER_UNDECIDED}
    obstacles = obstacles_to_new_node(evidence, is_member=True)
    return next((state for state in obstacles if state not in harmless), None)


def why_not_in_folders(evidence: Evidence, *, is_member: bool) -> str:
    """Return why no new node may use these folders, or "". `rs3gw setup` has the same rules."""
    return new_nodes.why_not_here(
        evidence.data_dir,
        evidence.drives,
        is_member=is_member,
        takes_over=evidence.settings.takes_over,
        cluster_id=evidence.settings.cluster_id,
    )


def is_doubtful(evidence: Evidence) -> bool:
    """Return whether the node starts unconfirmed."""
    history = evidence.history
    is_unconfirmed = history.is_marked or history.stays_unconfirmed
    return is_unconfirmed or doubt_about(history, evidence.drives) is not None


def first_unknown_drive(evidence: Evidence) -> Folder | None:
    return next((drive for drive in evidence.drives if drive.is_unknown), None)


def _of_folders(evidence: Evidence) -> Iterator[State]:
    database, data_dir = evidence.database, evidence.data_dir
    if database.is_named:
        yield State.NAMED_DATABASE_UNUSABLE if database.problem else State.NAMED_DATABASE
    if evidence.settings.name_problem:
        yield State.IDENTITY_CONFLICT
    if any(folder.holder for folder in evidence.own_folders):
        yield State.NODE_RUNS if data_dir.holder else State.DRIVE_IN_USE
    if data_dir.is_unknown:
        yield State.DATA_DIRECTORY_UNKNOWN
    if not data_dir.can_map:
        yield State.DATA_DIRECTORY_UNMAPPABLE


def _of_joining(evidence: Evidence) -> Iterator[State]:
    """Yield the states of a join. It comes first: the node encrypts with its region's secret."""
    if evidence.peers is Peers.AWAITED:
        if evidence.is_new and any(obstacles_to_new_node(evidence, is_member=True)):
            yield State.AWAITED_IN_UNFIT_PLACE
        yield State.AWAITED_BY_REGION
    if evidence.is_new and obstacle_to_join(evidence):
        yield State.UNFIT_TO_JOIN
    yield State.FOLDERS_USABLE


def _of_database(evidence: Evidence) -> Iterator[State]:
    database = evidence.database
    is_prepared = (
        not evidence.is_new
        and database.contents not in {Contents.EMPTY, Contents.FORMER, Contents.UNKNOWN}
        and database.tables is not Tables.OLDER
    )
    # No preparation helps against newer tables.
    if not is_prepared and database.tables is not Tables.NEWER:
        yield State.UNPREPARED
    if evidence.settings.lacks_cluster_secret:
        yield State.CLUSTER_SECRET_MISSING
    if database.contents is Contents.UNKNOWN or database.tables is Tables.NEWER:
        yield State.DATABASE_UNUSABLE
    # A node that can never be confirmed overwrites no backup on its drives.
    if not evidence.history.stays_unconfirmed:
        if _is_index_recoverable(evidence):
            yield State.INDEX_RECOVERABLE
        if _endangers_backup(evidence):
            yield State.INDEX_LOST


def _endangers_backup(evidence: Evidence) -> bool:
    """Return whether the database is lost or old, and would overwrite its backup on the drives."""
    database, history = evidence.database, evidence.history
    if database.contents is not Contents.OWN:
        # A backup that is only expected counts too, because its drives may not be mounted.
        return bool(database.newer_index) or database.expects_backups
    # An unconfirmed node overwrites nothing, and its operator is warned before confirming it.
    return bool(database.newer_index) and not (history.is_marked or history.copy_reason)


def _is_index_recoverable(evidence: Evidence) -> bool:
    """Return whether the drives have a backup that can replace the database without a loss."""
    if not evidence.database.is_sqlite or not any(drive.has_backup for drive in evidence.drives):
        return False
    if evidence.is_new or evidence.history.was_interrupted:
        return True
    may_have_other_data = evidence.database.contents in {Contents.FOREIGN, Contents.FORMER}
    return _endangers_backup(evidence) and not may_have_other_data


def _of_new_node(evidence: Evidence) -> Iterator[State]:
    will_have_peers = evidence.peers in {Peers.UNKNOWN, Peers.AWAITED}
    if evidence.database.contents is not Contents.EMPTY:
        yield State.DATABASE_WITHOUT_NODE
    yield from obstacles_to_new_node(evidence, is_member=will_have_peers)
    yield State.NO_NODE
    if evidence.settings.takes_over:
        yield State.STOPPED_MINIO
        return
    # A drive that cannot be examined may hold all that is left of a lone node.
    if (drive := first_unknown_drive(evidence)) and not will_have_peers:
        yield State.DRIVE_SILENT if drive.reach is Reach.SILENT else State.DRIVE_UNKNOWN
    yield State.EMPTY


def _of_existing_node(evidence: Evidence) -> Iterator[State]:
    if not evidence.settings.has_key:
        yield State.KEY_MISSING
    yield from _of_own_database(evidence)
    if is_doubtful(evidence):
        yield State.DOUBTFUL
    if evidence.partners.ahead:
        yield State.BEHIND_PARTNER
    yield State.WHOLE


def _of_own_database(evidence: Evidence) -> Iterator[State]:
    """Yield how the database differs from the one that this node should have."""
    database, history = evidence.database, evidence.history
    # Only a member can replace an empty or a former database, from its peers.
    is_member = evidence.peers is Peers.UNKNOWN
    if database.contents is Contents.EMPTY:
        # An empty index harms no node that has never run, or that deletes and sends nothing.
        if not history.has_run or history.stays_unconfirmed:
            yield State.FIRST_START_UNFINISHED
        else:
            yield State.BEHIND_MEMBERS if is_member else State.DATABASE_EMPTIED
        return
    is_former = database.contents is Contents.FORMER
    # A node takes a new writer id when a paired region finds its database old. The right database
    # then has a former one.
    is_paired = bool(evidence.partners.losses or evidence.partners.unvouched)
    if database.contents is Contents.FOREIGN or (is_former and not (is_member or is_paired)):
        yield State.DATABASE_OF_ANOTHER
    if database.contents is Contents.DAMAGED:
        yield State.DATABASE_DAMAGED
    if database.tables is Tables.OLDER:
        # A copy may still name its original's database, whose tables an upgrade would change.
        if database.is_named and doubt_about(history, evidence.drives):
            yield State.OLD_TABLES_MAY_BE_SHARED
        yield State.OLD_TABLES
    if is_former:
        yield State.BEHIND_MEMBERS
