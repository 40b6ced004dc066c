"""Makes loop devices as slow as hard disks, for the processes of a control group. Needs root."""

import os
from contextlib import contextmanager
from pathlib import Path

GROUPS = Path("/sys/fs/cgroup/blkio")
LIMITS = {"bps": 50_000_000, "iops": 150}


def require_groups(parser):
    if not os.access(GROUPS, os.W_OK):
        parser.error(f"it needs root, and control groups of version 1 at {GROUPS}")


@contextmanager
def control_group():
    """Put this process and the nodes that it starts into a group whose disks can be slowed."""
    group = GROUPS / f"rs3gw-bench-{os.getpid()}"
    group.mkdir()
    (group / "cgroup.procs").write_text("0")
    try:
        yield group
    finally:
        (GROUPS / "cgroup.procs").write_text("0")
        group.rmdir()


def slow_down(group, mount_point):
    device = f"{os.major(mount_point.stat().st_dev)}:{os.minor(mount_point.stat().st_dev)}"
    for unit, limit in LIMITS.items():
        for kind in ("read", "write"):
            (group / f"blkio.throttle.{kind}_{unit}_device").write_text(f"{device} {limit}")
