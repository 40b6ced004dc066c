"""Writes the segments of a body's files into temporary files, each on another disk.

Each segment opens its files anew, so any process of the node can write the next one, and a slow
client occupies no thread. A file is synced once, with its last segment. Until then, `held_files`
keeps Linux from forgetting a write error. `new_files` moves the complete files into place.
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

# Earlier bytes have long been handed to the disk when a large file is synced.
UNSYNCED_BYTES_MAX = 64 * 2**20
# The system takes no more than 1,024 in one call.
BUFFERS_MAX = 512


class Purpose(StrEnum):
    # A client may read it next, so the files that reads prefer stay in the page cache.
    WRITE = "write"
    # It is about to be read back, and that must come from the disk.
    REPAIR = "repair"
    # It will be deleted in a moment, at best before the disk has seen it.
    SPOOL = "spool"


class TemporaryFile(NamedTuple):
    disk: str
    name: str

    def path_in(self, folder: Folder) -> str:
        return f"{folder.root}/incoming/{self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Terms:
    """How one node is to store its files of a body.

    Attributes:
        name: The body's hash, or another text that equal bodies share: they get the same disks.
        file_bytes: The size of each file; 0 if it is not known.
        apart_from: Files that the node has already, and whose disks must get no new one.
        kept_share: The part of each disk that must stay free for clients.
        may_lose: So many of the files may be given up because their disks are slow.
    """

    name: str
    file_bytes: int
    purpose: Purpose = Purpose.WRITE
    apart_from: tuple[Piece, ...] = ()
    kept_share: float = 0.0
    may_lose: int = 0


@dataclass(slots=True)
class Written:
    """The files that have taken a segment, how many disks had no room, and the last error."""

    files: dict[Piece, TemporaryFile] = field(default_factory=dict)
    full_disks: int = 0
    error: OSError | None = None


def begin(
    segment: Segment,
    files: Collection[Piece],
    terms: Terms,
    recorded: Mapping[Piece, str] | None = None,
) -> Written:
    """Create these files with their first segment. Where a disk fails, the next one is tried.

    Args:
        recorded: The disks of the body's older files; by default, the table is asked.
    """
    written, missing = Written(), list(files)
    disk_count = len(disk_list.all_disks())
    if recorded is None:
        rows = body_locations.files_of([terms.name]) if disk_count > 1 else {}
        recorded = rows.get(terms.name, {})
    if disk_count or terms.apart_from:
        devices = _devices_for(missing, terms, recorded)
    else:
        devices = [[data_folder()]]
    while missing and devices:
        places = _assign(missing, devices, recorded)
        new = {p: TemporaryFile(own[0].id, abandoned_files.new_name()) for p, own in places.items()}
        others = [own for own in devices if own not in places.values()]
        errors = _write_all(segment, new, terms, is_new=True, has_other_disk=bool(others))
        written.files |= {piece: file for piece, file in new.items() if piece not in errors}
        for piece, error in errors.items():
            written.error = error
            if error.errno in NO_ROOM_ERRORS and (other_folders := places[piece][1:]):
                others.append(other_folders)
            else:
                written.full_disks += error.errno in NO_ROOM_ERRORS
        missing, devices = [piece for piece in missing if piece not in written.files], others
    if missing:
        written.full_disks += _known_full_disks()
        written.error = written.error or no_disk_error()
    return written


def append(segment: Segment, files: Mapping[Piece, TemporaryFile], terms: Terms) -> Written:
    """Write a later segment. They may come in any order, but that with the ending comes last."""
    errors = _write_all(segment, files, terms, is_new=False)
    return Written(
        {piece: file for piece, file in files.items() if piece not in errors},
        sum(error.errno in NO_ROOM_ERRORS for error in errors.values()),
        next(iter(errors.values()), None),
    )


def discard(files: Iterable[TemporaryFile]) -> None:
    """Delete temporary files without waiting; if a disk fails, the collector does it later."""
    for file in files:
        if folder := body_locations.folder_of(file.disk):
            folder.run_later(partial(_delete, file.path_in(folder)))


def _delete(path: str) -> None:
    """Delete a temporary file, and close it if this process holds it."""
    try:
        Path(path).unlink()
    finally:
        held_files.release(path)


def _known_full_disks() -> int:
    drives = by_drive([disk for disk in disk_list.all_disks() if disk.use == DiskUse.IN_USE])
    return sum(all(disk.state == DiskState.FULL for disk in own) for own in drives)


def _devices_for(
    files: Sequence[Piece], terms: Terms, recorded: Mapping[Piece, str]
) -> list[list[Folder]]:
    """Return the folders of each device that may take one of the files, the best device first."""
    grouped, device_of = disk_devices.grouped(folders_for_writing(terms.name)), {}
    if recorded:
        by_disk, k = disk_devices.by_disk(), files[0].k
        device_of = {piece: by_disk.get(disk) for piece, disk in recorded.items() if piece.k == k}
    closed = {device_of.get(piece) for piece in terms.apart_from}
    devices = {device: own for device, own in grouped.items() if device not in closed}
    if len(devices) <= len(files):
        return list(devices.values())
    # Any copy can take the place of another. A piece must not meet another if it can be avoided.
    shared = {device for piece, device in device_of.items() if piece.k > 1 and piece not in files}
    large = _always_needed(devices, len(files))
    ranked = sorted(devices, key=lambda device: (device in shared, device not in large))
    return [devices[device] for device in ranked]


def _always_needed(devices: Mapping[int, Sequence[Folder]], count: int) -> set[int]:
    """Chance alone would use large disks too rarely. Slow ones keep their place at the end."""
    disks = {str(n): own[0].disk for n, own in devices.items() if own[0].disk and count > 1}
    quick = {name: disk for name, disk in disks.items() if disk.state == DiskState.OK}
    by_size = always_needed({name: disk.total_bytes for name, disk in quick.items()}, count)
    by_room = always_needed({name: disk.free_bytes for name, disk in quick.items()}, count)
    # Sizes come first: while copies wait to be dropped, a disk has more room than it shows.
    return set(map(int, by_size or by_room))


def _assign(
    files: Sequence[Piece], devices: Sequence[list[Folder]], recorded: Mapping[Piece, str]
) -> dict[Piece, list[Folder]]:
    """Give each file a device. One that is written again stays where it is."""
    places, free = dict[Piece, list[Folder]](), list(devices)
    for piece in filter(recorded.__contains__, files):
        if own := next((own for own in free if recorded[piece] in {f.id for f in own}), None):
            places[piece] = own
            own.sort(key=lambda folder, disk=recorded[piece]: folder.id != disk)  # type: ignore[misc]
            free.remove(own)
    return places | dict(zip((p for p in files if p not in places), free, strict=False))


def _write_all(
    segment: Segment,
    files: Mapping[Piece, TemporaryFile],
    terms: Terms,
    *,
    is_new: bool,
    has_other_disk: bool = False,
) -> dict[Piece, OSError]:
    """Return the errors; those files are deleted."""
    jobs: dict[Piece, tuple[Folder, Callable[[], None]]] = {}
    errors: dict[Piece, OSError] = {}
    for piece, file in files.items():
        folder = body_locations.folder_of(file.disk)
        if folder is None or not folder.is_working:
            errors[piece] = no_disk_error()
        elif segment.ending and not is_new and not abandoned_files.has_live_writer(file.name):
            errors[piece] = OSError(errno.ENOENT, "a restart may have lost its first segments")
        else:
            write = _FileWrite(folder, file, piece, segment, terms)
            jobs[piece] = folder, write.create if is_new else write.append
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
            if not isinstance(error, _FileGone):
                jobs[piece][0].report_write_error(error)
    discard(files[piece] for piece in errors)
    return errors


class _FileGone(OSError):
    """The collector has deleted a temporary file, so its disk is not to blame."""


@dataclass(slots=True)
class _FileWrite:
    """One segment of one file. Its methods run in a thread of the disk."""

    folder: Folder
    file: TemporaryFile
    piece: Piece
    segment: Segment
    terms: Terms

    def create(self) -> None:
        self._require_space(max(self.terms.file_bytes, self.segment.size_bytes))
        path = self.file.path_in(self.folder)
        create = partial(os.open, path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        self._write(self.folder.create_in(path.rpartition("/")[0], create), is_new=True)

    def append(self) -> None:
        self._require_space(self.segment.size_bytes)
        try:
            descriptor = os.open(self.file.path_in(self.folder), os.O_WRONLY)
        except FileNotFoundError:
            self.folder.require_mounted()
            raise _FileGone(errno.ENOENT, "its temporary file is gone") from None
        self._write(descriptor, is_new=False)

    def _require_space(self, size_bytes: int) -> None:
        if size_bytes:
            disk_reserve.require_space(self.folder.root, size_bytes, self.terms.kept_share)

    def _write(self, descriptor: int, *, is_new: bool) -> None:
        """Write the segment and close the descriptor. The last segment also syncs the file."""
        start, end = self.segment.offset, self.segment.offset + self.segment.size_bytes
        path = self.file.path_in(self.folder)
        with io.FileIO(descriptor, "wb") as file:
            _write_at(descriptor, self.segment.data[self.piece], start)
            if self.segment.ending:
                self._finish(file, self.segment.ending, end)
                if not is_new:
                    held_files.release(path)
                return
            if is_new:
                held_files.hold(path, descriptor)
            if not held_files.is_held(path, descriptor):
                # Once the file is closed, Linux may forget that it failed to write these bytes.
                os.fdatasync(descriptor)
            if self.terms.purpose is not Purpose.SPOOL:
                writeback.start_writeback(descriptor, start, end)
                if not self._stays_cached:
                    writeback.drop_written_pages(descriptor, start, end)

    def _finish(self, file: io.FileIO, ending: Ending, size_bytes: int) -> None:
        if os.fstat(file.fileno()).st_size != size_bytes:
            raise _FileGone(errno.EIO, "its temporary file has the wrong size")
        if header := ending.headers.get(self.piece):
            _write_at(file.fileno(), [header], 0)
        if ending.sums:
            file_sums.store_sums(file, ending.sums)
        if not self.segment.size_bytes:
            # The collector counts a file's grace period from its last write.
            os.utime(file.fileno())
        # A failed sync is never tried again on the same file.
        os.fsync(file.fileno())
        if not self._stays_cached:
            with suppress(OSError):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    @property
    def _stays_cached(self) -> bool:
        is_read_first = self.piece == WHOLE or 1 < self.piece.k > self.piece.number
        return is_read_first and self.terms.purpose is not Purpose.REPAIR


def _write_at(descriptor: int, parts: Sequence[Block], offset: int) -> None:
    if len(parts) > BUFFERS_MAX:
        parts = [b"".join(parts)]
    done_bytes = os.pwritev(descriptor, parts, offset)
    if done_bytes < sum(map(len, parts)):
        # The next call tells why.
        _write_at(descriptor, [b"".join(parts)[done_bytes:]], offset + done_bytes)
