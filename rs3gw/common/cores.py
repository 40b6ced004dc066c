"""How many web processes this machine or container has room for."""

import math
import os
from pathlib import Path

PROCESSES_MAX = 64
# All processes together must stay below PostgreSQL's default of 100 connections.
POSTGRESQL_PROCESSES_MAX = 8
MEMORY_PER_PROCESS_BYTES = 256 * 2**20


def default_web_processes(*, has_postgresql: bool) -> int:
    """Return one for each core, within the limits of this process's control group."""
    limits = [
        len(os.sched_getaffinity(0)),
        POSTGRESQL_PROCESSES_MAX if has_postgresql else PROCESSES_MAX,
    ]
    if cpu := _group_limit("cpu.max"):
        limits.append(math.ceil(cpu[0] / cpu[1]))
    if memory := _group_limit("memory.max"):
        limits.append(memory[0] // MEMORY_PER_PROCESS_BYTES)
    return max(1, min(limits))


def _group_limit(name: str) -> list[int]:
    try:
        group = Path("/proc/self/cgroup").read_text(encoding="ascii").partition("0::")[2].strip()
        return [int(word) for word in Path(f"/sys/fs/cgroup{group}/{name}").read_bytes().split()]
    except (OSError, ValueError):
        # There is no such file, or it says `max`.
        return []
