"""What processes cost: processor time and memory, with those that they started."""

import contextlib

import psutil


def _tree(pid):
    with contextlib.suppress(psutil.NoSuchProcess):
        process = psutil.Process(pid)
        return [process, *process.children(recursive=True)]
    return []


def _trees(pids):
    """Return processes and those that they started, each once."""
    return {process.pid: process for pid in pids for process in _tree(pid)}.values()


def processor_seconds(pids):
    """Return the processor time that processes and their children, also ended ones, have used."""
    used = 0.0
    for process in _trees(pids):
        with contextlib.suppress(psutil.NoSuchProcess):
            used += sum(process.cpu_times()[:4])
    return used


def resident_mib(pid):
    """Return the resident memory of the largest of a process and its children."""
    with contextlib.suppress(psutil.NoSuchProcess):
        return max((process.memory_info().rss for process in _tree(pid)), default=0) / 2**20
    return 0.0


def taken_mib(pids):
    """Return the memory that processes take together; what they share counts once."""
    taken_bytes = 0
    for process in _trees(pids):
        with contextlib.suppress(psutil.NoSuchProcess):
            taken_bytes += process.memory_full_info().pss
    return taken_bytes / 2**20
