"""Shares among a node's processes how far the journal is written, and to which disks.

A node can keep a backup of its database on some of the disks that store its objects. The *journal*
is a log, on the same disks, of the database rows that have changed since the backup. Together they
let the node recover a lost database. A disk that gets the journal is called a *holder*.

Each process appends changes, as *records*, to journal files of its own. Each change has a
*position*, a number that only grows. So the processes must agree on the last position and on the
holders. They do so through a small file that they all map into memory, and which `shared` returns
as a `JournalState`.

The file is never synced, because a node that starts rebuilds the state from the journal itself.
"""

import fcntl
import json
import mmap
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

import msgspec
from django.conf import settings

from rs3gw.common import data_location, process_state

FILE_NAME = "journal.state"
# The fixed size of the file.
FILE_BYTES = 8192
# The file starts with four 64-bit numbers, which take this many bytes. After the numbers comes a
# JSON object with a `Holder` for each disk that gets the journal.
NUMBERS_BYTES = 32
# The index of each of the four numbers. The last is the length of the JSON text.
_PHASE, _POSITION, _WRITTEN_BYTES, _HOLDERS_BYTES = range(4)


class Phase(IntEnum):
    """Whether the node is writing a journal.

    After a start the phase is `UNKNOWN`, until the node has compared its database with the journal
    on its disks.
    """

    UNKNOWN = 0
    OFF = 1
    ON = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A disk that gets the records of the journal.

    Attributes:
        since: The disk has all records after this position.
        cut: A marker text that changes when a backup begins on the disk. Each process then begins a
            new journal file there, so that the older files can be deleted after the backup.
        cut_bytes: The value of `JournalState.written_bytes` when `cut` last changed. The difference
            from the present value is how much the journal has grown since that backup began.
        problem: Why the disk gets no more records; "" while it does get them.
    """

    since: int
    cut: str = ""
    cut_bytes: int = 0
    problem: str = ""


class JournalState:
    """The mapped state file. Reading needs no lock, but every change must be made in `locked`."""

    def __init__(self, path: Path) -> None:
        self._lock = threading.Lock()
        self._file = open(path, "a+b", buffering=0)  # noqa: SIM115, PTH123  (it stays open)
        if os.fstat(self._file.fileno()).st_size < FILE_BYTES:
            os.posix_fallocate(self._file.fileno(), 0, FILE_BYTES)
        self._memory = memoryview(mmap.mmap(self._file.fileno(), FILE_BYTES))
        # The start of the same memory, seen as an array of signed 64-bit integers.
        self._numbers = self._memory[:NUMBERS_BYTES].cast("q")

    def __del__(self) -> None:
        # The attribute is missing if `__init__` could not open the file.
        if hasattr(self, "_file"):
            self._file.close()

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Hold the lock against both the other threads and the other processes of the node."""
        with self._lock:
            fcntl.flock(self._file, fcntl.LOCK_EX)
            try:
                yield
            finally:
                fcntl.flock(self._file, fcntl.LOCK_UN)

    @property
    def phase(self) -> int:
        """The current `Phase`, as a plain integer."""
        return self._numbers[_PHASE]

    @property
    def position(self) -> int:
        """The position up to which the journal is written."""
        return self._numbers[_POSITION]

    @property
    def written_bytes(self) -> int:
        """The bytes of all records that were written since the last `reset`."""
        return self._numbers[_WRITTEN_BYTES]

    def reset(self, phase: Phase, position: int = 0) -> None:
        """Set phase and position, and forget the holders and the written bytes."""
        self._numbers[_PHASE], self._numbers[_POSITION] = phase, position
        self._numbers[_WRITTEN_BYTES] = 0
        self.set_holders({})

    def advance(self, position: int, size_bytes: int) -> None:
        """Count a newly written record of `size_bytes`, whose last change has `position`."""
        self._numbers[_POSITION] = position
        self._numbers[_WRITTEN_BYTES] += size_bytes

    def holders(self) -> dict[str, Holder]:
        """Return the holders by the ID of their disk.

        A caller without the lock may get an empty result while another process changes them.
        """
        text_length = self._numbers[_HOLDERS_BYTES]
        text = self._memory[NUMBERS_BYTES:][:text_length]
        try:
            return msgspec.json.decode(text, type=dict[str, Holder])
        except msgspec.DecodeError:
            # The text is half written, or the file is new and has no text yet.
            return {}

    def set_holders(self, holders: dict[str, Holder]) -> None:
        """Replace all stored holders with `holders`, whose keys are the IDs of the disks.

        Raises:
            ValueError: The holders' JSON text does not fit into the file.
        """
        text = json.dumps(msgspec.to_builtins(holders)).encode()
        self._memory[NUMBERS_BYTES : NUMBERS_BYTES + len(text)] = text
        self._numbers[_HOLDERS_BYTES] = len(text)


# The state that this process has opened, by data directory. `resettable` returns the same dict, and
# only registers it so that tests can clear it.
_by_directory: dict[Path, JournalState] = process_state.resettable({})
# A forked child opens the file again, because it would otherwise share its parent's `flock`.
os.register_at_fork(after_in_child=_by_directory.clear)


def shared() -> JournalState:
    """Return the state of this node; raise `OSError` if its file cannot be made.

    The first call in a process opens the file, and resets a state that is left from an earlier run.
    """
    directory = settings.RS3GW_DATA_DIR
    state = _by_directory.get(directory)
    if state is None:
        state = JournalState(directory / FILE_NAME)
        if state.phase != Phase.UNKNOWN and not data_location.may_be_in_use():
            # No process, not even this one, has marked the data directory as served, so the state
            # is from an earlier run. It cannot be trusted: the power may have failed, or the
            # database may have been replaced.
            with state.locked():
                state.reset(Phase.UNKNOWN)
        # If another thread has opened the file meanwhile, use that thread's object.
        state = _by_directory.setdefault(directory, state)
    return state
