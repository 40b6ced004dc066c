"""The folder for the index on one of the node's disks, which may hang or vanish."""

import errno
import shutil
from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice
from pathlib import Path

from rs3gw.backup.core.pack_format import PACK_BYTES
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.disk_layout import FOLDER
from rs3gw.common import path_checks
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_reserve
from rs3gw.storage.disks.body_folders import disk_folder

FILES_PER_CALL = 100


class DiskDestination(FolderDestination):
    """It leaves the work to the disk's threads, and waits with their timeout."""

    def __init__(self, disk: Disk) -> None:
        self._folder = disk_folder(disk)
        super().__init__(f"{self._folder.root}/{FOLDER}")
        self._direct = FolderDestination(str(self._path))

    def exists(self) -> bool:
        return self._run(partial(path_checks.is_dir, self._path))

    def prepare(self) -> None:
        self._run(partial(self._folder.make_directory, self._path))

    def sizes(self, folder: str = "", suffix: str = "") -> dict[str, int]:
        return self._run(partial(super().sizes, folder, suffix))

    def walk(self, folder: str, after: str = "") -> Iterator[tuple[str, int]]:
        files = self._direct.walk(folder, after)
        while some := self._run(lambda: list(islice(files, FILES_PER_CALL))):
            yield from some

    def put(self, name: str, data: bytes, *, may_use_reserve: bool = False) -> None:
        self._run(partial(super().put, name, data, may_use_reserve=may_use_reserve))

    def read(self, name: str, start: int = 0, end: int | None = None) -> Iterator[bytes]:
        yield from self._run(lambda: list(self._direct.read(name, start, end)))

    def delete(self, name: str) -> None:
        self._run(partial(super().delete, name))

    def _run[T](self, work: Callable[[], T]) -> T:
        with self._explained():
            return self._folder.run(work, size_bytes=PACK_BYTES)

    def _require_space(self, size_bytes: int = 0) -> None:
        """It may use half of the reserve, and so goes on when objects have filled the disk."""
        disk = shutil.disk_usage(Path(self._folder.root).parent)
        if 2 * (disk.free - size_bytes) < disk_reserve.reserve_bytes(disk.total):
            raise OSError(errno.ENOSPC, "Its disk is full")

    def _advice(self, error: OSError) -> str:
        return "`rs3gw disks` shows the state of that disk."
