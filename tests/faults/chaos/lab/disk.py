"""A node's disk: an ext4 image on a loop device, which can fill up, lose power and be replaced.

A loss of power is the file system's own shutdown: from that instant nothing reaches the disk that
had not been synced. After the next mount a node finds what a real power cut would have left.
"""

import contextlib
import fcntl
import itertools
import os
import shutil
import struct
from pathlib import Path

from tests.faults.chaos.lab.shell import sh
from tests.helpers.servers import wait_until

FS_IOC_SHUTDOWN = (2 << 30) | (4 << 16) | (ord("X") << 8) | 125
NO_LOG_FLUSH = 2
BALLOON_CHUNKS_BYTES = (1 << 26, 1 << 20, 1 << 12)


class Disk:
    """A disk of `size_mib`, mounted at a directory."""

    def __init__(self, image, mount_point, size_mib=128):
        self.image, self.mount_point, self.size_mib = Path(image), Path(mount_point), size_mib
        self._loop = None
        self._balloon = self.mount_point / "balloon"
        self._crowd = self.mount_point / "crowd"

    def create(self):
        """Make the image and mount it."""
        self.mount_point.mkdir(parents=True)
        with self.image.open("wb") as file:
            file.truncate(self.size_mib << 20)
        self._loop = sh("losetup", "-f", "--show", str(self.image))
        self._format()

    def _format(self):
        sh("mkfs.ext4", "-q", "-F", self._loop)
        self.mount()

    def mount(self):
        """Mount it again."""
        sh("mount", "-t", "ext4", self._loop, str(self.mount_point))

    def unmount(self):
        """Unmount it; the node's processes must be gone."""
        wait_until(self._try_unmount, seconds=10, what=f"{self.mount_point} can be unmounted")
        busy = Path("/sys/fs/ext4") / Path(self._loop).name
        wait_until(lambda: not busy.exists(), seconds=10, what=f"{self._loop} is free")

    def _try_unmount(self):
        sh("umount", str(self.mount_point), check=False)
        return not os.path.ismount(self.mount_point)

    def cut_power(self):
        """Let nothing more reach the disk."""
        fd = os.open(self.mount_point, os.O_RDONLY)
        try:
            fcntl.ioctl(fd, FS_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(fd)

    def pull(self):
        """Take it out while it is in use: open files fail, and its folder is empty."""
        self.cut_power()
        sh("umount", "-l", str(self.mount_point))

    def freeze(self):
        """Let every write hang, in a way that no signal ends, until `thaw`."""
        sh("fsfreeze", "--freeze", str(self.mount_point))

    def thaw(self):
        if os.path.ismount(self.mount_point):
            sh("fsfreeze", "--unfreeze", str(self.mount_point), check=False)

    def fill(self):
        """Take all the room there is, without writing it."""
        end_bytes = 0
        with self._balloon.open("wb") as file:
            for size_bytes in BALLOON_CHUNKS_BYTES:
                try:
                    while True:
                        os.posix_fallocate(file.fileno(), end_bytes, size_bytes)
                        end_bytes += size_bytes
                except OSError:
                    continue

    def use_up_names(self):
        """Take all inodes: there is room, and no file can be made."""
        self._crowd.mkdir()
        with contextlib.suppress(OSError):
            for number in itertools.count():
                (self._crowd / str(number)).touch()

    def free(self):
        """Give the room and the inodes back."""
        self._balloon.unlink(missing_ok=True)
        shutil.rmtree(self._crowd, ignore_errors=True)

    def wipe(self):
        """Replace it by an empty one."""
        self.unmount()
        self._format()

    def destroy(self):
        """Unmount it and remove the image."""
        if os.path.ismount(self.mount_point):
            sh("umount", "-l", str(self.mount_point), check=False)
        if self._loop:
            sh("losetup", "-d", self._loop, check=False)
        self.image.unlink(missing_ok=True)
