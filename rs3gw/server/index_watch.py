"""A process that has the node restarted when the drive of its index fails.

It does that only if other drives have the index. Otherwise the node goes on with what it can read.
"""

import fcntl
import logging
import threading
from pathlib import Path

from django.conf import settings
from django.db import OperationalError, connection

from rs3gw.backup_status import index_copies
from rs3gw.common import clock, database
from rs3gw.common.private_file import write_durably
from rs3gw.server import supervisor
from rs3gw.start import folders
from rs3gw.storage.disks import disk_devices
from rs3gw.storage.errors import NO_ROOM_ERRORS, DiskError

logger = logging.getLogger(__name__)
CHECK_SECONDS = 1.0
# After so many checks in a row that find the database busy, the drive must pass a real write.
BUSY_CHECKS_MAX = 3


def check_at_start() -> bool:
    """Resume the journal, as the first answer would; return whether the index is elsewhere."""
    try:
        database.wait_for_sync()
        return _is_index_elsewhere()
    except (OSError, OperationalError):
        return False


def _is_index_elsewhere() -> bool:
    """Return whether a drive other than that of the index has all of it."""
    disks = set(index_copies.current_disks(index_copies.load()))
    return bool(disks.difference(disk_devices.beside_data_directory()))


def run(*, is_elsewhere_at_start: bool) -> None:
    """The answer from the start counts if the drive fails before the first check."""
    supervisor.unblock_signals()
    watch = _Watch(is_index_elsewhere=is_elsewhere_at_start)
    threading.Thread(target=watch.check_forever, daemon=True).start()
    while not (problem := watch.problem()) or not watch.is_index_elsewhere:
        clock.sleep(CHECK_SECONDS)
    logger.error("the drive of the index fails, so the node moves it to another: %s", problem)
    supervisor.ask_for_restart()


class _Watch:
    """While the node is idle, it asks only the kernel's caches, so the drive can sleep."""

    def __init__(self, *, is_index_elsewhere: bool) -> None:
        self.is_index_elsewhere, self._errors = is_index_elsewhere, list[str]()
        self._checks = self._checks_seen = self._stuck_count = self._busy_count = 0

    def check_forever(self) -> None:
        while True:
            try:
                self._check()
                self._errors = []
            except OSError as error:
                self._errors = [*self._errors[-1:], str(error)]
            except DiskError:
                logger.exception("the drive of the index cannot be watched")
            self._checks += 1
            clock.sleep(CHECK_SECONDS)

    def _check(self) -> None:
        folder, index_file = settings.RS3GW_DATA_DIR, connection.settings_dict["NAME"]
        is_elsewhere = _is_index_elsewhere()
        # What a failed drive says about the others does not count.
        folders.require_working(folder)
        # Where the drive was unmounted, the worker may have taken the empty folder for a new disk.
        (folder / folders.IDENTITY).stat()
        self.is_index_elsewhere = is_elsewhere
        is_busy = any(_is_locked(Path(f"{index_file}.{end}")) for end in ("lock", "sync"))
        self._busy_count = self._busy_count + 1 if is_busy else 0
        if self._busy_count >= BUSY_CHECKS_MAX:
            _write_test_file(folder)
            self._busy_count = 0

    def problem(self) -> str:
        """Checks are counted, not timed: a machine that was paused has no stuck drive."""
        self._stuck_count = self._stuck_count + 1 if self._checks == self._checks_seen else 0
        self._checks_seen = self._checks
        if self._stuck_count * CHECK_SECONDS > settings.RS3GW_DISK_TIMEOUT_SECONDS:
            return "it does not answer"
        return self._errors[-1] if len(self._errors) > 1 else ""


def _is_locked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except (BlockingIOError, FileNotFoundError) as error:
        return isinstance(error, BlockingIOError)
    return False


def _write_test_file(folder: Path) -> None:
    try:
        write_durably(folder / "write-test", "x")
    except OSError as error:
        # A full drive works, and the others are probably full too.
        if error.errno not in NO_ROOM_ERRORS:
            raise
