"""Writes a new body to two disks at once, on a node that has no other node to give it to."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import fields
from functools import partial
from itertools import chain, count
from pathlib import Path

from rs3gw.common import database
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage.core.disk_states import DiskUse, separate_sizes
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import blobs, body_locations, disk_devices, disk_list
from rs3gw.storage.disks.blobs import StagedBody
from rs3gw.storage.disks.body_folders import Folder
from rs3gw.storage.disks.incoming_files import IncomingFile, folders_for_writing, no_disk_error
from rs3gw.storage.errors import StorageFull

Copy = tuple[Folder, Path]


def stage(
    chunks: Iterable[bytes],
    *,
    needs_both: bool,
    algorithms: Collection[str] = (),
    key: bytes | None = None,
    expected_bytes: int = 0,
) -> StagedBody:
    """Like `blobs.stage`. Without `needs_both`, one disk will do if all others have failed."""
    copies: list[Copy] = []
    sink = partial(_write, copies, expected_bytes)
    body = blobs.stage(
        chunks, algorithms=algorithms, key=key, expected_bytes=expected_bytes, sink=sink
    )
    return _StagedTwice(body, copies, needs_both=needs_both) if copies else body


def _write(copies: list[Copy], expected_bytes: int, chunks: Iterator[bytes]) -> None:
    # Each copy may try the folders of every second device, so the two never meet.
    devices = list(disk_devices.grouped(folders_for_writing()).values())
    files = [
        IncomingFile([*chain(*devices[n::2])], expected_bytes, stays_cached=not n) for n in (1, 0)
    ]

    @contextmanager
    def unless_it_fails(file: IncomingFile) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            file.discard()
            files.remove(file)
            if not files:
                raise StorageFull.because("The body cannot be written", error) from error

    try:
        for chunk in chunks:
            for file in list(files):
                with unless_it_fails(file):
                    file.write(chunk)
            del chunk
        for file in list(files):
            with unless_it_fails(file):
                copies.insert(0, file.finish())
    except BaseException:
        for file in files:
            file.discard()
        raise


class _StagedTwice(StagedBody):
    def __init__(self, body: StagedBody, copies: list[Copy], *, needs_both: bool) -> None:
        super().__init__(*(getattr(body, one.name) for one in fields(body) if one.init))
        self._copies, self._needs_both = copies, needs_both

    def install(self, *, records_later: bool = False) -> None:
        if not self._copies:
            return
        lock = NamedLock(body_locations.LOCK_NAME, f"copies {self.sha256_hex}")
        try:
            database.release_connections()
            if not lock.acquire(body_locations.LOCK_SECONDS_MAX):
                raise body_locations.BodyLocked
            self._install_both()
        except OSError as error:
            raise StorageFull.because("The body cannot be stored on two disks", error) from error
        finally:
            lock.release()
            self.discard()

    def _install_both(self) -> None:
        done, failure = [], None
        for copy in list(self._copies):
            try:
                done.append((copy[0], self._install(copy)))
            except OSError as error:
                failure = error
        if not done:
            raise failure or no_disk_error()
        if len(done) == 1:
            try:
                self._copy_again(*done[0])
            except (OSError, StorageFull):
                working = sum(size > 0 for size in separate_sizes(disk_list.all_disks()))
                if self._needs_both or working > 1:
                    raise

    def _copy_again(self, source: Folder, name: str) -> None:
        device = disk_devices.device_of(source)
        others = [one for one in folders_for_writing() if disk_devices.device_of(one) != device]
        if not others:
            raise no_disk_error()
        self._copies.append(
            blobs.copy_file(source.run(partial(source.open_file, name)), name, others)
        )
        self._install(self._copies[-1])

    def _install(self, copy: Copy) -> str:
        """Bytes that come again renew the copy on this disk, and take none from another."""
        (folder, temporary), sha256 = copy, self.sha256_hex
        working, disk = body_locations.working_ids(), disk_list.find(folder.id)
        if disk is None or not disk.is_working or disk.use == DiskUse.DRAINED:
            raise no_disk_error()
        disks = body_locations.files_of([sha256]).get(sha256, {})
        here = (piece for piece in sorted(disks) if piece.k == 1 and disks[piece] == folder.id)
        free = (Piece(1, n) for n in count() if disks.get(Piece(1, n)) not in working)
        name = (next(here, None) or next(free)).file_name(sha256)
        blobs.install_on_disk(folder, temporary, name)
        self._copies.remove(copy)
        return name

    def discard(self) -> None:
        while self._copies:
            folder, temporary = self._copies.pop()
            folder.run_later(temporary.unlink)
