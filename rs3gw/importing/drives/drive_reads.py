"""Reads from MinIO's drives with a time limit, so that a drive that hangs counts as missing.

A node reads these drives when it takes over the objects of a stopped MinIO. A drive is named by the
path of its folder. A "read" is any function that accesses one drive, even one that deletes files.

A call into a file system cannot be interrupted. So a separate thread makes the calls, and the
caller abandons that thread if a call exceeds `RS3GW_DISK_TIMEOUT_SECONDS`. The drive then gets no
further reads until the stuck call returns.
"""

import threading
from collections.abc import Callable, Collection, Sequence

from django.conf import settings

from rs3gw.common import clock, process_state

# A drive, and a function that reads from that drive only.
type Read[T] = tuple[str, Callable[[], T]]
# For each drive that has not answered in time, an event that is set when the stuck call returns.
# `resettable` only registers the dict to be cleared with the other global state of the process.
_stuck_calls: dict[str, threading.Event] = process_state.resettable({})


def read_all[T](reads: Sequence[Read[T]]) -> list[T | None]:
    """Run reads in order, and return their results, with None for each read whose drive hangs.

    An exception in a read is raised to the caller.
    """
    results: list[T | None] = []
    # A reader ends at the first read that hangs, and a new reader takes the remaining reads.
    while len(results) < len(reads):
        remaining = reads[len(results) :]
        results += _Reader(remaining).results()
    return results


def call_on_drive[T](drive: str, read: Callable[[], T]) -> T | None:
    """Run one read with the time limit, and return its result; None if the drive hangs."""
    (result,) = read_all([(drive, read)])
    return result


def note_progress() -> None:
    """Restart the time limit of the read that runs in this thread.

    A read that makes many system calls, such as a listing, calls this after each step.
    """
    thread = threading.current_thread()
    if isinstance(thread, _Reader):
        thread.advanced_at = clock.monotonic()


def is_hanging(drive: str) -> bool:
    """Return whether a timed-out read of a drive is still stuck, or `give_up` was called for it."""
    return drive in _stuck_calls and not _stuck_calls[drive].is_set()


def give_up(drives: Collection[str]) -> None:
    """Mark drives as hanging for good, so that this process never reads from them.

    Use this for drives that were found to hang elsewhere, such as in a forked process.
    """
    # Nothing ever sets these events.
    _stuck_calls.update({drive: threading.Event() for drive in drives})


class _Reader[T](threading.Thread):
    """A thread that reads from MinIO's drives, so that a hanging drive cannot block the caller.

    The reads run in order. If one read exceeds the time limit, the caller abandons the thread.

    Attributes:
        advanced_at: The monotonic time at which the running read began or last called
            `note_progress`. The time limit counts from then.
    """

    def __init__(self, reads: Sequence[Read[T]]) -> None:
        super().__init__(name="minio-drives", daemon=True)
        self.advanced_at = clock.monotonic()
        self._reads = reads
        self._done: list[T | None] = []
        self._has_ended = threading.Event()
        self._error: BaseException | None = None
        self._is_abandoned = False

    def run(self) -> None:
        """Make the reads in the new thread. A drive that is known to hang gets None at once."""
        try:
            for drive, read in self._reads:
                if self._is_abandoned:
                    return
                self.advanced_at = clock.monotonic()
                self._done.append(None if is_hanging(drive) else read())
        except BaseException as error:  # noqa: BLE001  (the caller raises it)
            self._error = error
        finally:
            self._has_ended.set()

    def results(self) -> list[T | None]:
        """Start the reads, and return their results. This runs in the caller's thread.

        If a read hangs, the list ends with None for that read, and lacks the later reads.
        """
        limit_seconds = settings.RS3GW_DISK_TIMEOUT_SECONDS
        self.start()
        while not self._has_ended.wait(self.advanced_at + limit_seconds - clock.monotonic()):
            # The wait has timed out, but the thread may have advanced meanwhile and so moved the
            # deadline, or have just finished its last read. In both cases, wait again.
            done = list(self._done)
            is_late = clock.monotonic() - self.advanced_at >= limit_seconds
            if is_late and len(done) < len(self._reads):
                self._is_abandoned = True
                stuck_drive, _ = self._reads[len(done)]
                # The thread ends as soon as the stuck call returns, which frees the drive again.
                _stuck_calls[stuck_drive] = self._has_ended
                return [*done, None]
        if self._error is not None:
            raise self._error
        return self._done
