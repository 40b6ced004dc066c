"""Disks for real nodes: each is a tmpfs that only the tests and their children see. Needs root."""

import os
import subprocess

import pytest


class Disks:
    def __init__(self, directory):
        self._directory, self.working = directory, []

    def new(self, count, size="8g"):
        """Return the paths of so many new disks, as `--disks` takes them."""
        for _ in range(count):
            disk = self._directory / f"disk-{len(list(self._directory.iterdir()))}"
            disk.mkdir()
            subprocess.run(
                ["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", disk], check=True
            )
            self.working.append(disk)
        return ",".join(map(str, self.working[-count:]))

    def destroy(self, *disks):
        for disk in disks:
            subprocess.run(["umount", "--lazy", disk], check=True)
            self.working.remove(disk)


@pytest.fixture
def disks(tmp_path_factory):
    assert os.geteuid() == 0, "Run this suite as root: it mounts disks."
    os.unshare(os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    found = Disks(tmp_path_factory.mktemp("disks"))
    yield found
    found.destroy(*found.working)
