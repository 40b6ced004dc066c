"""Finds the drives that hang ("are silent") when a node starts, so that it can start without them.

A call into a file system cannot be interrupted, and a thread that hangs in such a call keeps its
process from ending. So the start-up code touches each drive from a child process instead.

- `ask_each` runs any function on some paths in that way, and remembers the paths that hang. `find`
  does the same with a simple test of each drive.
- `among` and `leave_out` filter paths by what is remembered, without touching a drive.
- `start_each` runs a function in child processes, and does not wait for them at all.

A *drive* is given as the path at which it is mounted, and a *folder* is any path, such as one on a
drive. A folder counts as silent if it is, or lies inside, a path that has not answered.

This module needs no Django settings. Once the node runs, other code decides which drives hang.
"""

import os
import signal
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from pathlib import Path

from rs3gw.common import clock, process_state

# How long a drive has to answer by default. It is this long because a drive may have to spin up.
ANSWER_SECONDS = 20.0
# The name of a folder that does not exist, which `try_writing` tries to remove.
_ABSENT_NAME = ".rs3gw-absent"
# The absolute paths that have not answered since this process started. Forked processes inherit the
# set. `resettable` only registers the set, so that tests can empty it.
_silent: set[str] = process_state.resettable(set())


def try_reading(drive: str | Path) -> None:
    """Make a read that blocks while the drive hangs. An error is an answer, and is ignored."""
    with suppress(OSError):
        os.statvfs(drive)


def try_writing(drive: str | Path) -> None:
    """Make a harmless write that blocks while the drive holds back writes.

    A frozen file system (as after `fsfreeze`) still answers reads, so `try_reading` misses it. But
    it blocks an `rmdir`, even of a folder that does not exist, which changes nothing.
    """
    with suppress(OSError):
        Path(drive, _ABSENT_NAME).rmdir()


def find[Place: (str, Path)](
    drives: Sequence[Place], test: Callable[[Place], None] = try_reading
) -> list[Place]:
    """Test all drives at once, and return the drives that do not answer in time."""
    # The answers do not matter: `ask_each` notes the silent drives in `_silent`.
    ask_each(drives, test)
    return among(drives)


def among[Place: (str, Path)](drives: Iterable[Place]) -> list[Place]:
    """Return the drives that are known to be silent, without touching any drive."""
    return list(filter(_is_silent, drives))


def leave_out[Place: (str, Path)](folders: Iterable[Place]) -> list[Place]:
    """Return the folders that are not known to be silent, without touching any folder."""
    return [folder for folder in folders if not _is_silent(folder)]


def describe(silent: Iterable[str | Path]) -> str:
    """Return the sentence that names the drives which have not answered."""
    return f"No answer came from {', '.join(map(str, silent))} for {ANSWER_SECONDS:g} s."


def forget() -> None:
    """Forget which drives are silent, so that all drives are used and asked again.

    The start-up code calls this before a retry, if the node cannot start without those drives.
    """
    _silent.clear()


def ask_each[Place: (str, Path), Answer](
    folders: Sequence[Place], ask: Callable[[Place], Answer], seconds_max: float | None = None
) -> list[Answer]:
    """Call `ask` for all folders at once, and return the answers that come in time.

    Each call runs in a child process, so its answer must be picklable. The result has no element
    for a folder whose call raises or hangs, or that is already known to be silent. A folder whose
    call hangs is remembered as silent.

    Args:
        seconds_max: How long to wait for all answers together. None or 0 means `ANSWER_SECONDS`.
    """
    children = {folder: _start_child(folder, ask) for folder in leave_out(folders)}
    deadline = clock.monotonic() + (seconds_max or ANSWER_SECONDS)
    answers = []
    for folder, (child_pid, pipe) in children.items():
        with pipe:
            seconds_left = max(0.0, deadline - clock.monotonic())
            if not pipe.poll(seconds_left):
                # The child is not waited for, because it cannot end while its call hangs.
                os.kill(child_pid, signal.SIGKILL)
                _silent.add(os.path.abspath(folder))  # noqa: PTH100  (`resolve` would hang too)
                continue
            # If `ask` has raised, the child closes the pipe unused, and `recv` raises `EOFError`.
            with suppress(EOFError):
                answers.append(pipe.recv())
            # Reap the child only after `recv`: a long answer fills the pipe, and blocks the child
            # until it is read.
            os.waitpid(child_pid, 0)
    return answers


def start_each[Place: (str, Path)](
    folders: Sequence[Place], work: Callable[[Place], object]
) -> None:
    """Call `work` for each folder in a child process, and return without waiting.

    `folder_locks` uses this to lock folders on drives that may hang. No process IDs are returned,
    so the calling process must reap the children with `os.waitpid(-1, ...)`.
    """
    for folder in folders:
        is_child = os.fork() == 0
        if is_child:
            try:
                work(folder)
            finally:
                os._exit(0)


def _start_child[Place: (str, Path)](
    folder: Place, ask: Callable[[Place], object]
) -> tuple[int, Connection]:
    """Fork a child that sends back `ask(folder)`; return its process ID and the pipe to read."""
    reading_end, writing_end = Pipe(duplex=False)
    child_pid = os.fork()
    if child_pid == 0:
        try:
            writing_end.send(ask(folder))
        finally:
            # Even after an error, the child must not go on to run its parent's code.
            os._exit(0)
    writing_end.close()
    return child_pid, reading_end


def _is_silent(folder: str | Path) -> bool:
    """Return whether a folder is, or lies inside, a path that has not answered."""
    path = Path(os.path.abspath(folder))  # noqa: PTH100  (`resolve` could hang)
    return any(path.is_relative_to(silent_path) for silent_path in _silent)
