"""How many web processes and threads a machine or container has room for, and on which cores."""

import contextlib
import math
import os
import secrets
import threading
from collections.abc import Iterator
from pathlib import Path

PROCESSES_MAX = 64
# All processes together must stay below PostgreSQL's default of 100 connections.
POSTGRESQL_PROCESSES_MAX = 8
MEMORY_PER_PROCESS_BYTES = 256 * 2**20
OWN_GROUPS = Path("/proc/self/cgroup")
GROUPS = Path("/sys/fs/cgroup")
# Nodes that share a large machine should not all use its first cores.
_FIRST_CORE = secrets.randbelow(2**16)


def default_web_processes(*, has_postgresql: bool) -> int:
    """Return one for each core, within the limits of this process's control groups."""
    limits = [
        len(os.sched_getaffinity(0)),
        POSTGRESQL_PROCESSES_MAX if has_postgresql else PROCESSES_MAX,
    ]
    for group in _control_groups():
        quota = _numbers(group / "cpu.max") or [
            *_numbers(group / "cpu.cfs_quota_us"),
            *_numbers(group / "cpu.cfs_period_us"),
        ]
        if len(quota) == 2 and min(quota) > 0:
            limits.append(math.ceil(quota[0] / quota[1]))
        memory = _numbers(group / "memory.max") or _numbers(group / "memory.limit_in_bytes")
        limits += [size_bytes // MEMORY_PER_PROCESS_BYTES for size_bytes in memory]
    return max(1, min(limits))


def tasks_max() -> int | None:
    """Return how many processes and threads this process's control groups allow, if limited."""
    limits = (limit for group in _control_groups() for limit in _numbers(group / "pids.max"))
    return min(limits, default=None)


def _control_groups() -> Iterator[Path]:
    """Yield the folders of this process's groups and all their parents, in version 1 or 2."""
    with contextlib.suppress(OSError, ValueError):
        for line in OWN_GROUPS.read_text(encoding="utf-8").splitlines():
            _, controllers, name = line.split(":", 2)
            if {"", "cpu", "memory", "pids"}.intersection(controllers.split(",")):
                group = Path(name.lstrip("/"))
                yield from (GROUPS / controllers / one for one in (group, *group.parents))


def _numbers(file: Path) -> list[int]:
    try:
        return [int(word) for word in file.read_bytes().split()]
    except OSError, ValueError:
        # There is no such file, or it says `max`.
        return []


class Affinity:
    """Keeps the threads of a web process on one core while it answers many requests.

    They contend for the GIL, which costs up to twice as much across cores. With few
    requests the kernel places them, so that large bodies are hashed on all cores.
    """

    INTERVAL_SECONDS = 0.25
    BUSY_REQUESTS = 40

    def __init__(self, process: int) -> None:
        self._all = self._cores = sorted(os.sched_getaffinity(0))
        self._own = [self._all[(_FIRST_CORE + process) % len(self._all)]]
        self._answered_count = 0

    def rebalance(self, answered_count: int) -> None:
        """Call it every `INTERVAL_SECONDS` with the number of requests so far."""
        is_busy = answered_count - self._answered_count >= self.BUSY_REQUESTS
        self._answered_count = answered_count
        if (cores := self._own if is_busy else self._all) != self._cores:
            self._cores = cores
            for thread in threading.enumerate():
                # After a fork, Python may leave the parent's id in the main thread's `native_id`.
                is_main = thread is threading.main_thread()
                # The thread has ended, or this service may not choose its cores.
                with contextlib.suppress(OSError):
                    os.sched_setaffinity(os.getpid() if is_main else thread.native_id or 0, cores)
