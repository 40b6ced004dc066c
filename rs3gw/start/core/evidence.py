"""Defines the facts that a starting node collects about its storage, before it changes anything.

A node must not start on the wrong data, for example on an empty database while its drives are full
of objects. So `rs3gw.start.gathering` first fills in an `Evidence`, the last class of this file,
which contains the others. From that alone, `verdict.decide` chooses whether to create, upgrade,
recover or serve the node, or to refuse the start.

A node's storage has these parts:

- Its *data directory* has the node's name in `identity.json`, and usually the database.
- Its *drives*, or disks, are further directories for the contents of objects. The node claims a
  drive by writing its name into a file there, the *disk marker*.
- Its database has the *index*, the metadata of all objects. A node without *peers* (other members
  of its cluster) can back up the index to its drives, and recover the index from there.

For example, on a normal restart `data_dir.node` and each drive's `disk_of` are the same name, and
`database.contents` is `OWN`. If the database has been deleted, `database.contents` is `EMPTY`.

A fact that could not be determined has a value of its own, such as `Reach.SILENT`. It is never
recorded as "nothing there", because a new node could then be created over existing data.
"""

from dataclasses import dataclass
from enum import StrEnum

from replication.regions.core.rollback_evidence import Findings
from rs3gw.storage.core.generations import Age

# The free space that a new node needs for the empty tables and the write-ahead log of its database.
NEW_NODE_BYTES = 8 * 2**20


class StartCommand(StrEnum):
    """The `rs3gw` command that starts the node. The command limits what the start may do."""

    SERVE = "serve"
    CREATE_AND_SERVE = "serve --init"
    # `rs3gw server` on several drives, which may also recover its index from those drives.
    SERVE_DRIVES = "server"
    INITIALISE = "init-node"
    MIGRATE = "migrate"
    JOIN = "join"
    WORK = "worker"
    RESTORE = "backup restore"
    # Any other command that is run while the node's server is not running.
    COMMAND = "command"

    @property
    def serves(self) -> bool:
        """Whether the command runs the server, and so needs the node's folders for itself alone."""
        return self in {
            StartCommand.SERVE,
            StartCommand.CREATE_AND_SERVE,
            StartCommand.SERVE_DRIVES,
        }

    @property
    def initialises(self) -> bool:
        """Whether the command creates what is missing: tables, identity, first login and key."""
        return self in {
            StartCommand.CREATE_AND_SERVE,
            StartCommand.SERVE_DRIVES,
            StartCommand.INITIALISE,
        }


class Reach(StrEnum):
    """Whether a folder could be examined. Each value completes the sentence "The folder ..."."""

    PRESENT = "is there"
    ABSENT = "does not exist"
    UNMOUNTED = "is on a file system of /etc/fstab that is not mounted"
    SILENT = "does not answer"
    UNREADABLE = "cannot be read"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trace:
    """A file which shows that an object store has data in a folder.

    Attributes:
        store: The name of the store's program, such as "MinIO" or "rs3gw".
        file: The path of the file.
    """

    store: str
    file: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Folder:
    """What was found in the data directory or on one drive.

    Each such folder has a *stamp*, a file with a generation number that the database records too.
    The two numbers differ if somebody puts back an old copy of the folder or of the database.

    Attributes:
        reach: Whether the folder could be examined.
        problem: The operating system's error text, if the folder cannot be read.
        node: The node's name in the folder's `identity.json`; "" if that file is damaged, and None
            if the folder is no node's data directory.
        index_made_at: The modification time of `identity.json` in Unix seconds; 0 without that
            file. If several drives have served as the data directory, the latest is chosen.
        disk_of: The node's name in the disk marker; "" if the marker names no node, and None
            without a marker.
        disk_id: The disk's ID in the disk marker.
        cluster_id: The cluster's ID in the disk marker; "" for a node without a cluster.
        key_id: What a node without a cluster has in the disk marker instead.
        listed_disks: In a data directory, the IDs of the disks that its node has.
        is_foreign: Whether the disk marker proves that the drive is of another region.
        has_backup: Whether the folder has a backup of an index.
        has_key: Whether the folder has the file with a node's generated secret key.
        has_minio: Whether the folder contains MinIO's system folder.
        trace: A file that shows that some object store has data here. It is searched for only if
            the folder has neither an identity nor a disk marker.
        holder: A description of the running process that has locked the folder; "" if none has.
        can_map: Whether the file system can map files into memory, which SQLite needs.
        free_bytes: The free space of the file system. The default is enough for a new node.
        device: The device number of the file system; 0 for the root file system.
        is_expected: Whether the node has set up a drive at this path before. An empty folder then
            suggests that the drive is not mounted.
        age: Whether the stamp is older or newer than the database expects; None if not known.
        generation: The number in the stamp.
        was_alone: Whether the node had no peers when it wrote the stamp. If the database is then
            out of date, no peer can supply the missing changes.
    """

    path: str
    reach: Reach = Reach.PRESENT
    problem: str = ""
    node: str | None = None
    index_made_at: float = 0.0
    disk_of: str | None = None
    disk_id: str = ""
    cluster_id: str = ""
    key_id: str = ""
    listed_disks: frozenset[str] = frozenset()
    is_foreign: bool = False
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
    generation: int = 0
    was_alone: bool = False

    @property
    def name(self) -> str | None:
        """The name of the node that has used the folder; "" if unreadable, None if no node has."""
        return self.disk_of if self.node is None else self.node

    @property
    def is_unknown(self) -> bool:
        """Whether the folder could not be examined, and so may contain anything."""
        return self.reach in {Reach.UNMOUNTED, Reach.SILENT, Reach.UNREADABLE}


class Contents(StrEnum):
    """Whose rows a database has. Each value completes the sentence "The database ...".

    The database and the data directory both store the ID under which the node writes. A data
    directory gets a new ID in a restore, for example. The database is `OWN` if it has the present
    ID, `FORMER` if it has a previous ID of this data directory, and `FOREIGN` with any other ID.
    """

    OWN = "belongs to this data directory"
    EMPTY = "is empty"
    DAMAGED = "is damaged"
    FOREIGN = "belongs to another data directory"
    FORMER = "is one that this data directory has used before"
    # Either using the database failed, and `Database.problem` says why, or it was not opened.
    UNKNOWN = "cannot be used"


class Tables(StrEnum):
    """Which release has made the tables. Each value completes "The tables are ..."."""

    OLDER = "missing, or of an older release"
    CURRENT = "of this release"
    NEWER = "of a newer release"


@dataclass(frozen=True, slots=True, kw_only=True)
class Database:
    """The state of the node's database.

    Attributes:
        is_named: Whether the setting RS3GW_DATABASE_URL names the database; otherwise the database
            is in the data directory.
        problem: A message with advice, if using the database failed or its tables are too new.
        newer_index: The date of a backup on the drives, as in "from 2026-01-02 03:04:05 UTC", if
            that backup or its journal of later changes is newer than the database; otherwise "".
        expects_backups: Whether the data directory records that the index was backed up to the
            drives. This reveals a backup even while those drives are not mounted.
    """

    contents: Contents = Contents.OWN
    tables: Tables = Tables.CURRENT
    is_named: bool = False
    is_sqlite: bool = True
    problem: str = ""
    newer_index: str = ""
    expects_backups: bool = False


class Peers(StrEnum):
    """Whether the node has other cluster members. Each value completes "The node ..."."""

    NONE = "has no other member"
    # The settings leave open whether the node is meant to be part of a cluster.
    UNDECIDED = "has addresses of a cluster in its settings, but no RS3GW_CLUSTER_ENABLED"
    AWAITED = "has a join token, and has not joined yet"
    # The start does not wait for the members. The running node compares its data with a member's
    # whenever that member answers.
    UNKNOWN = "has other members, whose state is unknown until they answer"


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """What the data directory and the settings say about the node's past.

    A node that was restored from a backup, or copied from another node, is marked as *unconfirmed*.
    It neither deletes nor sends data until an operator confirms that it replaces the original.

    Attributes:
        has_run: Whether a start of this node has ever been completed.
        copy_reason: The proof, as a sentence, that the data directory is a copy; "" without proof.
        original_at: The former address of this node, if a node of the same name still answers
            there, which means that this node is a clone; otherwise "".
        is_marked: Whether the node is marked as unconfirmed already.
        stays_unconfirmed: Whether the node can never be confirmed, because it was restored only to
            test a backup, or has the setting RS3GW_STAY_UNCONFIRMED.
        was_restored: Whether the node was restored without being marked as unconfirmed, and has not
            run since. Only builds before commit 1901a5e7 (a build of 0.2.0) left out the mark.
        was_interrupted: Whether a recovery of the index from the drives began but did not finish.
        is_journal_ahead: Whether the running node has found changes in the journal on its drives
            that its database lacks. A start sees that as `Database.newer_index`.
    """

    has_run: bool = True
    copy_reason: str = ""
    original_at: str = ""
    is_marked: bool = False
    stays_unconfirmed: bool = False
    was_restored: bool = False
    was_interrupted: bool = False
    is_journal_ahead: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """What the node's settings say, and which likely mistakes were found in them.

    Each text is "" if there is nothing to report.

    Attributes:
        has_key: Whether the node's secret key is set, or stored in the data directory.
        cluster_id: The cluster's ID, which is derived from its secret and its region's name; "" if
            clustering is off, or the settings have no cluster secret.
        lacks_cluster_secret: Whether clustering is turned on without a secret.
        name_problem: Why the node's stored identity cannot be used with these settings.
        takes_over: Whether the node is to take over the drives of a MinIO server.
        unsafe_folder: A message about a folder of this node that lies where MinIO would show it as
            a bucket, and could erase it.
        unread_file: The path of a settings file, in the working directory or of the system service,
            that this start has not read. The operator may have meant the node of that file.
        other_volume: The path of a MinIO volume in which this node keeps no data. It suggests that
            a container was switched from MinIO to rs3gw, and now writes outside its volume.
        recovery_command: The shell command that recovers this node from its drives.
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
    """All facts from which `verdict.decide` chooses what a start does.

    If `data_dir.is_unknown`, then `peers`, `history` and `settings` were not read, and only have
    their defaults. The same holds for `history` if there is a `settings.name_problem`.

    Attributes:
        way: The command by which the node is being started.
        partners: The changes that paired regions know it has lost. A possible copy does not ask.
    """

    way: StartCommand
    data_dir: Folder
    drives: tuple[Folder, ...] = ()
    database: Database = Database()
    peers: Peers = Peers.NONE
    partners: Findings = Findings()
    history: History = History()
    settings: Settings = Settings()

    @property
    def is_new(self) -> bool:
        """Whether no node's identity was found; reliable only if not `data_dir.is_unknown`."""
        return self.data_dir.node is None

    @property
    def own_folders(self) -> tuple[Folder, ...]:
        """The folders that the node may use: all except the drives marked as another node's."""
        drives = [drive for drive in self.drives if not drive.is_foreign]
        if self.is_new:
            # A new node has no name yet to compare the markers with.
            return (self.data_dir, *drives)
        # A drive without a marker (None), or whose marker names nobody (""), counts as this node's.
        own_names = (None, "", self.data_dir.node)
        own_drives = [drive for drive in drives if drive.disk_of in own_names]
        return (self.data_dir, *own_drives)

    @property
    def compared_drives(self) -> tuple[Folder, ...]:
        """The drives that are searched for a backup of the index that is newer than the database.

        - If some drive's marker names this node, the search covers the drives with such a marker
          and the drives without any marker.
        - Otherwise it covers all drives, whatever their markers say. An example is a node that has
          lost its data directory, and with it its name.
        """
        own_name = self.data_dir.name
        drives = [drive for drive in self.drives if not drive.is_foreign]
        has_own_drive = own_name is not None and any(drive.disk_of == own_name for drive in drives)
        if not has_own_drive:
            return self.drives
        return tuple(drive for drive in drives if drive.disk_of in (None, own_name))
