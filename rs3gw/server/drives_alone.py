"""A node that has nothing but its drives: it protects itself, and moves its index if need be."""

import logging
import os
import sys
import threading
from collections.abc import Callable
from typing import NoReturn

from django.conf import settings
from django.db import connection

from replication.repair.protection import first_goal
from rs3gw.backup import disk_layout, newer_index
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.newer_index import Database
from rs3gw.backup_status import index_copies
from rs3gw.common import clock, identity
from rs3gw.server import index_drive, supervisor
from rs3gw.storage.disks import disk_devices

logger = logging.getLogger(__name__)
CHECK_SECONDS = 1.0


def protect_new_node(say: Callable[[str], None]) -> None:
    """Give a node without buckets its protection, and its drives the index, before it serves."""
    if goal := first_goal.record_for_new_drives():
        from rs3gw.backup.on_disks import copy_upkeep

        copy_upkeep.take_turn(index_copies.wanted_count())
        say(f"protected: any {goal.disks} of the drives may fail")
    if index_copies.wanted_count() and index_copies.is_key_on_disks():
        say(
            "The node's key lies on its drives, so whoever has them can read all objects and "
            "secrets. To keep it elsewhere, see docs/guide/recover-from-disks.md."
        )


def recover_index(say: Callable[[str], None]) -> bool:
    """Recover a lost or old index, if the drives provably have all of it; return whether it did."""
    if connection.vendor != "sqlite" or settings.RS3GW_STAY_UNCONFIRMED or not _has_backups():
        return False
    from rs3gw.backup.on_disks import own_recovery, recovered_node

    is_lost = not identity.path().exists() or recovered_node.was_interrupted()
    if not is_lost and not newer_index.why_not_started():
        return False
    if not is_lost and newer_index.database_state() is Database.FOREIGN:
        return False
    try:
        own_recovery.recover(None, say, must_be_whole=True)
    except BackupError as error:
        say(f"The node does not recover its index by itself. {error.message}")
        return False
    say(f"The index is in {settings.RS3GW_DATA_DIR} now, with every change that was answered.")
    return True


def _has_backups() -> bool:
    return any(disk_layout.files_on(path, disk_layout.HEADS) for path in settings.RS3GW_BODY_DIRS)


def watch_index_drive() -> None:
    """Have the node restarted when the drive of its index fails, if other drives have the index.

    Otherwise the node goes on with what it can still read. This runs as a process of its own.
    """
    supervisor.unblock_signals()
    watch = _Watch()
    threading.Thread(target=watch.run, daemon=True).start()
    while not (problem := watch.problem()) or not watch.is_elsewhere:
        clock.sleep(CHECK_SECONDS)
    logger.error("the drive of the index fails, so the node moves it to another: %s", problem)
    supervisor.ask_for_restart()


class _Watch:
    """It asks only the kernel's caches, so the drive can sleep."""

    def __init__(self) -> None:
        self.is_elsewhere, self._errors, self._rounds = False, list[str](), 0
        self._seen_rounds = self._stuck_checks = 0

    def run(self) -> None:
        while True:
            try:
                index_drive.require_working(settings.RS3GW_DATA_DIR)
                disks = index_copies.current_disks(index_copies.load())
                beside = disk_devices.beside_data_directory()
                index_drive.require_working(settings.RS3GW_DATA_DIR)
            except OSError as error:
                self._errors = [*self._errors[-1:], str(error)]
            else:
                self.is_elsewhere, self._errors = not set(disks) <= set(beside), []
            self._rounds += 1
            clock.sleep(CHECK_SECONDS)

    def problem(self) -> str:
        """Checks are counted, not timed: a machine that was paused has no stuck drive."""
        self._stuck_checks = self._stuck_checks + 1 if self._rounds == self._seen_rounds else 0
        self._seen_rounds = self._rounds
        if self._stuck_checks * CHECK_SECONDS > settings.RS3GW_DISK_TIMEOUT_SECONDS:
            return "it does not answer"
        return self._errors[-1] if len(self._errors) > 1 else ""


def restart(*words: str) -> NoReturn:
    """Run the command again in this process, with more words. It reads its settings anew."""
    sys.stdout.flush()
    sys.stderr.flush()
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:], *words])  # noqa: S606
