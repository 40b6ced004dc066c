"""Writes and reads the files of the journal on one disk.

The journal is a log of changed database rows. A node writes it to several of the disks that store
its objects, so that it can recover a lost database. The module `writing` appends to the journal,
and `replay` reads it during a recovery.

The journal's files are called *segments*. They lie in `index/journal-<key ID>/` below the node's
directory on the disk (a `Folder`), where the key is the one that encrypts them. Each process
appends to a segment of its own. A segment is never continued after a failed write, so only its end
can be half written.

A segment is a series of encrypted *records*, each with a batch of changes. Every change has a
*position*, a number that only grows, and a record's `span` is the range of its positions. So the
records carry their own order, and segments can have random names.
"""

import errno
import os
import secrets
import shutil
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from rs3gw.backup.core import journal_format
from rs3gw.backup.core.journal_format import Record
from rs3gw.backup.disk_layout import FOLDER, JOURNAL, files_on
from rs3gw.common.private_file import sync_directory
from rs3gw.storage.disks import disk_probes, disk_reserve
from rs3gw.storage.disks.body_folders import Folder, disk_folder

SUFFIX = ".segment"
# The suffix of an empty marker file, which says that the disk was "passed over": a write to it has
# failed or was too slow, and the node has continued the journal without this disk.
PASSED_OVER_SUFFIX = ".passed-over"
# The size at which a process begins a new segment. A reader holds a whole segment in memory.
SEGMENT_BYTES = 16 * 2**20
# Every disk has a small reserve of free space, which objects and backups normally leave alone. The
# journal leaves only this fraction of the reserve free, so it goes on when the disk is otherwise
# full.
RESERVE_KEPT = 0.25
# The number of bytes that may be appended before the disk's free space is checked again.
UNCHECKED_BYTES = 128 * 1024


def folder_name(key_id: str) -> str:
    """Return the name of the folder for the segments that are encrypted with the key `key_id`."""
    return f"{JOURNAL}{key_id}"


def key_id_of(record: Record) -> str:
    """Return the ID of the key that has encrypted a record, from the name of its folder."""
    return Path(record.file).parent.name.removeprefix(JOURNAL)


class Segment:
    """A new file of the journal, which the first `append` creates.

    `append` has no timeout. Call it in a thread that can be abandoned if the disk hangs.
    """

    def __init__(self, folder: Folder, key_id: str) -> None:
        self._folder = folder
        self._path = _new_path(folder, key_id, SUFFIX)
        self._size_bytes = 0
        # The size up to which the file may grow before the disk's free space is checked again.
        self._checked_up_to_bytes = 0

    @property
    def is_full(self) -> bool:
        return self._size_bytes >= SEGMENT_BYTES

    def append(self, records: bytes) -> None:
        """Append encrypted records, and return when they are durable; raise `OSError` otherwise.

        The file is not kept open between appends, so that its disk can be unmounted.
        """
        is_new = self._size_bytes == 0
        # Padding to whole blocks keeps these records intact if a crash interrupts the next append.
        data = journal_format.padded(records)
        size_after_bytes = self._size_bytes + len(data)
        if size_after_bytes > self._checked_up_to_bytes:
            self._require_room(len(data))
            self._checked_up_to_bytes = size_after_bytes + UNCHECKED_BYTES
        if is_new:
            self._folder.make_directory(self._path.parent)
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL if is_new else os.O_WRONLY
        descriptor = os.open(self._path, flags, 0o600)
        try:
            written_bytes = os.pwrite(descriptor, data, self._size_bytes)
            if written_bytes < len(data):
                raise OSError(errno.ENOSPC, "Its disk is full")
            os.fdatasync(descriptor)
        finally:
            os.close(descriptor)
        if is_new:
            sync_directory(self._path.parent)
        self._size_bytes += len(data)

    def _require_room(self, size_bytes: int) -> None:
        """Raise `OSError` if `size_bytes` more would take space that the journal leaves free."""
        disk = shutil.disk_usage(self._folder.root)
        kept_free_bytes = RESERVE_KEPT * disk_reserve.reserve_bytes(disk.total)
        if disk.free - size_bytes < kept_free_bytes:
            raise OSError(errno.ENOSPC, "Its disk is full")


def mark_passed_over(folder: Folder, key_id: str) -> None:
    """Leave a marker on a disk, which tells a recovery that later records may be missing there.

    The disk has just failed a write or been slow, so this call may fail too. The journal then goes
    on without the marker. A missing marker therefore does not prove that a disk has all records.
    """
    path = _new_path(folder, key_id, PASSED_OVER_SUFFIX)
    folder.make_directory(path.parent)
    path.touch(0o600)
    sync_directory(path.parent)


def _new_path(folder: Folder, key_id: str, suffix: str) -> Path:
    """Return a path with a random name in the journal's folder on a disk."""
    return Path(folder.root, FOLDER, folder_name(key_id), secrets.token_hex(8) + suffix)


@dataclass(slots=True)
class OnDisk:
    """What one disk has of the journal.

    Attributes:
        records: The intact records of all segments, in no particular order.
        damaged: The paths of the segments that cannot be read, or that have bad bytes other than
            those of an append that a crash has interrupted.
        may_lack_end: Whether the newest records may be missing here: the disk has a "passed over"
            marker, or a segment cannot be read or has a garbled end. A recovery then does not
            accept this disk as proof of where the journal ends.
    """

    records: list[Record] = field(default_factory=list)
    damaged: list[str] = field(default_factory=list)
    may_lack_end: bool = False

    def last_position(self) -> int:
        """Return the position at which the newest record ends; 0 without records."""
        return max((record.span.last for record in self.records), default=0)


def read_disk(path: str, key_ids: Iterable[str] = ("*",)) -> OnDisk:
    """Find the intact records and the damaged segments on the disk at `path`.

    Args:
        key_ids: The IDs of the encryption keys whose segments are read; by default all keys.

    Raises:
        OSError: The disk does not answer.
    """
    on_disk = OnDisk()
    # `run_on_disk` calls a function that accesses the disk, and raises `OSError` if the disk hangs.
    # Its `size_bytes` says how much the function may read: a larger read gets more time.
    run_on_disk = disk_folder(disk_probes.new_disk(path)).run
    for key_id in key_ids:
        # The default ID "*" makes this glob pattern match the folders of all keys.
        pattern = f"{folder_name(key_id)}/*"
        for file in run_on_disk(partial(files_on, path, pattern)):
            if file.suffix == PASSED_OVER_SUFFIX:
                on_disk.may_lack_end = True
            elif file.suffix == SUFFIX:
                records, is_damaged, lacks_end = run_on_disk(
                    partial(_scan_segment, file), size_bytes=SEGMENT_BYTES
                )
                on_disk.records += records
                if is_damaged:
                    on_disk.damaged.append(str(file))
                on_disk.may_lack_end |= lacks_end
    return on_disk


def _scan_segment(file: Path) -> tuple[list[Record], bool, bool]:
    """Return a segment's intact records, whether it is damaged, and whether its end is lost."""
    try:
        data = file.read_bytes()
    except FileNotFoundError:
        # A new backup may have deleted the segment meanwhile, which is no damage.
        return [], False, False
    except OSError:
        return [], True, True
    records, has_gap = journal_format.scan(str(file), data)
    is_garbled = journal_format.has_garbled_end(data, records)
    return records, has_gap or is_garbled, is_garbled


def read_record(record: Record) -> bytes:
    """Read a record's bytes, still encrypted. A `Record` holds only their location."""
    with open(record.file, "rb", buffering=0) as file:  # noqa: PTH123  (a `Path` costs too much)
        return os.pread(file.fileno(), record.size_bytes, record.offset)
