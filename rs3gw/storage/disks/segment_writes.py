"""Writes a node's copies or erasure-coded pieces of an object into temporary files on its disks.

The bytes of an object (its *body*) arrive over time, so the files are written in steps. A `Segment`
has the next bytes for each file. For example, a node that is to store two pieces of an upload does
this:

1. `begin` chooses two disks, creates a file on each, and writes the first segment.
2. `append` writes each further segment. The last segment has an `ending` with the final headers and
   checksums, and syncs the files.
3. The module `new_files` moves the complete files into place, or `discard` deletes them. The
   garbage collector deletes files that are abandoned.

Each file is identified by a `Piece`. It is a whole copy if its `k` is 1, and otherwise a piece of
an erasure code in which any `k` pieces restore the body.

A *disk* is a directory that the node was given for its files, and a `Folder` gives access to it.
Disks that fail together, such as two partitions of one drive, form a *device*. In this module a
device is a `list[Folder]`. A device gets at most one of the new files.

Each segment opens the files anew, so any process of the node can write the next segment, and a slow
client occupies no thread. But Linux may forget the write errors of a file that nobody has open. So
the process that creates a file also *holds* it: `held_files` keeps one more descriptor open until
the file is complete.
"""

import errno
import io
import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import NamedTuple

from rs3gw.storage.core.disk_choice import always_needed
from rs3gw.storage.core.disk_states import DiskState, DiskUse, by_drive
from rs3gw.storage.core.file_segments import Ending, Segment
from rs3gw.storage.core.pieces import WHOLE, Block, Piece
from rs3gw.storage.disks import (
    abandoned_files,
    body_locations,
    disk_devices,
    disk_list,
    disk_reserve,
    file_sums,
    held_files,
    parallel_disks,
    writeback,
)
from rs3gw.storage.disks.body_folders import Folder, data_folder
from rs3gw.storage.disks.incoming_files import folders_for_writing, no_disk_error
from rs3gw.storage.errors import NO_ROOM_ERRORS

# The most bytes that the final sync of a file is expected to write, which sets its time limit. The
# earlier bytes of a large file have long been handed to the disk by then.
UNSYNCED_BYTES_MAX = 64 * 2**20
# The most buffers that one call of `pwritev` gets. The kernel takes no more than 1,024.
BUFFERS_MAX = 512


class Purpose(StrEnum):
    """Why a file is written, which decides how it uses the page cache."""

    # A client may read it next, so the files that reads prefer stay in the page cache.
    WRITE = "write"
    # A repair writes the file. It is read back next, and that read must come from the disk.
    REPAIR = "repair"
    # The file only buffers an upload. It is deleted soon, so no early writeback is started.
    SPOOL = "spool"


class TemporaryFile(NamedTuple):
    """A file that is being written: the ID of its disk, and its name in the folder `incoming`."""

    disk: str
    name: str

    def path_in(self, folder: Folder) -> str:
        return f"{folder.root}/incoming/{self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """The options for writing one node's files of a body.

    Attributes:
        name: The body's hash, or a substitute while the hash is not known. It seeds the random
            order of the disks, so that equal names get the same disks.
        file_bytes: The size of each file; 0 if it is not known.
        apart_from: Existing files of the body on this node, whose devices must get no new file.
        kept_share: The fraction of each disk that a repair must leave free for the writes of
            clients, on top of the space that every disk keeps free (its reserve).
        may_lose: How many of the files the caller can do without. The write need not wait long for
            that many slow disks.
    """

    name: str
    file_bytes: int
    purpose: Purpose = Purpose.WRITE
    apart_from: tuple[Piece, ...] = ()
    kept_share: float = 0.0
    may_lose: int = 0


@dataclass(slots=True)
class Written:
    """The result of writing one segment.

    Attributes:
        files: The files to which the segment was written.
        full_disks: How many devices had no room.
        error: One of the errors that occurred, or None. `begin` may have written all files despite
            an error, by using other disks.
    """

    files: dict[Piece, TemporaryFile] = field(default_factory=dict)
    full_disks: int = 0
    error: OSError | None = None


def begin(
    segment: Segment,
    files: Collection[Piece],
    terms: Terms,
    recorded: Mapping[Piece, str] | None = None,
) -> Written:
    """Choose a disk for each file, create the file there, and write the first segment.

    The files are written in rounds. A round gives each unwritten file an unused device, and tries
    the first disk of that device. A file that fails is tried again in the next round:

    - If the disk had no room, the other disks of its device can still be used.
    - After any other error, the whole device is given up.

    Errors of disks are not raised; the result lacks the files that no disk has taken.

    Args:
        recorded: Where the node's existing files of the body are: the disk's ID for each file. A
            file that is written again stays on its disk if it can. A file of `terms.apart_from`
            counts only if it is listed here. By default, a node with several disks looks
            `terms.name` up in the database.
    """
    written, unwritten_pieces = Written(), list(files)
    disk_count = len(disk_list.all_disks())
    if recorded is None:
        # The existing files only guide the choice among disks, so a single disk needs no query.
        locations = body_locations.files_of([terms.name]) if disk_count > 1 else {}
        recorded = locations.get(terms.name, {})
    if disk_count or terms.apart_from:
        unused_devices = _candidate_devices(unwritten_pieces, terms, recorded)
    else:
        # A node without disks stores bodies in its data directory. Only `terms.apart_from` could
        # rule that directory out, and it lists no files here.
        unused_devices = [[data_folder()]]
    while unwritten_pieces and unused_devices:
        device_by_piece = _assign_devices(unwritten_pieces, unused_devices, recorded)
        attempted_files = {
            piece: TemporaryFile(device[0].id, abandoned_files.new_name())
            for piece, device in device_by_piece.items()
        }
        spare_devices = [
            device for device in unused_devices if device not in device_by_piece.values()
        ]
        errors = _write_all(
            segment, attempted_files, terms, is_new=True, has_other_disk=bool(spare_devices)
        )
        written.files |= {
            piece: file for piece, file in attempted_files.items() if piece not in errors
        }
        for piece, error in errors.items():
            written.error = error
            if error.errno in NO_ROOM_ERRORS:
                # A device counts as full only when none of its disks is left to try.
                rest_of_device = device_by_piece[piece][1:]
                if rest_of_device:
                    spare_devices.append(rest_of_device)
                else:
                    written.full_disks += 1
        unwritten_pieces = [piece for piece in unwritten_pieces if piece not in written.files]
        unused_devices = spare_devices
    if unwritten_pieces:
        # Disks that were known to be full were never tried, so the loop has not counted them.
        written.full_disks += _count_full_devices()
        written.error = written.error or no_disk_error()
    return written


def append(segment: Segment, files: Mapping[Piece, TemporaryFile], terms: Terms) -> Written:
    """Write a further segment to the files that `begin` has created.

    The segments may come in any order, except that the final segment, which has the ending, must be
    written last. A file whose write fails is deleted, and is missing in the result.
    """
    errors = _write_all(segment, files, terms, is_new=False)
    return Written(
        files={piece: file for piece, file in files.items() if piece not in errors},
        full_disks=sum(error.errno in NO_ROOM_ERRORS for error in errors.values()),
        error=next(iter(errors.values()), None),
    )


def discard(files: Iterable[TemporaryFile]) -> None:
    """Delete temporary files without waiting; the garbage collector deletes any leftovers."""
    for file in files:
        if folder := body_locations.folder_of(file.disk):
            folder.run_later(partial(_delete, file.path_in(folder)))


def _delete(path: str) -> None:
    """Delete a temporary file, and close the descriptor that `held_files` may keep for it."""
    try:
        Path(path).unlink()
    finally:
        held_files.release(path)


def _count_full_devices() -> int:
    """Return the number of devices in use whose disks are all marked as full."""
    # `by_drive` groups the disks into devices.
    devices = by_drive([disk for disk in disk_list.all_disks() if disk.use == DiskUse.IN_USE])
    return sum(all(disk.state == DiskState.FULL for disk in disks) for disks in devices)


def _candidate_devices(
    new_pieces: Sequence[Piece], terms: Terms, recorded: Mapping[Piece, str]
) -> list[list[Folder]]:
    """Return the devices that may take the new files, in the order in which to try them.

    The basic order is that of `folders_for_writing`: random, weighted by free space, and with slow
    disks last. If there are more devices than files, two rules take priority over that order:

    1. Devices that already have another piece of the body come last. Whole copies do not count,
       because any copy can take the place of another.
    2. Apart from that, oversized devices come first (see `_oversized_devices`).
    """
    devices_by_id = disk_devices.grouped(folders_for_writing(terms.name))
    # Find the devices of the body's existing files. Only files with the same `k` as the new files
    # matter, because pieces of different codes cannot be combined to restore the body.
    device_id_by_piece = {}
    if recorded:
        device_id_by_disk = disk_devices.by_disk()
        k = new_pieces[0].k
        device_id_by_piece = {
            piece: device_id_by_disk.get(disk_id)
            for piece, disk_id in recorded.items()
            if piece.k == k
        }
    forbidden_ids = {device_id_by_piece.get(piece) for piece in terms.apart_from}
    allowed_devices = {
        device_id: device
        for device_id, device in devices_by_id.items()
        if device_id not in forbidden_ids
    }
    if len(allowed_devices) <= len(new_pieces):
        return list(allowed_devices.values())
    ids_with_other_piece = {
        device_id
        for piece, device_id in device_id_by_piece.items()
        if piece.k > 1 and piece not in new_pieces
    }
    oversized_ids = _oversized_devices(allowed_devices, len(new_pieces))
    ranked_ids = sorted(
        allowed_devices,
        key=lambda device_id: (device_id in ids_with_other_piece, device_id not in oversized_ids),
    )
    return [allowed_devices[device_id] for device_id in ranked_ids]


def _oversized_devices(devices: Mapping[int, Sequence[Folder]], file_count: int) -> set[int]:
    """Return the IDs of the devices that are so large that each needs a file of every body.

    For example, with two files per body and devices of 1, 1 and 2 TB, the large device needs a file
    of every body. A random choice would pick it too rarely, and the small devices would fill up
    first. A device whose disk is slow is never returned, so that it is not preferred.
    """
    if file_count <= 1:
        return set()
    # A device is judged by its first disk; the data directory has no `disk`, and is left out. The
    # keys are the devices' IDs as strings, because `always_needed` takes and returns strings.
    first_disks = {
        str(device_id): device[0].disk for device_id, device in devices.items() if device[0].disk
    }
    healthy_disks = {key: disk for key, disk in first_disks.items() if disk.state == DiskState.OK}
    by_total_size = always_needed(
        {key: disk.total_bytes for key, disk in healthy_disks.items()}, file_count
    )
    by_free_space = always_needed(
        {key: disk.free_bytes for key, disk in healthy_disks.items()}, file_count
    )
    # Go by the total sizes if they single a device out. The free space is less reliable, because
    # files that wait to be deleted make a disk look fuller than it is.
    return set(map(int, by_total_size or by_free_space))


def _assign_devices(
    pieces: Sequence[Piece], devices: Sequence[list[Folder]], recorded: Mapping[Piece, str]
) -> dict[Piece, list[Folder]]:
    """Return a different device for each file; the last files get none if there are too few.

    A file that is written again gets the device that has its `recorded` disk, and that device's
    list is reordered in place. The other files get the remaining devices in order.
    """
    device_by_piece: dict[Piece, list[Folder]] = {}
    unassigned_devices = list(devices)
    for piece in pieces:
        if piece not in recorded:
            continue
        disk_id = recorded[piece]
        for device in unassigned_devices:
            # A folder has the ID of its disk.
            folder_ids = [folder.id for folder in device]
            if disk_id in folder_ids:
                # Move the recorded disk to the front of its device, so that it is tried first.
                device.insert(0, device.pop(folder_ids.index(disk_id)))
                device_by_piece[piece] = device
                unassigned_devices.remove(device)
                break
    unplaced = [piece for piece in pieces if piece not in device_by_piece]
    device_by_piece.update(zip(unplaced, unassigned_devices, strict=False))
    return device_by_piece


def _write_all(
    segment: Segment,
    files: Mapping[Piece, TemporaryFile],
    terms: Terms,
    *,
    is_new: bool,
    has_other_disk: bool = False,
) -> dict[Piece, OSError]:
    """Write a segment to the files, delete the files that fail, and return their errors.

    Args:
        is_new: Whether the files are to be created.
        has_other_disk: Whether the caller can try another disk, and so can give a slow one up.
    """
    jobs: dict[Piece, tuple[Folder, Callable[[], None]]] = {}
    errors: dict[Piece, OSError] = {}
    for piece, file in files.items():
        folder = body_locations.folder_of(file.disk)
        if folder is None or not folder.is_working:
            errors[piece] = no_disk_error()
        elif segment.ending and not is_new and not abandoned_files.has_live_writer(file.name):
            # The file's name identifies the process that created and held it. That process has
            # ended, so a write error may have been forgotten. The file must not be completed.
            errors[piece] = OSError(errno.ENOENT, "a restart may have lost its first segments")
        else:
            write = _FileWrite(folder, file, piece, segment, terms)
            jobs[piece] = folder, write.create if is_new else write.append
    # `run` uses `size_bytes` only for the time limit of each write. The last segment needs more
    # time, because it also syncs earlier bytes.
    synced_bytes = min(segment.offset, UNSYNCED_BYTES_MAX) if segment.ending else 0
    results = parallel_disks.run(
        jobs,
        size_bytes=segment.size_bytes + synced_bytes,
        may_lose=max(0, terms.may_lose - len(errors)),
        has_other_disk=has_other_disk,
    )
    for piece, error in results.items():
        if error is not None:
            errors[piece] = error
            # A missing or truncated temporary file does not count against its disk.
            if not isinstance(error, _TemporaryFileLost):
                failed_folder, _ = jobs[piece]
                failed_folder.report_write_error(error)
    discard(files[piece] for piece in errors)
    return errors


class _TemporaryFileLost(OSError):
    """A temporary file is gone or has the wrong size; this does not count against its disk.

    The garbage collector may have deleted the file.
    """


@dataclass(slots=True)
class _FileWrite:
    """The write of one segment to one file. `parallel_disks` runs it in a thread of the disk."""

    folder: Folder
    file: TemporaryFile
    piece: Piece
    segment: Segment
    terms: Terms

    def create(self) -> None:
        """Create the file and write its first segment, if the disk has room for the whole file."""
        self._require_space(max(self.terms.file_bytes, self.segment.size_bytes))
        path = self.file.path_in(self.folder)
        directory, _, _ = path.rpartition("/")
        open_new = partial(os.open, path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        # `create_in` calls `open_new`, and makes the directory if that is missing.
        descriptor = self.folder.create_in(directory, open_new)
        self._write(descriptor, is_new=True)

    def append(self) -> None:
        """Write a further segment to the existing file."""
        self._require_space(self.segment.size_bytes)
        try:
            descriptor = os.open(self.file.path_in(self.folder), os.O_WRONLY)
        except FileNotFoundError:
            # If the whole disk is gone, raise that error instead.
            self.folder.require_mounted()
            raise _TemporaryFileLost(errno.ENOENT, "its temporary file is gone") from None
        self._write(descriptor, is_new=False)

    def _require_space(self, size_bytes: int) -> None:
        """Raise `OSError` unless the disk has room for `size_bytes` beside its reserve."""
        if size_bytes:
            disk_reserve.require_space(self.folder.root, size_bytes, self.terms.kept_share)

    def _write(self, descriptor: int, *, is_new: bool) -> None:
        """Write the segment, sync the file if necessary, and close the descriptor.

        A held file is synced only with its last segment. A file that no process holds is synced
        after every segment, because Linux may forget its write errors once it is closed.
        """
        start, end = self.segment.offset, self.segment.offset + self.segment.size_bytes
        path = self.file.path_in(self.folder)
        with io.FileIO(descriptor, "wb") as file:
            _write_at(descriptor, self.segment.data[self.piece], start)
            if self.segment.ending:
                self._finish(file, self.segment.ending, end)
                # A new file was never held. If another process holds the file, `release` does
                # nothing, and that process closes the file later by itself.
                if not is_new:
                    held_files.release(path)
                return
            if is_new:
                # `hold` keeps a duplicate of the descriptor, if the process has one to spare.
                held_files.hold(path, descriptor)
            # `is_held` asks about all processes of the node: the holder has a lock on the file.
            if not held_files.is_held(path, descriptor):
                os.fdatasync(descriptor)
            if self.terms.purpose is not Purpose.SPOOL:
                # Let the kernel begin to write now, so that the final sync has little left to do.
                writeback.start_writeback(descriptor, start, end)
                if not self._stays_cached:
                    writeback.drop_written_pages(descriptor, start, end)

    def _finish(self, file: io.FileIO, ending: Ending, size_bytes: int) -> None:
        """Check the complete file's size, store its final header and checksums, and sync it."""
        if os.fstat(file.fileno()).st_size != size_bytes:
            raise _TemporaryFileLost(errno.EIO, "its temporary file has the wrong size")
        # The first segment wrote a provisional header, which may have to be overwritten.
        if header := ending.headers.get(self.piece):
            _write_at(file.fileno(), [header], 0)
        if ending.sums:
            file_sums.store_sums(file, ending.sums)
        if not self.segment.size_bytes:
            # The garbage collector spares a file for some time after its last write. An empty
            # segment writes nothing, so renew the file's time here.
            os.utime(file.fileno())
        # A failed sync is never tried again, because Linux may then report success for lost bytes.
        os.fsync(file.fileno())
        if not self._stays_cached:
            with suppress(OSError):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    @property
    def _stays_cached(self) -> bool:
        """Whether the file should stay in the page cache, because a client may read it soon."""
        # Reads prefer the first whole copy (`WHOLE`), and the first `k` pieces, which need no
        # decoding.
        is_data_piece = self.piece.k > 1 and self.piece.number < self.piece.k
        is_read_first = self.piece == WHOLE or is_data_piece
        return is_read_first and self.terms.purpose is not Purpose.REPAIR


def _write_at(descriptor: int, parts: Sequence[Block], offset: int) -> None:
    """Write all buffers in `parts` to a file, one after the other, starting at `offset`."""
    if len(parts) > BUFFERS_MAX:
        parts = [b"".join(parts)]
    done_bytes = os.pwritev(descriptor, parts, offset)
    if done_bytes < sum(map(len, parts)):
        # A short write gives no reason. Writing the rest either succeeds or raises the error.
        _write_at(descriptor, [b"".join(parts)[done_bytes:]], offset + done_bytes)
