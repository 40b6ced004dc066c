"""Walks the drives of a stopped MinIO, and writes the catalog of all object versions on them.

A node that takes over such drives calls `write_catalog` at its start. The import jobs then learn
from the catalog, an SQLite file (see `minio_catalog`), what to copy.

MinIO groups its drives (together a `Volume`) into erasure sets, and stores each key on all drives
of one set. A `DriveSet` has the paths of one set's drives, with "" for a missing drive. On each
drive, the key `2024/cat.jpg` of the bucket `photos` looks like this:

    photos/2024/cat.jpg/xl.meta        a record of each version of the key
    photos/2024/cat.jpg/UUID/part.1    this drive's shard of one version's data

The scan builds a draft of the catalog, which also has a queue of unread folders:

1. `_open_draft` queues the top folder of each bucket.
2. `_read_queued_folders` takes a batch of folders from the queue, and `read_folders` reads each
   folder from all drives of its set.
3. `_scan_folders` turns what was read into catalog rows. The drives can disagree, for example if
   one is *healing*: a replacement that MinIO had not finished filling. So they vote on which
   versions exist. A version that cannot be imported gets a row with the reason, an `Obstacle`.
4. The rows are committed, and the subfolders are queued. A killed scan resumes from that commit.
5. When the queue is empty, `_publish_draft` makes the draft the catalog.

Wherever a function has the parameter `say`, that callback writes a line to the log.
"""

import math
import os
import shutil
import sqlite3
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import msgspec

from rs3gw.common import clock, path_checks
from rs3gw.common.forked_work import map_in_forks
from rs3gw.common.private_file import sync_directory
from rs3gw.importing.core import xl_meta
from rs3gw.importing.core.import_plan import METADATA_BYTES_MAX, key_problem
from rs3gw.importing.core.xl_meta import Version
from rs3gw.importing.drives import drive_reads, minio_catalog, traces
from rs3gw.importing.drives.core import agreed_versions, stored_objects
from rs3gw.importing.drives.core.agreed_versions import Agreement, Copy
from rs3gw.importing.drives.core.stored_objects import Obstacle, Unreadable
from rs3gw.importing.drives.volume import (
    DriveSet,
    Volume,
    VolumeUnusable,
    read_records,
)

# How many folders are read between two commits, and so at most read again after a kill.
FOLDERS_PER_BATCH = 4000
# A batch is shared among up to `PROCESSES` forked processes, with at least this many folders in a
# share, so that small batches need no fork.
FOLDERS_PER_PROCESS_MIN = 50
PROCESSES = 4
# The time between two lines about progress in the log.
PROGRESS_SECONDS = 5.0
# HTTP headers up to this length cannot be too long for S3, so the scan need not decode them.
_SHORT_HEADERS_BYTES = METADATA_BYTES_MAX // 4
# The metadata file that MinIO used before `xl.meta`. It cannot be read here.
_OLDER_FILE = "xl.json"
# The beginnings of file names that are MinIO's own, and so are not reported as foreign files:
# shards, and the backup of `xl.meta` with which MinIO would have undone a failed write.
_MINIO_FILE_PREFIXES = ("part.", xl_meta.FILE_NAME)
# A version's row is joined from three groups of columns:
#   bucket, key
#   version_id, modified_ns, place (the index among the key's versions, from the oldest)
#   is_delete (for a delete marker), tag (the ETag), size_bytes, obstacle ("" if there is none)
# If two sets have the same version, the newer write wins. Unreadable versions all have the id "",
# so only the newest of them keeps a row for its key.
_ADD_VERSION = (
    "INSERT INTO versions VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (bucket, key, version_id) "
    "DO UPDATE SET (modified_ns, is_delete, tag, size_bytes, obstacle) = (excluded.modified_ns, "
    "excluded.is_delete, excluded.tag, excluded.size_bytes, excluded.obstacle) "
    "WHERE excluded.modified_ns > modified_ns"
)
_ADD_FOLDER = "INSERT INTO unread_folders VALUES (?, ?, ?)"
_NEXT_FOLDERS = "SELECT rowid, * FROM unread_folders ORDER BY rowid DESC LIMIT ?"
# The keys that `update_old_catalog` reads again: those with an unreadable version, and those with
# a `LEFTOVER` remark, which tells the operator that a few drives still have a deleted version.
_MISJUDGED_KEYS = (
    "SELECT bucket, key FROM remarks WHERE kind = ? "
    "UNION SELECT bucket, key FROM versions WHERE version_id = ''"
)
Row = tuple[object, ...]
# A queued folder: the number of its erasure set, its bucket, and its path within the bucket.
Unread = tuple[int, str, bytes]


@dataclass(slots=True)
class Folder:
    """The content of one folder on one drive.

    Attributes:
        records: The key's versions according to this drive's `xl.meta`. Empty means that the drive
            has no such key. None means "unknown": the drive or the file cannot be read.
        obstacle: Why `records` is None. A missing or hanging drive has no obstacle.
        is_listed: False if the folder itself cannot be read, so that subfolders may be missing.
        folders: The names of the subfolders.
        other_files: The names of the files that MinIO did not write.
    """

    records: Copy = ()
    obstacle: Obstacle | None = None
    is_listed: bool = True
    folders: list[str] = field(default_factory=list)
    other_files: list[str] = field(default_factory=list)


def read_folder(path: str) -> Folder:
    """List a folder of one drive and read its `xl.meta`. A missing folder counts as empty."""
    found = Folder()
    try:
        with os.scandir(path) as entries:
            for entry in entries:
                # Restart the time limit after which the drive counts as hanging.
                drive_reads.note_progress()
                if entry.is_dir(follow_symlinks=False):
                    found.folders.append(entry.name)
                elif entry.name == xl_meta.FILE_NAME:
                    _read_metadata(path, found)
                elif entry.name == _OLDER_FILE:
                    found.records, found.obstacle = None, Obstacle.OLDER_FORMAT
                elif not entry.name.startswith(_MINIO_FILE_PREFIXES):
                    found.other_files.append(entry.name)
    except OSError as error:
        is_absent = isinstance(error, FileNotFoundError | NotADirectoryError)
        # A link whose target is missing, as on a disk that is not mounted, is no empty folder.
        if not is_absent or _is_broken_link(path):
            found.records, found.obstacle, found.is_listed = None, _obstacle_of(error), False
    return found


def _is_broken_link(path: str) -> bool:
    return path_checks.may_exist(Path(path)) and not path_checks.seems_to_exist(Path(path))


def read_folders(folders: Sequence[tuple[DriveSet, str]]) -> list[list[Folder]]:
    """Read each folder from all drives of its erasure set, and return one `Folder` per drive.

    Each folder is given as its set and its path relative to a drive. For a drive that is missing or
    hangs, `Folder.records` is None, because the records are not known.
    """
    unknown = partial(Folder, records=None, is_listed=False)
    reads = [
        (drive, partial(read_folder, f"{drive}/{path}") if drive else unknown)
        for drives, path in folders
        for drive in drives
    ]
    # The answers are in the order of `reads`, with None for a drive that hangs.
    answers = iter(drive_reads.read_all(reads))
    return [[next(answers) or unknown() for _ in drives] for drives, _ in folders]


def _read_metadata(path: str, found: Folder) -> None:
    """Store in `found` the records of the `xl.meta` in the folder `path`, or else the obstacle."""
    try:
        found.records = read_records(path)
    except (OSError, xl_meta.BadFormat) as error:
        found.records, found.obstacle = None, _obstacle_of(error)


def _obstacle_of(error: Exception) -> Obstacle:
    """Return the obstacle to report for an error in reading a folder or its `xl.meta`."""
    if isinstance(error, PermissionError):
        return Obstacle.FORBIDDEN
    return Obstacle.OLDER_FORMAT if isinstance(error, xl_meta.OlderFormat) else Obstacle.DAMAGED


def write_catalog(volume: Volume, before: traces.Traces, say: Callable[[str], None]) -> None:
    """Scan all drives, and replace the catalog with the result.

    Args:
        before: The drives' *traces*, read before the scan: for each drive, the time at which MinIO
            last used it. An interrupted scan is resumed only if these times are unchanged.
    """
    with closing(_open_draft(volume, before)) as database:
        [(count,)] = database.execute("SELECT COUNT(*) FROM versions")
        resumed_at = f", from version {count:,} on" if count else ""
        say(f"listing MinIO's objects{resumed_at}")
        count = _read_queued_folders(database, volume, say)
    _publish_draft()
    say(f"listed all {count:,} versions")


def update_old_catalog(volume: Volume, say: Callable[[str], None]) -> None:
    """Correct a catalog that rs3gw 0.5.0 has written, by reading some keys from the drives again.

    That release may have wrongly listed a key as unreadable, or as a `LEFTOVER`: the remains of a
    deleted version on a few drives. Reading only such keys keeps an upgraded node's start short.
    """
    _draft_path().unlink(missing_ok=True)
    _draft_path().touch(0o600)
    shutil.copyfile(minio_catalog.path(), _draft_path())
    with closing(sqlite3.connect(_draft_path())) as database:
        with database:
            keys = database.execute(_MISJUDGED_KEYS, [minio_catalog.LEFTOVER]).fetchall()
            database.execute("DELETE FROM versions WHERE version_id = ''")
            database.execute("DELETE FROM remarks WHERE kind = ?", [minio_catalog.LEFTOVER])
            for bucket, key in keys:
                folder = os.fsencode(xl_meta.folder_of(key))
                # The catalog does not say which set has the key, so queue the folder on all sets.
                queue_rows = ((number, bucket, folder) for number in range(len(volume.sets)))
                database.executemany(_ADD_FOLDER, queue_rows)
        say(f"reading again what 0.5.0 took for deleted or damaged; keys: {len(keys):,}")
        _read_queued_folders(database, volume, say)
    _publish_draft()


def _read_queued_folders(
    database: sqlite3.Connection, volume: Volume, say: Callable[[str], None]
) -> int:
    """Read all queued folders into a draft catalog, and return the draft's number of versions.

    Each batch is committed with the queue, so an interrupted scan can resume. The scan goes on
    without a drive that hangs, and raises `VolumeUnusable` if a set then lacks over half its
    drives.
    """
    [(count,)] = database.execute("SELECT COUNT(*) FROM versions")
    last_progress_at = clock.monotonic()
    # `state` is the catalog's one row of facts about the scan as a whole.
    state = minio_catalog.read_state(database)
    while batch := database.execute(_NEXT_FOLDERS, [FOLDERS_PER_BATCH]).fetchall():
        folders = [(drive_set, bucket, folder) for _, drive_set, bucket, folder in batch]
        # The batch is the end of the queue, in descending order.
        lowest_row_id, _, last_bucket, _ = batch[-1]
        rows_per_process = _scan_batch(volume, folders)
        hanging = {drive for rows in rows_per_process for drive in rows.hanging_drives}
        if hanging:
            volume = _go_on_without(hanging, volume, say)
            # Drop these drives from the catalog's traces. If such a drive answers at the next
            # start, the catalog then counts as outdated, and the drives are scanned again.
            state.traces = {
                drive: used_ns for drive, used_ns in state.traces.items() if drive not in hanging
            }
        with database:
            minio_catalog.write_state(database, state)
            database.execute("DELETE FROM unread_folders WHERE rowid >= ?", [lowest_row_id])
            for rows in rows_per_process:
                database.executemany(_ADD_VERSION, rows.versions)
                database.executemany(_ADD_FOLDER, rows.folders)
                database.executemany(minio_catalog.ADD_REMARK, rows.remarks)
                count += len(rows.versions)
        if clock.monotonic() - last_progress_at >= PROGRESS_SECONDS:
            say(f"listed {count:,} versions; now in the bucket {last_bucket}")
            last_progress_at = clock.monotonic()
    # A draft from `update_old_catalog` still has the old format number, and is up to date only now.
    state.format = minio_catalog.FORMAT
    # If too many drives of a set are missing, the scan may have overlooked whole objects. In that
    # case, record the missing drives as `hiding_drives`: drives that may hide objects.
    state.hiding_drives = sorted(volume.absent) if volume.may_hide_objects else []
    unlisted = database.execute("SELECT 1 FROM remarks WHERE kind = ?", [minio_catalog.UNLISTED])
    state.has_unlisted_folders = bool(unlisted.fetchall())
    with database:
        minio_catalog.write_state(database, state)
    return int(count)


def _go_on_without(hanging: set[str], volume: Volume, say: Callable[[str], None]) -> Volume:
    """Stop reading from the hanging drives, and return a volume in which they count as missing."""
    say(f"going on without {', '.join(sorted(hanging))}, which does not answer")
    drive_reads.give_up(hanging)
    volume = volume.without_hanging(hanging)
    for drives in volume.sets:
        missing_count = drives.count("")
        if 2 * missing_count > len(drives):
            raise VolumeUnusable(f"Too many drives do not answer: {', '.join(volume.absent)}.")
    return volume


def _draft_path() -> Path:
    """Return the path at which the catalog is built until the scan is complete."""
    return minio_catalog.path().with_suffix(".draft")


def _publish_draft() -> None:
    """Make the finished draft the catalog, atomically and durably."""
    _draft_path().replace(minio_catalog.path())
    sync_directory(_draft_path().parent)


def _open_draft(volume: Volume, before: traces.Traces) -> sqlite3.Connection:
    """Return the draft of an interrupted scan of the same drives, or else a new draft."""
    file = _draft_path()
    database = sqlite3.connect(file)
    with suppress(sqlite3.Error, ValueError, msgspec.DecodeError):
        state = minio_catalog.read_state(database)
        if (state.format, state.traces) == (minio_catalog.FORMAT, before):
            return database
    # The draft is missing, unreadable or outdated, so begin again.
    database.close()
    file.unlink(missing_ok=True)
    file.touch(0o600)
    database = sqlite3.connect(file)
    database.executescript(minio_catalog.SCHEMA)
    buckets = sorted({name for drives in volume.sets for name in _buckets_of(volume, drives)})
    with database:
        # Queue the top folder of each bucket on each set. The queue is read from its end.
        top_folders = [
            (set_number, bucket, b"")
            for bucket in reversed(buckets)
            for set_number in range(len(volume.sets))
        ]
        database.executemany(_ADD_FOLDER, top_folders)
        state = minio_catalog.State(traces=dict(before), scanned_ms=clock.now_ms(), buckets=buckets)
        state.format = minio_catalog.FORMAT
        minio_catalog.write_state(database, state)
    return database


def _buckets_of(volume: Volume, drives: DriveSet) -> list[str]:
    """Return the names of the buckets on the drives of one erasure set."""
    present = [drive for drive in drives if drive]
    answers = drive_reads.read_all(
        [(drive, partial(_folders_and_links, drive)) for drive in present]
    )
    # A drive that hangs, or has no folder at all, has no say in which buckets exist.
    folders = {drive: set(names) for drive, names in zip(present, answers, strict=True) if names}

    def is_bucket(name: str) -> bool:
        """Tell a bucket from the folder of a deleted bucket that remains on outdated drives."""
        drives_without = {drive for drive, names in folders.items() if name not in names}
        # A healing drive may just not have received the folder yet, so it does not count against
        # the bucket.
        having_count = len(folders) - len(drives_without)
        lacking_count = len(drives_without - volume.healing)
        return agreed_versions.is_bucket(having_count, lacking_count, len(drives))

    candidates = {name for names in folders.values() for name in names if not name.startswith(".")}
    return [_as_valid_utf8(name) for name in candidates - {"lost+found"} if is_bucket(name)]


def _folders_and_links(drive: str) -> list[str]:
    """Return the names of a drive's top folders, with the entries that cannot be examined."""

    def may_be_folder(path: Path) -> bool:
        try:
            return stat.S_ISDIR(path.stat().st_mode)
        except OSError:
            # `read_folder` will meet the same error, and report it.
            return True

    try:
        return [path.name for path in Path(drive).iterdir() if may_be_folder(path)]
    except OSError as error:
        raise VolumeUnusable(f"{drive} cannot be listed: {error.strerror}.") from None


@dataclass(slots=True)
class _Rows:
    """The catalog rows that one process has found in its share of a batch of folders.

    Attributes:
        versions: The rows for `_ADD_VERSION`.
        folders: The subfolders to queue, as rows for `_ADD_FOLDER`.
        remarks: Notes for the operator on what is not imported, as (kind, bucket, key or path).
        hanging_drives: The drives that have stopped answering.
    """

    versions: list[Row] = field(default_factory=list)
    folders: list[Row] = field(default_factory=list)
    remarks: list[Row] = field(default_factory=list)
    hanging_drives: list[str] = field(default_factory=list)


def _scan_batch(volume: Volume, folders: Sequence[Unread]) -> list[_Rows]:
    """Read folders in forked processes, which use several cores and keep several drives busy."""
    share_size = max(FOLDERS_PER_PROCESS_MIN, math.ceil(len(folders) / PROCESSES))
    shares = [folders[start : start + share_size] for start in range(0, len(folders), share_size)]
    read = partial(_scan_folders, volume)
    return map_in_forks(read, shares) if len(shares) > 1 else [read(folders)]


def _scan_folders(volume: Volume, folders: Sequence[Unread]) -> _Rows:
    """Read folders from the drives, and return the rows that they add to the catalog."""
    rows = _Rows()
    locations = [
        (volume.sets[set_number], f"{bucket}/{os.fsdecode(encoded_path)}")
        for set_number, bucket, encoded_path in folders
    ]
    for (set_number, bucket, encoded_path), folder_per_drive in zip(
        folders, read_folders(locations), strict=True
    ):
        folder_path = os.fsdecode(encoded_path)
        healing_indexes = volume.healing_places(volume.sets[set_number])
        agreement, obstacle = _vote_on_versions(folder_per_drive, healing_indexes)
        # The key equals the path, except that MinIO stores a key's final "/" as a special suffix.
        key = xl_meta.key_of(folder_path)
        prefix = f"{folder_path}/" if folder_path else ""
        bucket_and_key = bucket, _as_valid_utf8(key)
        # A folder that is only a prefix of other keys has no versions, and adds no rows here.
        rows.versions += (
            bucket_and_key + row for row in _version_rows(volume, bucket, key, agreement)
        )
        if obstacle:
            # The key's versions are unknown, so one row without a date stands for all of them.
            rows.versions.append(bucket_and_key + _unreadable_row(0, obstacle))
        listings = [() if folder.is_listed else None for folder in folder_per_drive]
        if obstacle and agreed_versions.is_unknown(listings, healing_indexes) and None in listings:
            rows.remarks.append((minio_catalog.UNLISTED, bucket, _as_valid_utf8(prefix)))
        if subfolders := {name for folder in folder_per_drive for name in folder.folders}:
            # Queue the subfolders, except those that hold the shards of a version.
            subfolders -= _shard_folders(agreement)
            paths = (os.fsencode(prefix + name) for name in sorted(subfolders, reverse=True))
            rows.folders += ((set_number, bucket, path) for path in paths)
        if agreement.has_leftovers:
            # A few drives still have a version that was deleted, or never completed.
            rows.remarks.append((minio_catalog.LEFTOVER, *bucket_and_key))
        for file in (file for folder in folder_per_drive for file in folder.other_files):
            rows.remarks.append((minio_catalog.OTHER_FILE, bucket, _as_valid_utf8(prefix + file)))
    rows.hanging_drives = list(filter(drive_reads.is_hanging, volume.drives))
    return rows


def _shard_folders(agreement: Agreement) -> set[str]:
    """Return the names of the subfolders that hold the shards of the agreed versions."""
    # `version.stored` says how a version's data is laid out. A delete marker has None.
    layouts = [version.stored for version, _records in agreement.versions if version.stored]
    return {xl_meta.id_text(layout.data_dir) for layout in layouts}


def _version_rows(volume: Volume, bucket: str, key: str, agreement: Agreement) -> Iterator[Row]:
    """Yield a catalog row, without bucket and key, for each readable or unreadable version."""
    for place, (version, _records) in enumerate(agreement.versions):
        try:
            yield (
                version.version_id,
                version.modified_ns,
                place,
                *_content_columns(volume, bucket, key, version),
            )
        except Unreadable as error:
            yield _unreadable_row(version.modified_ns, error.obstacle)
    # A version is doubtful if it is on too few drives to be read, and missing or healing drives may
    # be the reason. Such a version is reported as damaged, and not dismissed as a leftover.
    for version in agreement.doubtful:
        yield _unreadable_row(version.modified_ns, Obstacle.DAMAGED)


def _content_columns(volume: Volume, bucket: str, key: str, version: Version) -> Row:
    """Return a version's columns `is_delete`, `tag`, `size_bytes` and `obstacle`.

    Raises:
        Unreadable: The version cannot be imported.
    """
    if key_problem(key):
        raise Unreadable(Obstacle.NOT_ALLOWED)
    if version.stored is None:
        # The version is a delete marker.
        return True, "", 0, ""
    # This raises `Unreadable` if, for example, the data is compressed or cannot be decrypted.
    opened = stored_objects.open_object(bucket, key, version, volume.master_key)
    if len(version.stored.raw_headers) > _SHORT_HEADERS_BYTES:
        # The result is not needed: the call raises `Unreadable` for damaged or oversized metadata.
        opened.describe()
    # `listed` is the version as a listing of the bucket shows it.
    return False, opened.listed.tag, opened.listed.size_bytes, ""


def _unreadable_row(modified_ns: int, obstacle: Obstacle) -> Row:
    """Return the row, without bucket and key, of an unreadable version. S3 listings skip it."""
    # The columns: version_id, modified_ns, place, is_delete, tag, size_bytes, obstacle.
    return "", modified_ns, 0, False, "", 0, obstacle.name


def _vote_on_versions(
    folder_per_drive: Sequence[Folder], healing_indexes: Sequence[int]
) -> tuple[Agreement, Obstacle | None]:
    """Let the drives of a set vote on which versions of a key exist.

    Args:
        healing_indexes: The indexes in `folder_per_drive` of the healing drives.

    Returns:
        The `Agreement` and, if the key as a whole is unreadable, the obstacle. The agreement's
        `versions` are those that enough drives have, each paired with the drives' records of it.
    """
    records = [folder.records for folder in folder_per_drive]
    try:
        agreement = agreed_versions.agree(records, healing_indexes)
    except xl_meta.BadFormat as error:
        return Agreement(), _obstacle_of(error)
    are_most_drives_unusable = agreed_versions.is_unknown(records, healing_indexes)
    if are_most_drives_unusable and not agreement.versions:
        # The key may exist on the unusable drives, so report the first obstacle found. Missing
        # drives have none; `state.hiding_drives` warns of them for the scan as a whole.
        return agreement, next(
            (folder.obstacle for folder in folder_per_drive if folder.obstacle), None
        )
    return agreement, None


def _as_valid_utf8(name: str) -> str:
    """Replace the bytes of a file name that are not UTF-8, so that SQLite can store the name."""
    return name.encode(errors="replace").decode()
