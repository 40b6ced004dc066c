"""How many web processes a machine or container has room for, and on which cores they run."""

import contextlib
import math
import os
import secrets
import threading
from pathlib import Path

PROCESSES_MAX = 64
# All processes together must stay below PostgreSQL's default of 100 connections.
POSTGRESQL_PROCESSES_MAX = 8
MEMORY_PER_PROCESS_BYTES = 256 * 2**20
# Nodes that share a large machine should not all use its first cores.
_FIRST_CORE = secrets.randbelow(2**16)


def default_web_processes(*, has_postgresql: bool) -> int:
    """Return one for each core, within the limits of this process's control group."""
    limits = [
        len(os.sched_getaffinity(0)),
        POSTGRESQL_PROCESSES_MAX if has_postgresql else PROCESSES_MAX,
    ]
    if cpu := _cgroup_limit("cpu.max"):
        limits.append(math.ceil(cpu[0] / cpu[1]))
    if memory := _cgroup_limit("memory.max"):
        limits.append(memory[0] // MEMORY_PER_PROCESS_BYTES)
    return max(1, min(limits))


def _cgroup_limit(name: str) -> list[int]:
    try:
        group = Path("/proc/self/cgroup").read_text(encoding="ascii").partition("0::")[2].strip()
        return [int(word) for word in Path(f"/sys/fs/cgroup{group}/{name}").read_bytes().split()]
    except (OSError, ValueError):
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
