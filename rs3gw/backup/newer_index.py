"""Finds out whether the index on a node's disks is newer than the node's database.

The index is the metadata of all objects, which lives in the database. A node without enough peers
also keeps a backup of the index on its object disks, with a journal of the later changes. If an old
or empty database is put in place, a node that ran with it would overwrite that better backup. So
the start is refused (`describe_if_newer`).

A node that was restored or copied is "unconfirmed" until the operator runs `rs3gw confirm`. Such a
node may start, because it overwrites nothing, but the operator is warned before confirming it
(`warnings`).

Two things are compared:

- Each backup has a *serial*, which is about its Unix time. The node also writes the serial into a
  small *stamp* file on the disk, where it is called the generation. For each disk the database has
  an `Expected`: `issued` is the last serial that this database has given out, `noticed` is a serial
  from another database that the node has already accepted, and `highest` is the larger of the two.
- Each record of the journal has a *position*, a growing number that the database must have reached
  too.

The node's *own record* of its backups is a file in the data directory, which `index_copies.load()`
reads. It has the backup on each disk (`copies`), the newest `serial`, and the IDs of the encryption
keys that the node has used (`key_ids`).
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import NamedTuple

from django.conf import settings
from django.db import DatabaseError, OperationalError, connection

from rs3gw.backup.core.journal_format import Span
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.disk_layout import HEADS, STORE_ID, ended_serial, files_on
from rs3gw.backup.journal import notes, segments
from rs3gw.backup.packs.pack_store import key_id
from rs3gw.backup_status import index_copies
from rs3gw.common import clock, identity, path_checks
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import env_file, folder_node, systemd_node
from rs3gw.storage.core.generations import Expected
from rs3gw.storage.disks import disk_list, disk_probes, disk_stamps
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.models import ClockShard, DiskStamp, JournalNote

GUIDE = "docs/guide/recover-from-disks.md"


class Database(Enum):
    """Whose rows the database has, judged by its writer ID.

    The writer ID (`actor`) marks a node's changes, and is stored both in the database and in the
    data directory.
    """

    # The database and the data directory have the same writer ID.
    OWN = auto()
    # The database does not exist, or has no writer ID yet.
    EMPTY = auto()
    # SQLite cannot read the database's file.
    DAMAGED = auto()
    # The database has a writer ID that this data directory had earlier, but has replaced since.
    FORMER = auto()
    # The data directory does not know the database's writer ID.
    FOREIGN = auto()


class Backup(NamedTuple):
    """A backup of the index on one disk.

    Attributes:
        serial: The generation that the disk's stamp got for this backup, about its Unix time.
        path: The path of the disk.
        key_id: The public name of the key with which the backup is encrypted.
        has_stamp: Whether the disk has a stamp file. Builds up to commit 6287348a wrote none.
        is_of_member: Whether the stamp says that the node had peers.
        last_record: The newest record of the journal on the disk; None if the journal is empty or
            was not read. It has the record's highest position (`last`) and its time (`written_ms`).
    """

    serial: int
    path: str
    disk_id: str
    key_id: str
    has_stamp: bool
    is_of_member: bool
    last_record: Span | None = None

    def describe(self) -> str:
        """Return "from DATE TIME UTC", with the time of the newest change in backup or journal."""
        at_ms = max(1000 * self.serial, self.last_record.written_ms if self.last_record else 0)
        return f"from {clock.from_ms(at_ms):%F %T} UTC"


def describe_if_newer(database: Database, paths: Sequence[str]) -> str:
    """Return "from DATE TIME UTC" if these disks have a newer index than the database; else "".

    A backup that the node has already noticed does not count. A journal that is ahead of the
    database counts only if the node's own record says that it keeps backups.
    """
    keeps_backups = bool(index_copies.load().copies)
    newer = []
    for backup, expected, is_journal_ahead in _compare(database, paths):
        is_newer = backup.serial > expected.highest or (is_journal_ahead and keeps_backups)
        if not is_newer:
            continue
        # Ignore the backup of a node with peers if the disk is not in the node's list of disks. A
        # node that joins its peers again takes its disks back once it has the index from them.
        if backup.is_of_member and not disk_list.find(backup.disk_id):
            continue
        newer.append(backup)
    return _describe_newest(newer) if newer else ""


def _describe_newest(backups: Iterable[Backup]) -> str:
    """Return the description of the newest backup. The descriptions sort by their time."""
    return max(backup.describe() for backup in backups)


def why_not_added(path: str) -> str:
    """Return why the disk at this path must not be added to the node; "" if it may be.

    A disk is refused if it has a backup of an index that this database does not know, because that
    backup may be all that is left of a lost node.
    """
    # `folder.run` calls a function with a time limit, because the disk may hang.
    folder = disk_folder(disk_probes.new_disk(path))
    expected_by_disk, own_record = disk_stamps.expectations(), index_copies.load()
    # The backups up to this serial were declared obsolete by the node that wrote them.
    obsolete_serial = folder.run(partial(ended_serial, [path]))
    for backup in folder.run(partial(_backups_on, path)):
        # Without a stamp, only the node's own record can show that it knows the backup.
        is_own_without_stamp = backup.key_id in own_record.key_ids and not backup.has_stamp
        recorded_serial = own_record.serial if is_own_without_stamp else 0
        known_serial = max(recorded_serial, expected_by_disk[backup.disk_id].highest)
        if backup.serial > max(obsolete_serial, known_serial):
            return (
                f"It has a backup of an index {backup.describe()}, which this database does not "
                f"know. `rs3gw setup --recover` brings that node back with its objects: see "
                f"{GUIDE}. To add the disk without their names, first move the folder "
                f"disk-{backup.disk_id}/index on it to a safe place."
            )
    return ""


def recovery_command() -> str:
    """Return the shell command that recovers this node with its own settings and key."""
    file = Path(settings.RS3GW_ENV_FILE).absolute()
    # `rs3gw setup` installs a node as a system service, or in a folder with a file of settings and
    # a file of secrets. It can recover only those two kinds.
    if file == systemd_node.SETTINGS:
        return "rs3gw setup --recover --systemd"
    if file.name == folder_node.SETTINGS and path_checks.seems_to_exist(
        file.with_name(folder_node.SECRETS)
    ):
        is_here = file.parent.resolve() == Path.cwd()
        if is_here:
            return "rs3gw setup --recover"
        return f"rs3gw setup --recover --dir {shlex.quote(str(file.parent))}"
    return f"{_locating_variables(file)} rs3gw backup restore --from-disks"


def _locating_variables(settings_file: Path) -> str:
    """Return the `NAME=value` words that let a shell command find this node's settings."""
    if settings.RS3GW_ENV_FILE:
        return f"{env_file.VARIABLE}={shlex.quote(str(settings_file))}"
    data_dir = str(settings.RS3GW_DATA_DIR)
    words = f"RS3GW_DATA_DIR={shlex.quote(data_dir)}"
    # `RS3GW_BODY_DIRS` are the paths of the node's disks.
    if data_dir in settings.RS3GW_BODY_DIRS:
        disks = shlex.quote(",".join(settings.RS3GW_BODY_DIRS))
        return f"RS3GW_BODY_DIRS={disks} {words}"
    return words


def find() -> list[Backup]:
    """Return the backups that are newer than the database, even if the node has noticed them."""
    compared = _compare(database_state(), own_paths())
    return [
        backup
        for backup, expected, is_journal_ahead in compared
        if backup.serial > expected.issued or is_journal_ahead
    ]


def warnings() -> Iterator[str]:
    """Yield the warning that confirming this node gives up a newer index, if the disks have one."""
    if newer := find():
        yield (
            f"Warning: the disks have a newer index, {_describe_newest(newer)}. Confirming the "
            "node gives it up, with all changes that this database lacks. To use it instead, stop "
            f"the node and run `{recovery_command()}`. See {GUIDE}."
        )


def note_restore(created_at: str) -> None:
    """Record that the database was restored from a backup, and which serial the disks have now.

    The node may then start although its disks are newer.

    Args:
        created_at: The backup's time in ISO format; "" if the backup has no index.
    """
    restored = int(datetime.fromisoformat(created_at).timestamp()) if created_at else 0
    disk_stamps.note_restore(restored=restored, found=_newest_serial())


def note_recovery() -> None:
    """Record that the database was recovered from the disks, so no backup there counts as newer."""
    serial = _newest_serial()
    disk_stamps.note_restore(restored=serial, found=serial)


def own_paths() -> list[str]:
    """Return the paths of the node's disks, from its list of disks and from its settings."""
    known = (disk.path for disk in disk_list.all_disks() if disk.path)
    return list(dict.fromkeys([*known, *settings.RS3GW_BODY_DIRS]))


def database_state() -> Database:
    """Return whose the database is, by comparing its writer ID with the data directory's.

    This also works on a database that lacks tables or migrations.
    """
    is_sqlite = connection.vendor == "sqlite"
    # Do not open a missing file, because SQLite would then delete its write-ahead log.
    is_unopened = is_sqlite and connection.connection is None
    if is_unopened and not path_checks.exists(connection.settings_dict["NAME"]):
        return Database.EMPTY
    try:
        # The row of the event log's first shard has the database's writer ID.
        actors = ClockShard.objects.filter(shard=0).values_list("actor", flat=True)
        actor = actors.first() if _has_table(ClockShard._meta.db_table) else None
    except DatabaseError as error:
        # An `OperationalError`, such as a locked database, does not show that the file is damaged.
        if is_sqlite and not isinstance(error, OperationalError):
            return Database.DAMAGED
        raise
    if actor is None:
        return Database.EMPTY
    # A restore first proposes an identity and then adopts it. Read the proposed identity first,
    # because another process may be adopting it right now.
    proposed = identity.load_proposed()
    identity.load.cache_clear()
    adopted = identity.load() if path_checks.exists(identity.path()) else None
    if any(candidate and candidate.actor == actor for candidate in (adopted, proposed)):
        return Database.OWN
    return Database.FORMER if actor in identity.former_actors() else Database.FOREIGN


def _has_table(name: str) -> bool:
    return name in connection.introspection.table_names()


def _compare(database: Database, paths: Sequence[str]) -> Iterator[tuple[Backup, Expected, bool]]:
    """Compare each of the node's backups on these disks with the database.

    Yields:
        The backup, what the database expects of its disk's stamp, and whether the journal on that
        disk has records that the database lacks.
    """
    # Read the disks before the database. In the other order, a running node could write a record
    # in between, and its own journal would seem to be ahead.
    backups = list(map(_with_last_record, _own_backups(paths)))
    has_journal = database is Database.OWN and _has_table(JournalNote._meta.db_table)
    position = notes.last_position() if has_journal else 0
    has_stamp_table = database is Database.OWN and _has_table(DiskStamp._meta.db_table)
    # An empty `Expectations` gives serials of 0 for every disk, so that every backup is newer.
    expected_by_disk = disk_stamps.expectations() if has_stamp_table else disk_stamps.Expectations()
    for backup in backups:
        expected = expected_by_disk[backup.disk_id]
        was_never_stamped = not backup.has_stamp and expected.highest == 0
        if database is Database.OWN and was_never_stamped:
            # Builds up to commit 6287348a wrote no stamps. Only a file in the data directory has
            # the serials of their backups.
            own_record = index_copies.load()
            # `newer_serial` is a backup that a restore has passed over, so the database lacks it.
            issued = 0 if backup.serial == own_record.newer_serial else own_record.serial
            noticed = max(own_record.serial, own_record.newer_serial)
            expected = Expected(issued=issued, noticed=noticed)
        yield backup, expected, _is_newer(backup.last_record, position, expected)


def _with_last_record(backup: Backup) -> Backup:
    """Return the backup with the newest journal record on its disk, if that can be read."""
    try:
        records = segments.read_disk(backup.path, [backup.key_id]).records
    except OSError:
        return backup
    spans = (record.span for record in records)
    return backup._replace(last_record=max(spans, key=lambda span: span.last, default=None))


def _is_newer(record: Span | None, position: int, expected: Expected) -> bool:
    """Return whether a journal record is newer than the database, which is at `position`."""
    if record is None:
        return False
    if position:
        return record.last > position
    # A restored database has no position, so the time of its backup is compared instead.
    return record.written_ms // 1000 > expected.issued


def _newest_serial() -> int:
    """Return the highest serial of this node's backups on its disks; 0 without any."""
    return max((backup.serial for backup in _own_backups(own_paths())), default=0)


def _own_backups(paths: Sequence[str]) -> list[Backup]:
    """Return this node's backups on these disks.

    Backups of other nodes are left out, and so are backups that the node has declared obsolete
    ("ended") when it stopped keeping its index on its disks.
    """
    found: list[Backup] = []
    obsolete_serial = 0
    for path in paths:
        # A disk that hangs now is compared when it returns.
        with suppress(OSError):
            folder = disk_folder(disk_probes.new_disk(path))
            found += folder.run(partial(_backups_on, path))
            obsolete_serial = max(obsolete_serial, folder.run(partial(ended_serial, [path])))
    # Backups are encrypted with a key that is derived from one of the node's secret keys.
    own_keys = (index_copies.key(secret) for secret in secretbox.node_secrets())
    own_key_ids = {key_id(key, STORE_ID) for key in own_keys}
    # A backup with an unknown key counts too if its disk is listed, because a data directory that
    # was put back from an old copy may have only a former key.
    own = (
        backup
        for backup in found
        if backup.key_id in own_key_ids or (backup.has_stamp and disk_list.find(backup.disk_id))
    )
    return [backup for backup in own if backup.serial > obsolete_serial]


def _backups_on(path: str) -> list[Backup]:
    """List all backups on one disk, by the names of their head files. This may hang."""
    backups = []
    for file in files_on(path, HEADS):
        # A head file describes one backup, and lies in the folder `disk-ID/index`.
        disk_root = file.parents[1]
        stamp = disk_stamps.read_file(disk_root)
        # A missing or damaged stamp is read as generation 0.
        has_stamp = bool(stamp.generation)
        # `among` parses the name, and gives nothing if it is not that of a head file.
        for name in HeadName.among([file.name]):
            backup = Backup(
                serial=int(name.made_at.timestamp()),
                path=path,
                disk_id=disk_root.name.removeprefix("disk-"),
                key_id=name.key_id,
                has_stamp=has_stamp,
                is_of_member=has_stamp and not stamp.is_alone,
            )
            backups.append(backup)
    return backups
