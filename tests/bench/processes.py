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
    """Return the processor time that processes and their children have used so far."""
    used = 0.0
    for process in _trees(pids):
        with contextlib.suppress(psutil.NoSuchProcess):
            used += sum(process.cpu_times()[:2])
    return used


def resident_mib(pid):
    """Return the resident memory of the largest of a process and its children."""
    with contextlib.suppress(psutil.NoSuchProcess):
        return max((process.memory_info().rss for process in _tree(pid)), default=0) / 2**20
    return 0.0


def taken_mib(pids):
    """Return the memory that processes take together; what they share counts once."""
    return sum(process.memory_full_info().pss for process in _trees(pids)) / 2**20
