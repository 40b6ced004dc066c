"""Removes what a killed run has left: `python -m tests.faults.chaos.lab.leftovers`.

Everything is named by the process that made it, and goes only when that process is gone.
"""

import contextlib
import re
from pathlib import Path

from tests.faults.chaos.lab.machine import group_root
from tests.faults.chaos.lab.shell import sh
from tests.helpers.servers import wait_until

NAMED = re.compile(r"^(?:chaos-)?c([0-9a-f]+)-(?:\d+|n\d+|cl)$")
DIRECTORY_MARK = "rs3gw-chaos-"


def tag_of(pid):
    """Return what the names of everything begin with that a process makes."""
    return f"c{pid:x}"


def _is_orphan(name):
    match = NAMED.match(name)
    return bool(match) and not Path(f"/proc/{int(match[1], 16)}").exists()


def _end(group):
    # Another run may be at the same.
    with contextlib.suppress(FileNotFoundError):
        (group / "cgroup.kill").write_text("1")
    wait_until(lambda: _is_removed(group), seconds=30, what=f"{group} is empty and removed")


def _is_removed(group):
    try:
        group.rmdir()
    except FileNotFoundError:
        return True
    except OSError:
        return False
    return True


def _free_disks():
    """Detach the disks whose owner is gone; its mounts may have ended with it."""
    for line in sh("losetup", "--noheadings", "--raw", "--output", "NAME,BACK-FILE").splitlines():
        device, _, image = line.partition(" ")
        owner = Path(image).parent.parent / "owner"
        is_ours = DIRECTORY_MARK in image and owner.exists()
        if is_ours and not Path("/proc", owner.read_text()).exists():
            sh("umount", "-l", device, check=False)
            sh("losetup", "-d", device, check=False)


def sweep():
    """Remove what nobody will."""
    for group in group_root().glob("chaos-c*"):
        if _is_orphan(group.name):
            _end(group)
    for namespace in Path("/run/netns").glob("c*"):
        if _is_orphan(namespace.name):
            sh("ip", "netns", "del", namespace.name, check=False)
    _free_disks()


if __name__ == "__main__":
    sweep()
