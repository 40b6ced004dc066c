"""Makes background work step back from a disk for which clients have to wait.

A process whose client has waited marks the disk as busy for a moment. Background work uses a busy
disk only in the first part of each second, so it is slowed, but never stopped.

A mark is a shared lock on those bytes of an empty file that stand for the disk and the time. So all
processes of the node see it, it writes nothing, and it expires by itself.
"""

import fcntl
import os
import struct
import threading
import zlib
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar

from django.conf import settings

from rs3gw.common import clock, database, process_state

# A quicker call has used the page cache, or a disk with time to spare.
WAIT_SECONDS_MIN = 0.004
# A mark lasts this many times as long as the wait: one reader goes round all disks of a region.
MARK_FACTOR = 40
MARK_SECONDS_MAX = 4.0
TICKS_PER_SECOND = 20
BACKGROUND_TICKS = 7
# On a busy disk, such calls go one at a time: together they would last into the clients' time.
LARGE_CALL_BYTES = 2**21
QUEUE_SECONDS_MAX = 2.0
FILE_NAME = "bodies.lock"
_FLOCK = struct.Struct("hhqqi4x")

is_background = ContextVar("is_background", default=False)
# The descriptor that holds this process's mark on a disk, and the ticks that it covers.
_marks: dict[str, tuple[int, range]] = {}
_marking = threading.Lock()
_large_calls: dict[str, threading.Lock] = process_state.resettable({})


@contextmanager
def behind_clients(*, applies: bool = True) -> Iterator[None]:
    """Make all calls to disks in this context background work."""
    token = is_background.set(applies)
    try:
        yield
    finally:
        is_background.reset(token)


def read_behind_clients(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """The same for the chunks of a response, which are read after its view has returned."""
    remaining = iter(chunks)
    while True:
        with behind_clients():
            chunk = next(remaining, None)
        if chunk is None:
            return
        yield chunk


@contextmanager
def background_turn(disk_id: str, size_bytes: int) -> Iterator[None]:
    """Wait until background work may make a call to a disk, for less than three seconds."""
    # A node may have more disks than connections to PostgreSQL.
    database.release_connections()
    with ExitStack() as held:
        if size_bytes >= LARGE_CALL_BYTES and is_busy(disk_id):
            lock = _large_calls.setdefault(disk_id, threading.Lock())
            if lock.acquire(timeout=QUEUE_SECONDS_MAX):
                held.callback(lock.release)
        _wait_for_tick(disk_id)
        yield


def _wait_for_tick(disk_id: str) -> None:
    for _ in range(TICKS_PER_SECOND - BACKGROUND_TICKS):
        if _tick() % TICKS_PER_SECOND < BACKGROUND_TICKS or not is_busy(disk_id):
            return
        clock.sleep(1 / TICKS_PER_SECOND)


def is_busy(disk_id: str) -> bool:
    request = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, _offset(disk_id) + _tick(), 1, 0)
    with suppress(OSError), os.fdopen(_open(), "rb", buffering=0) as file:
        kind: int = _FLOCK.unpack(fcntl.fcntl(file, fcntl.F_OFD_GETLK, request))[0]
        return kind != fcntl.F_UNLCK
    return False


def note_wait(disk_id: str, seconds: float) -> None:
    """Mark a disk for which a client has waited so long; never raises."""
    now, ticks = _tick(), int(min(MARK_SECONDS_MAX, MARK_FACTOR * seconds) * TICKS_PER_SECOND) + 1
    last = _marks.get(disk_id)
    if (last and now + ticks // 2 in last[1]) or not _marking.acquire(blocking=False):
        return
    try:
        with suppress(OSError):
            descriptor, last = _open(), _marks.get(disk_id)
            _marks[disk_id] = descriptor, range(now, now + ticks)
            if last:
                os.close(last[0])
            request = _FLOCK.pack(fcntl.F_RDLCK, os.SEEK_SET, _offset(disk_id) + now, ticks, 0)
            fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, request)
    finally:
        _marking.release()


def _open() -> int:
    return os.open(f"{settings.RS3GW_DATA_DIR}/{FILE_NAME}", os.O_RDONLY | os.O_CREAT, 0o600)


def _tick() -> int:
    """By the wall clock, so that the sender and the receiver of a body work at the same time."""
    return int(clock.now() * TICKS_PER_SECOND)


def _offset(disk_id: str) -> int:
    """The bytes before 2**56 are those of `NamedLock`."""
    return 2**56 + (zlib.crc32(disk_id.encode()) % 2**24 << 38)


@process_state.on_reset
def _remove_marks() -> None:
    with _marking:
        while _marks:
            os.close(_marks.popitem()[1][0])
