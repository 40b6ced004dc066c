"""How far the journal is written, and to which disks: a small file that all processes map.

It is never synced. A node that starts reads the journal on its disks instead.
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
FILE_BYTES, NUMBERS_BYTES = 8192, 32
_PHASE, _POSITION, _WRITTEN_BYTES, _HOLDERS_BYTES = range(4)


class Phase(IntEnum):
    """`UNKNOWN` until a process has compared the database with the disks."""

    UNKNOWN = 0
    OFF = 1
    ON = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A disk that gets the records.

    Attributes:
        since: It has all records behind this position.
        cut: Changes when a backup begins there. Each process then begins a new segment.
        cut_bytes: `written_bytes` at that time.
        problem: Why it was passed over; it then gets no more records.
    """

    since: int
    cut: str = ""
    cut_bytes: int = 0
    problem: str = ""


class JournalState:
    """Change it only while it is `locked`."""

    def __init__(self, path: Path) -> None:
        self._lock = threading.Lock()
        self._file = open(path, "a+b", buffering=0)  # noqa: SIM115, PTH123  (it stays open)
        if os.fstat(self._file.fileno()).st_size < FILE_BYTES:
            os.posix_fallocate(self._file.fileno(), 0, FILE_BYTES)
        self._memory = memoryview(mmap.mmap(self._file.fileno(), FILE_BYTES))
        self._numbers = self._memory[:NUMBERS_BYTES].cast("q")

    def __del__(self) -> None:
        if hasattr(self, "_file"):
            self._file.close()

    @contextmanager
    def locked(self) -> Iterator[None]:
        with self._lock:
            fcntl.flock(self._file, fcntl.LOCK_EX)
            try:
                yield
            finally:
                fcntl.flock(self._file, fcntl.LOCK_UN)

    @property
    def phase(self) -> int:
        return self._numbers[_PHASE]

    @property
    def position(self) -> int:
        return self._numbers[_POSITION]

    @property
    def written_bytes(self) -> int:
        return self._numbers[_WRITTEN_BYTES]

    def reset(self, phase: Phase, position: int = 0) -> None:
        self._numbers[_PHASE], self._numbers[_POSITION] = phase, position
        self._numbers[_WRITTEN_BYTES] = 0
        self.set_holders({})

    def advance(self, position: int, size_bytes: int) -> None:
        self._numbers[_POSITION] = position
        self._numbers[_WRITTEN_BYTES] += size_bytes

    def holders(self) -> dict[str, Holder]:
        """Return them by the ID of the disk. Without the lock, it may miss them during a change."""
        text = self._memory[NUMBERS_BYTES:][: self._numbers[_HOLDERS_BYTES]]
        try:
            return msgspec.json.decode(text, type=dict[str, Holder])
        except msgspec.DecodeError:
            return {}

    def set_holders(self, holders: dict[str, Holder]) -> None:
        text = json.dumps(msgspec.to_builtins(holders)).encode()
        self._memory[NUMBERS_BYTES : NUMBERS_BYTES + len(text)] = text
        self._numbers[_HOLDERS_BYTES] = len(text)


_by_directory: dict[Path, JournalState] = process_state.resettable({})
# A child would share its parent's lock.
os.register_at_fork(after_in_child=_by_directory.clear)


def shared() -> JournalState:
    """Return the state of this node; raise `OSError` if its file cannot be made."""
    directory = settings.RS3GW_DATA_DIR
    if (state := _by_directory.get(directory)) is None:
        state = JournalState(directory / FILE_NAME)
        if state.phase != Phase.UNKNOWN and not data_location.may_be_in_use():
            # The power may have failed since, or the database may be another one.
            with state.locked():
                state.reset(Phase.UNKNOWN)
        state = _by_directory.setdefault(directory, state)
    return state
