"""Notices that MinIO runs on its drives, or has run there.

It takes no lock. But it works in `.minio.sys/tmp` at each start and for each write, and when it is
idle it tests each drive there every 15 seconds.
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

QUIET_SECONDS = 17.0
POLL_SECONDS = 0.5
# When MinIO has last used each drive that has its files, in nanoseconds.
Traces = Mapping[str, int]


def read(drives: Iterable[str]) -> dict[str, int]:
    """Return when MinIO last used each drive, in nanoseconds.

    Drives that hang or do not have MinIO's files are left out.
    """
    names = list(drives)
    times = drive_reads.read_all([(drive, partial(_last_used_ns, drive)) for drive in names])
    return {drive: time for drive, time in zip(names, times, strict=True) if time is not None}


def _last_used_ns(drive: str) -> int | None:
    """Return the latest mtime in a drive's `.minio.sys/tmp`; None without MinIO's files."""
    last_ns = None
    with suppress(OSError):
        Path(drive, SYSTEM_FOLDER, "format.json").stat()
        last_ns, folder = 0, Path(drive, SYSTEM_FOLDER, "tmp")
        for path in (folder, *folder.iterdir()):
            last_ns = max(last_ns, path.stat().st_mtime_ns)
    return last_ns


def have_changed(before: Traces, now: Traces) -> bool:
    return any(now[drive] != before[drive] for drive in before.keys() & now)


def seconds_until_certain(before: Traces) -> float:
    """Return how long a MinIO that has left these traces may still take to leave the next."""
    age_seconds = clock.now() - max(before.values(), default=0) / 1e9
    return min(QUIET_SECONDS, max(0.0, QUIET_SECONDS - age_seconds))


def stay_unchanged(before: Traces) -> bool:
    """Wait until a MinIO that runs would have shown itself; return whether none has."""
    deadline = clock.monotonic() + seconds_until_certain(before)
    while not have_changed(before, read(before)):
        if clock.monotonic() >= deadline:
            return True
        clock.sleep(POLL_SECONDS)
    return False


def running_process(drives: Iterable[str]) -> int | None:
    """Return a MinIO that names these drives. From a container, others cannot be seen."""
    wanted = set(
        filter(None, drive_reads.read_all([(d, partial(_identity_of, d)) for d in drives]))
    )
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            program, *words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
            if Path(program).name not in ("minio", "silo") or "server" not in words:
                continue
            # In a container, `/data` is another folder than here.
            names = minio_drives.expand(filter(None, words))
            seen = (f"{process}/{'root' if name[0] == '/' else 'cwd'}/{name}" for name in names)
            if not wanted.isdisjoint(map(_identity_of, seen)):
                return int(process.name)
    return None


def _identity_of(drive: str) -> tuple[int, int] | None:
    with suppress(OSError):
        status = Path(drive, SYSTEM_FOLDER).stat()
        return status.st_dev, status.st_ino
    return None
