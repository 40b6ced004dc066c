"""Stores and queries the catalog: the list of all object versions on a stopped MinIO's drives.

A node can take over such drives and serve their objects while it is still copying them. The
catalog, an SQLite file in the data directory, tells the node which objects exist:

1. At the node's start, the module `scan` reads the drives and writes the catalog.
2. The node creates MinIO's buckets and users, starts one import job for each bucket, and notes
   that in the catalog's `State` (`save_state`).
3. The jobs copy the objects. They page through the catalog with `keys_from`, and so do S3 listings
   for the objects that are not copied yet.
4. The operator may then have MinIO's files removed from the drives.

If the catalog is lost, or MinIO has run again, the next start scans the drives again. The functions
from `sizes` to `with_remark` supply figures and names for the checks and reports of a takeover.
"""

import os
import shutil
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

import msgspec
from django.conf import settings

from rs3gw.common import path_checks
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.core.import_plan import ListedVersion
from rs3gw.importing.drives.core.stored_objects import Obstacle
from rs3gw.storage.core.pieces import CODED_BYTES_MIN

FILE_NAME = "minio-catalog.sqlite3"
# The format number of a catalog. A catalog of 0.5.0 has none, which is read as 0. It has the same
# tables, but may lack versions.
FORMAT = 1
# A catalog of 0.5.0 is corrected after an upgrade. The uncorrected file is kept under this name, as
# the *earlier* catalog, for `was_listed_earlier`.
EARLIER_FILE_NAME = "minio-catalog-0.5.0.sqlite3"
# The tables:
# - `versions` has a row for each version. `tag` is the ETag, `is_delete` is set for a delete
#   marker, and `place` numbers a key's versions from the oldest. If a key has unreadable versions,
#   one row with the `version_id` "" stands for them all. Its `obstacle` says why, as the name of an
#   `Obstacle` such as `COMPRESSED`.
# - `remarks` has the keys and files that the operator is told about. The kinds are listed below.
# - `unread_folders` is the queue of an unfinished scan. `drive_set` numbers the erasure set.
# - `state` has one row: the `State`, as JSON.
SCHEMA = """
CREATE TABLE versions (
    bucket TEXT, key TEXT, version_id TEXT, modified_ns INTEGER, place INTEGER, is_delete INTEGER,
    tag TEXT, size_bytes INTEGER, obstacle TEXT, PRIMARY KEY (bucket, key, version_id)
) WITHOUT ROWID;
CREATE TABLE remarks (kind TEXT, bucket TEXT, key TEXT, PRIMARY KEY (kind, bucket, key)) WITHOUT ROWID;
CREATE TABLE unread_folders (drive_set INTEGER, bucket TEXT, folder BLOB);
CREATE TABLE state (json BLOB);
"""  # noqa: E501
# The kinds of remarks. For a file, the columns `bucket` and `key` hold the top folder and the
# rest of the path. For a whole drive, they hold the drive's path and "".
LEFTOVER = "leftover"  # A key with a version that is on too few drives to be read.
UNLISTED = "unlisted"  # A folder that too few drives can list, so that its keys are unknown.
OTHER_FILE = "other file"  # A file that is no part of a MinIO object.
NOT_REMOVED = "not removed"  # A path that the removal of MinIO's files has left on a drive.
ADD_REMARK = "INSERT OR IGNORE INTO remarks VALUES (?, ?, ?)"
# How many keys a message names before it only counts the rest.
NAMED_MAX = 10
# The size of a file system's block. `sizes` adds it to each small object, for the room that the
# object's file wastes.
BLOCK_BYTES = 4096
# Selects all versions of some consecutive keys. The parameters are the bucket (?1), the lowest key
# (?2) and the number of keys (?3). The inner query finds the last of these keys.
_SELECT_PAGE = (
    "SELECT key, tag, size_bytes, version_id, is_delete, modified_ns FROM versions "
    "WHERE bucket = ?1 AND key >= ?2 AND key <= (SELECT MAX(key) FROM "
    "(SELECT DISTINCT key FROM versions WHERE bucket = ?1 AND key >= ?2 ORDER BY key LIMIT ?3)) "
    "ORDER BY key, modified_ns, place"
)
_SELECT_VERSION = "SELECT 1 FROM versions WHERE bucket = ? AND key = ? AND version_id = ?"
# Selects the four fields of `Sizes`. ?1 is the greatest size of an inline object, ?2 is the least
# size for erasure coding, and ?3 is `BLOCK_BYTES`.
_SELECT_SIZES = (
    "SELECT COUNT(*), TOTAL(size_bytes) FILTER (WHERE size_bytes <= ?1), "
    "TOTAL(size_bytes + ?3) FILTER (WHERE size_bytes > ?1 AND size_bytes < ?2), "
    "TOTAL(size_bytes) FILTER (WHERE size_bytes > ?1 AND size_bytes >= ?2) FROM versions"
)
# Counts the keys, and adds up the bytes of all their versions.
_SELECT_TOTALS = (
    "SELECT COUNT(*), TOTAL(bytes) FROM "
    "(SELECT TOTAL(size_bytes) AS bytes FROM versions GROUP BY bucket, key)"
)


class NoCatalog(Rs3gwError):
    """The catalog is missing, or SQLite cannot read it."""

    code = "ServiceUnavailable"
    retryable = True
    default_message = (
        "This node has no list of MinIO's objects. Start it on MinIO's drives, or cancel the "
        "import to give up what has not been copied."
    )


@dataclass(slots=True, kw_only=True)
class State:
    """The facts about a scan and its import that the catalog keeps besides the versions.

    Attributes:
        traces: For each drive, the time in nanoseconds at which MinIO last used it, as read at the
            start of the scan. If a drive shows another time later, MinIO has run again.
        scanned_ms: When the scan began, as Unix time in milliseconds.
        format: The `FORMAT` with which the catalog was written; 0 for a catalog of 0.5.0.
        buckets: The names of MinIO's buckets. Once the node has created the buckets, the list
            leaves out the empty ones whose names are invalid in rs3gw.
        outdated_buckets: The buckets whose import misses objects. This happens if MinIO runs again
            and writes to a bucket, and the bucket's import job cannot be restarted with the new
            scan, for example because the bucket was deleted in rs3gw.
        report: The report on the creation of the buckets and users in rs3gw, as JSON; "" until that
            step is complete.
        has_unlisted_folders: Whether the catalog has a remark of the kind `UNLISTED`.
        parity: How many drives MinIO could lose without losing data.
        hiding_drives: The drives that were missing during the scan, if so many were missing that
            the scan may have overlooked objects. Otherwise the list is empty.
        total_keys, total_bytes: The result of `totals`, kept for showing the import's progress.
        are_files_removed: Whether the removal of MinIO's files is complete. Files that were kept on
            purpose, or are on a missing drive, do not count.
    """

    traces: dict[str, int]
    scanned_ms: int
    format: int = 0
    buckets: list[str] = field(default_factory=list)
    outdated_buckets: list[str] = field(default_factory=list)
    report: str = ""
    has_unlisted_folders: bool = False
    parity: int = 0
    hiding_drives: list[str] = field(default_factory=list)
    total_keys: int = 0
    total_bytes: int = 0
    are_files_removed: bool = False


@dataclass(frozen=True, slots=True)
class Named:
    """A count of keys or paths with the first few names, which `str` formats for a message."""

    count: int
    names: list[str]

    def __str__(self) -> str:
        unnamed = self.count - len(self.names)
        more = f", and {unnamed:,} more" if unnamed > 0 else ""
        return ", ".join(name if name.isprintable() else ascii(name) for name in self.names) + more


class Sizes(NamedTuple):
    """The number of versions in the catalog, and their bytes by kind of storage in rs3gw.

    Attributes:
        inline_bytes: The bytes of the tiny objects, which rs3gw stores in its database.
        small_bytes: The bytes of the objects that are stored as whole copies, plus `BLOCK_BYTES`
            for each of them.
        large_bytes: The bytes of the objects that are large enough for erasure coding.
    """

    versions: int
    inline_bytes: int
    small_bytes: int
    large_bytes: int


def path() -> Path:
    """Return the path of the catalog."""
    return Path(settings.RS3GW_DATA_DIR, FILE_NAME)


def earlier_path() -> Path:
    """Return the path at which a catalog of release 0.5.0 is kept after a new scan."""
    return Path(settings.RS3GW_DATA_DIR, EARLIER_FILE_NAME)


def keep_as_earlier() -> None:
    """Copy the present catalog to `earlier_path`, unless a copy exists already.

    Call this before a scan replaces a catalog of 0.5.0, which `was_listed_earlier` still needs.
    """
    if not path_checks.exists(earlier_path()):
        # Rename a synced draft, so that a crash cannot leave half a copy under the final name.
        draft = earlier_path().with_suffix(".draft")
        draft.touch(mode=0o600)
        shutil.copyfile(path(), draft)
        with draft.open("rb") as file:
            os.fsync(file.fileno())
        draft.replace(earlier_path())


def delete() -> None:
    """Delete the catalog, and the kept catalog of release 0.5.0."""
    path().unlink(missing_ok=True)
    earlier_path().unlink(missing_ok=True)


@contextmanager
def _opened(mode: str = "ro", file: Path | None = None) -> Iterator[sqlite3.Connection]:
    """Open a catalog in an SQLite mode ("ro" or "rw"); turn SQLite's errors into `NoCatalog`.

    Without `file`, the present catalog is opened.
    """
    address = f"{(file or path()).as_uri()}?mode={mode}"
    try:
        with closing(sqlite3.connect(address, uri=True)) as database:
            yield database
    except sqlite3.Error:
        raise NoCatalog from None


def read_state(database: sqlite3.Connection) -> State:
    """Read the `State` from an open catalog."""
    [(text,)] = database.execute("SELECT json FROM state")
    return msgspec.json.decode(text, type=State)


def write_state(database: sqlite3.Connection, state: State) -> None:
    """Replace the `State` in an open catalog. The caller commits."""
    database.execute("DELETE FROM state")
    database.execute("INSERT INTO state VALUES (?)", [msgspec.json.encode(state)])


def state() -> State | None:
    """Return the catalog's `State`, or None if the catalog is missing or damaged."""
    try:
        with _opened() as database:
            return read_state(database)
    except NoCatalog, ValueError, msgspec.DecodeError:
        return None


def save_state(new: State) -> None:
    """Replace the catalog's `State`, and commit."""
    # Entering the connection itself makes a transaction, which commits at the end of the block.
    with _opened("rw") as database, database:
        write_state(database, new)


def position_after(cursor: str) -> str:
    """Return the `first` with which `keys_from` continues after the key `cursor`.

    Appending a NUL gives the smallest string that sorts after a key. An empty cursor stands for the
    start of the bucket.
    """
    return f"{cursor}\0" if cursor else ""


def keys_from(bucket: str, first: str, count: int) -> list[list[ListedVersion]]:
    """Return the versions of up to `count` keys from `first` on: a list per key, oldest first.

    The result includes the entry with the `version_id` "" that stands for unreadable versions.
    """
    with _opened() as database:
        rows = database.execute(_SELECT_PAGE, (bucket, first, count)).fetchall()
    listed = (
        ListedVersion(
            key=key,
            tag=tag,
            size_bytes=size_bytes,
            version_id=version_id,
            is_delete=bool(is_delete),
            modified_ms=modified_ns // 1_000_000,
        )
        for key, tag, size_bytes, version_id, is_delete, modified_ns in rows
    )
    return [list(versions) for _, versions in groupby(listed, key=lambda version: version.key)]


def was_listed_earlier(bucket: str, version: ListedVersion, scanned_ms: int) -> bool | None:
    """Return whether the catalog that release 0.5.0 made at `scanned_ms` lists a version.

    The answer helps to explain why a version is missing in rs3gw. If that catalog lacks the
    version, the import of 0.5.0 never saw it. Otherwise a client may have deleted the copy.

    Args:
        scanned_ms: The time of the scan that the bucket's import used.

    Returns:
        None if the earlier catalog is lost or unreadable, or comes from another scan.
    """
    try:
        with _opened(file=earlier_path()) as database:
            if read_state(database).scanned_ms != scanned_ms:
                return None
            primary_key = bucket, version.key, version.version_id
            return database.execute(_SELECT_VERSION, primary_key).fetchone() is not None
    except NoCatalog, ValueError, msgspec.DecodeError:
        return None


def sizes() -> Sizes:
    """Return the number of versions, and the bytes of inline, small and large objects."""
    parameters = (settings.RS3GW_INLINE_BODY_MAX_BYTES, CODED_BYTES_MIN, BLOCK_BYTES)
    with _opened() as database:
        return Sizes(*map(int, database.execute(_SELECT_SIZES, parameters).fetchone()))


def totals() -> tuple[int, int]:
    """Return the number of keys, and the bytes of their versions."""
    with _opened() as database:
        [(keys, size_bytes)] = database.execute(_SELECT_TOTALS)
        return keys, int(size_bytes)


def has_versions_after(bucket: str, time_ms: int) -> bool:
    """Return whether MinIO has written an object into a bucket after `time_ms`."""
    query = "SELECT 1 FROM versions WHERE bucket = ? AND modified_ns > ? AND NOT is_delete LIMIT 1"
    with _opened() as database:
        return bool(database.execute(query, (bucket, time_ms * 10**6)).fetchone())


def with_obstacle(obstacle: Obstacle) -> Named:
    """Return the keys that have a version which cannot be read because of `obstacle`."""
    return _count_and_name(
        "SELECT DISTINCT bucket, key FROM versions WHERE obstacle = ?", obstacle.name
    )


def with_remark(kind: str, names_max: int = NAMED_MAX) -> Named:
    """Return the keys or paths that have a remark of this kind, such as `LEFTOVER`."""
    return _count_and_name("SELECT bucket, key FROM remarks WHERE kind = ?", kind, names_max)


def unlisted_prefixes(bucket: str) -> tuple[str, ...]:
    """Return the prefixes of a bucket's keys that the scan could not list; "" stands for all."""
    with _opened() as database:
        query = "SELECT key FROM remarks WHERE kind = ? AND bucket = ?"
        return tuple(prefix for (prefix,) in database.execute(query, (UNLISTED, bucket)))


def add_remarks(remarks: Iterable[tuple[str, str, str]]) -> None:
    """Store remarks, each given as the columns `kind`, `bucket` and `key`."""
    with _opened("rw") as database, database:
        database.executemany(ADD_REMARK, remarks)


def delete_remarks(kind: str) -> None:
    """Delete all remarks of one kind."""
    with _opened("rw") as database, database:
        database.execute("DELETE FROM remarks WHERE kind = ?", [kind])


def _count_and_name(query: str, parameter: str, names_max: int = NAMED_MAX) -> Named:
    """Count the rows of a query, and name the first rows as `bucket/key`.

    The query selects a bucket and a key, and has one placeholder, for `parameter`. A row with an
    empty key, such as the remark on a whole drive, is named by its `bucket` column alone.
    """
    with _opened() as database:
        [(count,)] = database.execute(f"SELECT COUNT(*) FROM ({query})", [parameter])  # noqa: S608
        rows = database.execute(f"{query} LIMIT {names_max}", [parameter]) if count else ()
        return Named(count, [f"{bucket}/{key}" if key else bucket for bucket, key in rows])
