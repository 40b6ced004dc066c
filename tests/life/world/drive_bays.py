"""Drives, each a file system in memory, and the folders where they are mounted."""

import os
import shutil
import stat
from contextlib import suppress
from itertools import count
from pathlib import Path

from tests.life.world.namespaces import BIND, HOME, READ_ONLY, REMOUNT, mount, unmount

MIB = 2**20
_numbers = count(1)


class Drive:
    def __init__(self, size_mib):
        self.size_mib, self.root = size_mib, HOME / "drives" / str(next(_numbers))
        self.root.mkdir(parents=True)
        mount("none", self.root, "tmpfs", options=f"size={size_mib}m,mode=700")
        self._filler = None

    def files(self):
        return [path for path, _ in self.statuses()]

    def statuses(self):
        """Yield each file with its status, while a node may change them."""
        for folder, _, names in sorted(os.walk(self.root)):
            for path in (Path(folder, name) for name in sorted(names)):
                with suppress(FileNotFoundError):
                    if stat.S_ISREG((status := path.stat()).st_mode):
                        yield path, status

    def fill(self):
        """Let something that the node cannot see take all free space."""
        self.free()
        self._filler = os.open(self.root, os.O_TMPFILE | os.O_WRONLY)
        with suppress(OSError):
            os.posix_fallocate(self._filler, 0, shutil.disk_usage(self.root).free)

    def free(self):
        if self._filler is not None:
            os.close(self._filler)
        self._filler = None

    def snapshot(self):
        copy = Drive(self.size_mib)
        copy.roll_back_to(self)
        return copy

    def roll_back_to(self, other):
        """Files that are the same keep their inodes, as after the rollback of a volume."""
        self.free()
        for path in sorted(self.root.rglob("*"), reverse=True):
            if not (other.root / path.relative_to(self.root)).exists():
                path.rmdir() if path.is_dir() else path.unlink()
        for source in (other.root, *sorted(other.root.rglob("*"))):
            _copy(source, self.root / source.relative_to(other.root))


def _copy(source, target):
    status = source.stat()
    if source.is_dir():
        target.mkdir(exist_ok=True)
    elif not source.is_file() or (target.exists() and target.read_bytes() == source.read_bytes()):
        return
    else:
        target.write_bytes(source.read_bytes())
    for name in os.listxattr(source):
        os.setxattr(target, name, os.getxattr(source, name))
    os.chown(target, status.st_uid, status.st_gid)
    target.chmod(status.st_mode)
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


class Bay:
    """A folder for a drive. `drive` belongs there, even while it is out or another one is in."""

    def __init__(self, path, drive):
        self.path, self.drive, self.snapshot, self._is_mounted = path, drive, None, False
        path.mkdir(parents=True, exist_ok=True)
        self.mount()

    def __repr__(self):
        return str(self.path.relative_to(HOME))

    def mount(self, other=None, *, is_read_only=False):
        self.unmount()
        mount((other or self.drive).root, self.path, flags=BIND)
        if is_read_only:
            mount("none", self.path, flags=BIND | REMOUNT | READ_ONLY)
        self._is_mounted = True

    def unmount(self):
        if self._is_mounted:
            unmount(self.path)
        self._is_mounted = False

    def replace_drive(self):
        self.drive, self.snapshot = Drive(self.drive.size_mib), None
        self.mount()
