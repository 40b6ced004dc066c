"""Detects that MinIO is running on its drives, or has run there since a previous check.

A node can take over a MinIO by reading MinIO's drives directly, but only while MinIO is stopped.
MinIO holds no lock that would show that it runs. However, it writes to the folder `.minio.sys/tmp`
of a drive at each start and for each upload, and when idle it tests each drive there every 15
seconds. The latest modification time in that folder is the drive's *trace*.

The takeover calls `read` before it scans the drives, and `stay_unchanged` afterwards. It also saves
that reading, so that `have_changed` can tell later whether MinIO has run again. A drive is given as
the path of one of the folders in which MinIO stores its data.
"""

import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

from rs3gw.common import clock
from rs3gw.common.environment import minio_drives
from rs3gw.common.environment.minio_drives import SYSTEM_FOLDER
from rs3gw.importing.drives import drive_reads

# If the traces are unchanged for this long, MinIO has stopped. This is the 15 seconds between
# MinIO's tests of a drive, plus a margin.
QUIET_SECONDS = 17.0
# The pause between two readings of the traces during that wait.
POLL_SECONDS = 0.5
# One reading of the traces: by drive, when MinIO last used the drive, in Unix nanoseconds.
Traces = Mapping[str, int]


def read(drives: Iterable[str]) -> dict[str, int]:
    """Return when MinIO last used each drive, in nanoseconds.

    Drives that hang or do not have MinIO's files are left out.
    """
    names = list(drives)
    # `read_all` calls the function of each pair, and returns the results in order, with None for
    # each drive that hangs.
    times = drive_reads.read_all([(drive, partial(_last_used_ns, drive)) for drive in names])
    return {drive: time for drive, time in zip(names, times, strict=True) if time is not None}


def _last_used_ns(drive: str) -> int | None:
    """Return the latest mtime in a drive's `.minio.sys/tmp`; None without MinIO's files.

    After an error in that folder, the result is the latest mtime that was read until then, or 0.
    """
    last_ns = None
    with suppress(OSError):
        # Every drive of MinIO has this file. Without it `stat` raises, and the result stays None.
        Path(drive, SYSTEM_FOLDER, "format.json").stat()
        last_ns = 0
        folder = Path(drive, SYSTEM_FOLDER, "tmp")
        for path in (folder, *folder.iterdir()):
            last_ns = max(last_ns, path.stat().st_mtime_ns)
    return last_ns


def have_changed(before: Traces, now: Traces) -> bool:
    """Return whether MinIO has used any drive that is in both readings of the traces."""
    return any(now[drive] != before[drive] for drive in before.keys() & now)


def seconds_until_certain(before: Traces) -> float:
    """Return how much longer the traces must stay unchanged to prove that MinIO has stopped."""
    age_seconds = clock.now() - max(before.values(), default=0) / 1e9
    # The age of the newest trace counts as quiet time. A trace from the future has a negative age,
    # but the wait never exceeds `QUIET_SECONDS`.
    return min(QUIET_SECONDS, max(0.0, QUIET_SECONDS - age_seconds))


def stay_unchanged(before: Traces) -> bool:
    """Wait until a running MinIO would have left new traces; return True if none have appeared."""
    deadline = clock.monotonic() + seconds_until_certain(before)
    drives = list(before)
    while not have_changed(before, read(drives)):
        if clock.monotonic() >= deadline:
            return True
        clock.sleep(POLL_SECONDS)
    return False


def running_process(drives: Iterable[str]) -> int | None:
    """Return the id of a MinIO process whose command line names one of these drives, or None.

    Silo, a fork of MinIO, counts too. A node in a container cannot see the processes outside it, so
    None does not prove that MinIO has stopped.
    """
    identities = drive_reads.read_all([(drive, partial(_identity_of, drive)) for drive in drives])
    drive_identities = {identity for identity in identities if identity is not None}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            program, *words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
            if Path(program).name not in ("minio", "silo") or "server" not in words:
                continue
            # Any argument may name a drive. `expand` spells out ranges such as `/disk{1...4}`.
            paths = minio_drives.expand(word for word in words if word)
            # The process may run in a container, where `/data` is another folder than here. So its
            # paths are resolved through its own root or working directory in /proc.
            for path in paths:
                base = "root" if path[0] == "/" else "cwd"
                if _identity_of(f"{process}/{base}/{path}") in drive_identities:
                    return int(process.name)
    return None


def _identity_of(drive: str) -> tuple[int, int] | None:
    """Return the device and inode of a drive's `.minio.sys`, or None if it has no such folder."""
    with suppress(OSError):
        status = Path(drive, SYSTEM_FOLDER).stat()
        return status.st_dev, status.st_ino
    return None
