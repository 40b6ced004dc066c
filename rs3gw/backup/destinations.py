"""Where backups are kept: what a destination can do, and the one for a folder."""

import errno
import math
import os
import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Protocol

from django.conf import settings

from rs3gw.backup.core.backup_format import BackupError, DamagedFile, DestinationFull
from rs3gw.common.private_file import sync_directory
from rs3gw.common.units import format_bytes
from rs3gw.storage.disks import disk_list, disk_reserve, shared_space, unused_bodies

READ_BYTES = 1024 * 1024
SPACE_CHECK_BYTES = 8 * 1024 * 1024
UNFINISHED = ".partial"
# The space that even a backup which frees room leaves free on a disk that the node writes to as
# well, as a multiple of the disk's reserve. It is more than 1, so that the node can still store
# objects.
SHARED_DISK_RESERVES = 1.5
_NO_ROOM = (errno.ENOSPC, errno.EDQUOT)
# Delays the bytes that are written; it may raise to end the write.
Throttle = Callable[[Iterable[bytes]], Iterable[bytes]]


@dataclass(frozen=True, slots=True)
class Lock:
    """The Object Lock of a file that was written at `since`, by the provider's clock."""

    mode: str
    since: datetime
    until: datetime


class Destination(Protocol):
    """A folder or a prefix in a bucket. Each method raises `BackupError`."""

    def prepare(self) -> None:
        """Check that this node can keep backups there."""

    def sizes(self, folder: str = "", suffix: str = "") -> dict[str, int]:
        """Return the size of each file at the top or in `folder/`, by its whole name."""

    def walk(self, folder: str, after: str = "") -> Iterator[tuple[str, int]]:
        """Yield the files in `folder/` and below it with their sizes, sorted by name."""

    def deleted_sizes(self, folder: str = "") -> dict[str, int]:
        """Like `sizes`, for the files behind delete markers. `read` still yields them."""

    def lock_of(self, name: str) -> Lock | None: ...

    def extend_lock(self, name: str, lock: Lock) -> float:
        """Lock a file for at least so long; return until when, or 0 if it is missing."""

    def write(self, name: str, chunks: Iterable[bytes], expected_bytes: int) -> None:
        """Write a file, which appears whole or not at all."""

    def put(self, name: str, data: bytes, *, may_use_reserve: bool = False) -> None:
        """Like `write`, for a file that is in memory. It may be in a new folder.

        Args:
            may_use_reserve: It is needed to make room on a disk that is nearly full.
        """

    def read(self, name: str, start: int = 0, end: int | None = None) -> Iterator[bytes]:
        """Yield a file, or what it has of a range; raises `DamagedFile` if it is missing."""

    def delete(self, name: str) -> None: ...

    def discard_unfinished(self, name: str) -> None:
        """Remove what a crash has left of `write`."""

    def require_room(self, size_bytes: int) -> None:
        """Refuse to begin what is known not to fit."""

    def shares_disk_with_index(self) -> bool: ...

    def shares_disk_with_node(self) -> bool: ...


class FolderDestination:
    """A folder of this machine."""

    def __init__(self, path: str, throttle: Throttle = iter) -> None:
        self._path, self._throttle = Path(path), throttle
        self._reserves: float = unused_bodies.FULL_DISK_RESERVES

    def prepare(self) -> None:
        with self._explained():
            self._require_lasting()
            # Not its parents: they are missing if a file system is not mounted.
            self._path.mkdir(mode=0o700, exist_ok=True)
            tempfile.TemporaryFile(dir=self._path).close()

    def sizes(self, folder: str = "", suffix: str = "") -> dict[str, int]:
        found = {}
        unless_new = suppress(FileNotFoundError) if folder else nullcontext()
        with self._explained(), unless_new, os.scandir(self._path / folder) as entries:
            for entry in entries:
                # Other nodes delete their files in a shared folder.
                with suppress(FileNotFoundError):
                    if entry.name.endswith(suffix) and entry.is_file(follow_symlinks=False):
                        found[folder + entry.name] = entry.stat().st_size
        return found

    def walk(self, folder: str, after: str = "") -> Iterator[tuple[str, int]]:
        names = []
        with self._explained():
            with suppress(FileNotFoundError), os.scandir(self._path / folder) as entries:
                names = [
                    folder + entry.name + ("/" if entry.is_dir(follow_symlinks=False) else "")
                    for entry in entries
                ]
            for name in sorted(names):
                if name.endswith("/") and (name > after or after.startswith(name)):
                    yield from self.walk(name, after)
                elif name > after:
                    with suppress(FileNotFoundError):
                        yield name, os.lstat(f"{self._path}/{name}").st_size

    def deleted_sizes(self, folder: str = "") -> dict[str, int]:
        return {}

    def lock_of(self, name: str) -> Lock | None:
        return None

    def extend_lock(self, name: str, lock: Lock) -> float:
        raise BackupError(f"{self._path} is a folder, which has no locks.")

    def write(self, name: str, chunks: Iterable[bytes], expected_bytes: int) -> None:
        self._write(name, chunks, next_check=0)

    def put(self, name: str, data: bytes, *, may_use_reserve: bool = False) -> None:
        for folder in reversed(Path(name).parents[:-1] or [Path()]):
            with self._explained(), suppress(FileExistsError):
                (self._path / folder).mkdir(mode=0o700)
                sync_directory(self._path / folder.parent)
        self._write(name, [data], next_check=math.inf if may_use_reserve else 0)

    def read(self, name: str, start: int = 0, end: int | None = None) -> Iterator[bytes]:
        left = math.inf if end is None else end - start
        with self._explained():
            try:
                with (self._path / name).open("rb") as file:
                    file.seek(start)
                    while chunk := file.read(int(min(READ_BYTES, left))):
                        left -= len(chunk)
                        yield chunk
            except OSError as error:
                if error.errno in (errno.ENOENT, errno.EIO):
                    raise DamagedFile(str(self._path / name)) from None
                raise

    def delete(self, name: str) -> None:
        with self._explained():
            (self._path / name).unlink(missing_ok=True)
        # The subfolders of packs go with their last file.
        with suppress(OSError):
            for folder in Path(name).parents[:-2]:
                (self._path / folder).rmdir()

    def discard_unfinished(self, name: str) -> None:
        self.delete(f"{name}{UNFINISHED}")

    def require_room(self, size_bytes: int) -> None:
        with self._explained():
            self._require_space(size_bytes)

    def shares_disk_with_index(self) -> bool:
        with self._explained():
            return self._path.stat().st_dev == Path(settings.RS3GW_DATA_DIR).stat().st_dev

    @contextmanager
    def using_reserve(self) -> Iterator[None]:
        """Let writes take the end of the disk, which backups otherwise leave free."""
        usual = self._reserves
        self._reserves = SHARED_DISK_RESERVES if self.shares_disk_with_node() else 0
        try:
            yield
        finally:
            self._reserves = usual

    def shares_disk_with_node(self) -> bool:
        """Return whether the node keeps objects or its database on this folder's file system."""
        with self._explained():
            device = shared_space.space_at(self._path).device
        used = {disk.device for disk in disk_list.all_disks()}
        return device in used or self.shares_disk_with_index()

    def _write(self, name: str, chunks: Iterable[bytes], next_check: float) -> None:
        partial = self._path / f"{name}{UNFINISHED}"
        with self._explained():
            file = os.fdopen(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")
            try:
                with file:
                    for chunk in self._throttle(chunks):
                        if file.tell() >= next_check:
                            self._require_space()
                            next_check += SPACE_CHECK_BYTES
                        file.write(chunk)
                    file.flush()
                    os.fsync(file.fileno())
                    # The check must read the disk, not the cache.
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                partial.replace(self._path / name)
                sync_directory(partial.parent)
            finally:
                partial.unlink(missing_ok=True)

    def _require_space(self, size_bytes: int = 0) -> None:
        """Leave more free than the node needs, in case it writes to the same disk."""
        disk = shutil.disk_usage(self._path)
        spare = disk.free - self._reserves * disk_reserve.reserve_bytes(disk.total)
        if spare < 0:
            raise OSError(errno.ENOSPC, "Its disk is nearly full")
        if spare < size_bytes:
            raise OSError(errno.ENOSPC, f"It needs room for {format_bytes(size_bytes)}")

    def _require_lasting(self) -> None:
        path = Path(os.path.realpath(self._path))
        disks = [disk.path for disk in disk_list.all_disks() if disk.path]
        for own in (str(settings.RS3GW_DATA_DIR), *disks):
            if path.is_relative_to(os.path.realpath(own)):
                raise BackupError(
                    f"{self._path} is inside {own}, which holds the node's data. Choose a folder "
                    "outside it, best on another disk."
                )
        if _is_private_to_service(path):
            raise BackupError(
                f"systemd deletes {self._path} when the service stops. Choose another folder, "
                "such as /var/backups/rs3gw."
            )

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            kind = DestinationFull if error.errno in _NO_ROOM else BackupError
            raise kind(
                f"{self._path} cannot be used: {error.strerror}. {self._advice(error)}"
            ) from None

    def _advice(self, error: OSError) -> str:
        if error.errno in _NO_ROOM:
            return "Make room there, keep fewer backups, or choose another destination."
        if error.errno == errno.EROFS:
            return (
                "Under systemd, use /var/backups/rs3gw, or allow this folder: create it, run "
                "`systemctl edit rs3gw-web rs3gw-worker`, add "
                f"`ReadWritePaths={self._path}` below `[Service]`, and restart both. In a "
                "container, mount a volume there."
            )
        if error.errno == errno.EACCES and os.access(self._path, os.W_OK):
            return f"Give the files in it to the node: `chown -R {os.getuid()} {self._path}`."
        if error.errno in (errno.EACCES, errno.EPERM, errno.ENOENT):
            return (
                f"Mount it, or create it for the node: `install -d -o {os.getuid()} -m 700 "
                f"{self._path}`. Under systemd it cannot be in a home directory."
            )
        return "Check that it is a folder, and that its disk works."


def _is_private_to_service(path: Path) -> bool:
    """Return whether a folder is in a temporary directory of systemd's `PrivateTmp`."""
    with suppress(OSError):
        lines = Path("/proc/self/mountinfo").read_text("utf-8", "replace").splitlines()
        mounts = {words[4]: words[3] for words in map(str.split, lines)}
        nearest = max(filter(path.is_relative_to, mounts), key=len, default="")
        return "/systemd-private-" in mounts.get(nearest, "")
    return False


def using_reserve(destination: Destination) -> AbstractContextManager[None]:
    """Return a context in which writes may use the space that backups otherwise leave free.

    This is meant for writes that free room afterwards. It has no effect on an S3 bucket.
    """
    if isinstance(destination, FolderDestination):
        return destination.using_reserve()
    return nullcontext()
