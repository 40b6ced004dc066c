"""What a start has found out about the stores of a node, before it changes any of them.

A fact that could not be found out has a value of its own. It is never recorded as "nothing there".
"""

from dataclasses import dataclass
from enum import StrEnum

from rs3gw.storage.core.generations import Age

# An index needs this much for its empty tables and their log.
NEW_NODE_BYTES = 8 * 2**20


class Way(StrEnum):
    """What the command that asks for a start wants to do."""

    SERVE = "serve"
    CREATE_AND_SERVE = "serve --init"
    # `rs3gw server` on several drives, which may also recover its index from those drives.
    SERVE_DRIVES = "server"
    INITIALISE = "init-node"
    MIGRATE = "migrate"
    JOIN = "join"
    WORK = "worker"
    RESTORE = "backup restore"
    # Any other command, on a node that does not run.
    COMMAND = "command"

    @property
    def serves(self) -> bool:
        """Whether the command opens the node's ports, and so must own its folders."""
        return self in {Way.SERVE, Way.CREATE_AND_SERVE, Way.SERVE_DRIVES}

    @property
    def initialises(self) -> bool:
        """Whether the command creates what is missing: tables, identity, login and key."""
        return self in {Way.CREATE_AND_SERVE, Way.SERVE_DRIVES, Way.INITIALISE}


class Reach(StrEnum):
    """Whether a folder could be looked at."""

    PRESENT = "is there"
    ABSENT = "does not exist"
    UNMOUNTED = "is on a file system of /etc/fstab that is not mounted"
    SILENT = "does not answer"
    UNREADABLE = "cannot be read"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trace:
    """A file that shows that a store has used a folder. `store` is the name of its program."""

    store: str
    file: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Folder:
    """The data directory or a drive.

    Attributes:
        problem: The error of the system, if the folder cannot be read.
        node: The name in its `identity.json`; None if it is no node's data directory.
        index_made_at: When that file was written, in Unix seconds.
        disk_of: The node that its disk marker names; None without a marker.
        cluster_id: The cluster that its disk marker names; "" for a lone node's.
        has_backup: Whether it has a backup of an index.
        has_key: Whether it has a secret key that a node has generated.
        has_minio: Whether MinIO's system folder is in it.
        trace: For a folder with neither identity nor marker: the data of a store, if any.
        holder: Describes the running process that owns it; "" if there is none.
        can_map: Whether its file system can map files into memory, which SQLite needs.
        device: The number of its file system; 0 for that of the system's root.
        is_expected: Whether the node's list of disks says that a disk belongs here.
        age: How its stamp compares with the database; None if that is not known.
        was_alone: Whether the node that stamped it had no other member.
    """

    path: str
    reach: Reach = Reach.PRESENT
    problem: str = ""
    node: str | None = None
    index_made_at: float = 0.0
    disk_of: str | None = None
    cluster_id: str = ""
    has_backup: bool = False
    has_key: bool = False
    has_minio: bool = False
    trace: Trace | None = None
    holder: str = ""
    is_writable: bool = True
    can_map: bool = True
    free_bytes: int = NEW_NODE_BYTES
    device: int = 0
    is_expected: bool = False
    age: Age | None = None
    was_alone: bool = False

    @property
    def name(self) -> str | None:
        """The node whose files are here: "" if its name is unreadable, None if there are none."""
        return self.disk_of if self.node is None else self.node

    @property
    def is_unknown(self) -> bool:
        """Whether anything at all may be in this folder."""
        return self.reach in {Reach.UNMOUNTED, Reach.SILENT, Reach.UNREADABLE}


class Contents(StrEnum):
    """Whose rows a database has. Each value completes the sentence "The database ..."."""

    OWN = "belongs to this data directory"
    EMPTY = "is empty"
    DAMAGED = "is damaged"
    FOREIGN = "belongs to another data directory"
    FORMER = "is one that this data directory has used before"
    UNKNOWN = "cannot be used"


class Tables(StrEnum):
    """Which release has made the tables."""

    OLDER = "missing, or of an older release"
    CURRENT = "of this release"
    NEWER = "of a newer release"


@dataclass(frozen=True, slots=True, kw_only=True)
class Database:
    """The node's database.

    Attributes:
        is_named: Whether RS3GW_DATABASE_URL names it; otherwise it is in the data directory.
        problem: Why it cannot be used, or why its tables are too new, with the advice.
        newer_index: Says from when the index on the drives is, if that one is newer.
        expects_backups: Whether the data directory says that the drives have a copy of the index.
    """

    contents: Contents = Contents.OWN
    tables: Tables = Tables.CURRENT
    is_named: bool = False
    is_sqlite: bool = True
    problem: str = ""
    newer_index: str = ""
    expects_backups: bool = False


class Peers(StrEnum):
    """What a node knows of other members. Each value completes the sentence "The node ..."."""

    NONE = "has no other member"
    UNDECIDED = "has addresses of a cluster in its settings, but no RS3GW_CLUSTER_ENABLED"
    AWAITED = "has a join token, and has not joined yet"
    # The membership compares the node's data with theirs whenever one of them answers.
    UNKNOWN = "has other members, whose state is unknown until they answer"


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """What the data directory and the settings say about the node's past.

    Attributes:
        has_run: Whether a start of this node has been completed.
        copy_reason: Why the data directory is a copy; "" if nothing proves that.
        original_at: The former address of this node, if its name still answers there.
        is_marked: Whether the node is marked as unconfirmed already.
        stays_unconfirmed: Whether it is a rehearsal, or has RS3GW_STAY_UNCONFIRMED.
        was_restored: Whether it was restored by a release that left no mark.
        was_interrupted: Whether its recovery from the drives has not ended.
    """

    has_run: bool = True
    copy_reason: str = ""
    original_at: str = ""
    is_marked: bool = False
    stays_unconfirmed: bool = False
    was_restored: bool = False
    was_interrupted: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """What the settings say, and what they overlook.

    Attributes:
        has_key: Whether the secret key is set, or stored in the data directory.
        cluster_id: The cluster that the secret and the region name; "" without a cluster.
        lacks_cluster_secret: Whether the cluster is turned on without a secret.
        name_problem: Why the node's identity cannot be used with these settings.
        takes_over: Whether the node is to take over the drives of a MinIO.
        unsafe_folder: Says which folder MinIO would show as a bucket, and could erase.
        unread_file: The settings of this folder or of the service, if they were not read.
        other_volume: A folder that MinIO's variables or image use, and this node would not.
        recovery_command: The command that recovers this node from its drives.
    """

    has_key: bool = True
    cluster_id: str = ""
    lacks_cluster_secret: bool = False
    name_problem: str = ""
    takes_over: bool = False
    unsafe_folder: str = ""
    unread_file: str = ""
    other_volume: str = ""
    recovery_command: str = "rs3gw setup --recover"


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """Everything that the verdict depends on."""

    way: Way
    data_dir: Folder
    drives: tuple[Folder, ...] = ()
    database: Database = Database()
    peers: Peers = Peers.NONE
    history: History = History()
    settings: Settings = Settings()

    @property
    def is_new(self) -> bool:
        """Whether the data directory has no node."""
        return self.data_dir.node is None

    @property
    def own_folders(self) -> tuple[Folder, ...]:
        """The data directory, and the drives except those that are marked as another node's."""
        own_names = (None, "", self.data_dir.node)
        drives = (one for one in self.drives if self.is_new or one.disk_of in own_names)
        return (self.data_dir, *drives)

    @property
    def compared_drives(self) -> tuple[Folder, ...]:
        """The drives whose backups count: this node's, or all if none is marked as this node's."""
        name = self.data_dir.name
        if name is None or all(one.disk_of != name for one in self.drives):
            return self.drives
        return tuple(one for one in self.drives if one.disk_of in (None, name))
