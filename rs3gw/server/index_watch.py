"""Restarts the node when the drive with its database fails, so that it recovers on another drive.

The *index* is the node's SQLite database, with the metadata of all objects. Under `rs3gw server`
with several drives, the index is in the data directory on one drive. Other drives keep a backup of
the index and a journal of its later changes. A drive has the *whole index* if its backup and
journal together have every acknowledged change.

The node's main process (the supervisor) calls `check_at_start` before serving, and then forks a
child that calls `run` to watch the data directory's drive. If that drive fails and another drive
has the whole index, the child asks for a restart, during which the node recovers the index onto a
working drive. If no other drive has the whole index, the node goes on with what it can still read.
"""

import fcntl
import logging
import threading
from pathlib import Path

from django.conf import settings
from django.db import OperationalError, connection

from rs3gw.backup_status import index_copies
from rs3gw.common import clock, database, file_locks
from rs3gw.common.private_file import write_durably
from rs3gw.server import supervisor
from rs3gw.start import folders
from rs3gw.storage.disks import disk_devices
from rs3gw.storage.errors import NO_ROOM_ERRORS, DiskError

logger = logging.getLogger(__name__)
# The pause between two checks of the drive, and between two looks at their result.
CHECK_SECONDS = 1.0
# After this many checks in a row have found the database's write or sync lock held, a test file is
# written, to tell a busy database from a drive that no longer completes writes.
BUSY_CHECKS_MAX = 3


def check_at_start() -> bool:
    """Return whether another drive has the whole index, before the node begins to serve.

    Which drives are up to date is known only after the node has resumed writing the journal. So
    this function resumes the journal first. The result is False if a drive or the database fails.
    """
    try:
        # Besides syncing the database, this writes the journal, and thereby resumes it.
        database.wait_for_sync()
        return _is_index_elsewhere()
    except OSError, OperationalError:
        return False


def _is_index_elsewhere() -> bool:
    """Return whether a drive other than the data directory's has a current backup and journal."""
    # A "disk" is a folder in which the node stores objects, and several disks may share a drive.
    # `current_disks` are those with the whole index, by the stored state of the backups ("copies").
    disks_with_index = set(index_copies.current_disks(index_copies.load()))
    disks_on_watched_drive = disk_devices.beside_data_directory()
    return bool(disks_with_index.difference(disks_on_watched_drive))


def run(*, is_elsewhere_at_start: bool) -> None:
    """Ask for a restart once the watched drive fails and another drive has the whole index.

    Whether another drive has the whole index is known from the last check that succeeded. If no
    other drive had it, the loop just goes on after a failure, and reports nothing.

    Args:
        is_elsewhere_at_start: The result of `check_at_start`, which is used if the drive fails
            before the first check.
    """
    # The supervisor forks its children with signals blocked.
    supervisor.unblock_signals()
    watch = _Watch(is_index_elsewhere=is_elsewhere_at_start)
    threading.Thread(target=watch.check_forever, daemon=True).start()
    while True:
        problem = watch.problem()
        if problem and watch.is_index_elsewhere:
            break
        clock.sleep(CHECK_SECONDS)
    logger.error("the drive of the index fails, so the node moves it to another: %s", problem)
    supervisor.ask_for_restart()


class _Watch:
    """Checks the data directory's drive in one thread, while another thread reads the result.

    Two threads are needed because a check can hang on the drive. While the node is idle, the checks
    are answered from the kernel's caches, so the drive can spin down.

    Attributes:
        is_index_elsewhere: Whether another drive had the whole index at the last good check.
    """

    def __init__(self, *, is_index_elsewhere: bool) -> None:
        self.is_index_elsewhere = is_index_elsewhere
        # The errors of the last checks, if those failed in a row.
        self._last_two_errors: list[str] = []
        # How many checks have ended, now and at the last call of `problem`.
        self._checks = self._checks_seen = 0
        # How many calls of `problem` in a row have seen no new check.
        self._stuck_count = 0
        # How many checks in a row have found the database locked.
        self._busy_count = 0

    def check_forever(self) -> None:
        """Check the drive again and again, and update the count of checks and their errors."""
        while True:
            try:
                self._check()
                self._last_two_errors = []
            except OSError as error:
                error_before = self._last_two_errors[-1:]
                self._last_two_errors = [*error_before, str(error)]
            except DiskError:
                # The node's list of disks is damaged, which does not show whether the drive works.
                # So `_last_two_errors` stays as it is.
                logger.exception("the drive of the index cannot be watched")
            self._checks += 1
            clock.sleep(CHECK_SECONDS)

    def _check(self) -> None:
        """Raise `OSError` if the drive has failed; otherwise update `is_index_elsewhere`.

        If the database has been locked for `BUSY_CHECKS_MAX` checks, this also writes a test file.
        """
        folder, index_file = settings.RS3GW_DATA_DIR, connection.settings_dict["NAME"]
        is_elsewhere = _is_index_elsewhere()
        # A failed drive may have given a wrong `is_elsewhere`, so store it only after two tests.
        # First, the folder must be writable and have the marker file of a node's disk.
        folders.require_working(folder)
        # Second, the node's identity file must exist. If the drive was unmounted, the node's
        # background worker may have set the empty mount point up as a new disk, with a marker.
        (folder / folders.IDENTITY).stat()
        self.is_index_elsewhere = is_elsewhere
        # The node's processes lock these two files while they write or sync the database.
        write_lock, sync_lock = Path(f"{index_file}.lock"), Path(f"{index_file}.sync")
        is_busy = _is_locked(write_lock) or _is_locked(sync_lock)
        self._busy_count = self._busy_count + 1 if is_busy else 0
        if self._busy_count >= BUSY_CHECKS_MAX:
            _write_test_file(folder)
            self._busy_count = 0

    def problem(self) -> str:
        """Return why the drive counts as failed, or "". Call this once every `CHECK_SECONDS`.

        The drive has failed if two checks in a row raised an error, or if a check hangs. A hang is
        measured in calls of this method and not by the clock, so that a machine which was paused
        does not seem to have a stuck drive.
        """
        has_new_check = self._checks != self._checks_seen
        self._stuck_count = 0 if has_new_check else self._stuck_count + 1
        self._checks_seen = self._checks
        if self._stuck_count * CHECK_SECONDS > settings.RS3GW_DISK_TIMEOUT_SECONDS:
            return "it does not answer"
        # Read the list once, because the checking thread may replace it at any time.
        errors = self._last_two_errors
        return errors[-1] if len(errors) >= 2 else ""


def _is_locked(path: Path) -> bool:
    """Return whether a process holds an exclusive `flock` on the file at `path`."""
    try:
        with path.open("rb") as file:
            return not file_locks.try_flock(file, fcntl.LOCK_SH)
    except FileNotFoundError:
        return False


def _write_test_file(folder: Path) -> None:
    """Write and sync a small file; raise `OSError` on failure, unless the drive is full."""
    try:
        write_durably(folder / "write-test", "x")
    except OSError as error:
        # A full drive works, and the others are probably full too.
        if error.errno not in NO_ROOM_ERRORS:
            raise
