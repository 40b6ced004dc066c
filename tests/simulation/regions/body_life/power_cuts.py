"""Cuts the power of a whole `DiskRegion` before a chosen sync, rename, deletion or commit.

The disks keep the worst that they may: every deletion, but no bytes and no new name without their
sync. A commit counts as synced.
"""

import contextlib
import math
import os
import shutil
import threading
from pathlib import Path

from django.db import connection

from replication.repair.healing import disk_workers
from rs3gw.common import clock
from rs3gw.storage import commit
from rs3gw.storage.disks.disk_threads import DiskThreads
from tests.simulation.regions.body_life.storage_nodes import Crash

BODY_FOLDERS = frozenset(("blobs", "pieces", "incoming", "trash"))
DISK_SECONDS_MAX = 30


class PowerLost(Exception):
    """For the thread of a disk, which passes no `Crash` on."""


class Power:
    """Only the calls inside the steps of the queue, and inside `counting`, bring a cut nearer."""

    def __init__(self, region, patch):
        self._region, self._lock = region, threading.RLock()
        self.calls_left, self._is_counting = math.inf, False
        self._synced, self._unsynced_names, self._unsynced_bytes = set(), set(), set()
        for name in ("fsync", "replace", "rename", "mkdir", "unlink"):
            patch.setattr(os, name, self._watched(name, getattr(os, name)))
        for kind, step in disk_workers.STEPS.items():
            patch.setitem(disk_workers.STEPS, kind, self.counting()(step))
        run, submit, self._disk_calls = commit.run, DiskThreads.submit, []

        def submit_and_remember(*arguments):
            self._disk_calls.append(call := submit(*arguments))
            return call

        def run_or_crash(change, **options):
            if not connection.in_atomic_block:
                self._use(Crash)
            return run(change, **options)

        patch.setattr(commit, "run", run_or_crash)
        patch.setattr(DiskThreads, "submit", submit_and_remember)

    @contextlib.contextmanager
    def counting(self):
        self._is_counting = True
        try:
            yield
        finally:
            self._is_counting = False

    def _use(self, error):
        self.calls_left -= self._is_counting
        if self.calls_left < 0:
            raise error

    def _watched(self, name, call):
        def watched(first, *rest, **named):
            path = Path(f"/proc/self/fd/{first}").readlink() if name == "fsync" else Path(first)
            with self._lock:
                if BODY_FOLDERS.intersection(path.parts):
                    self._use(PowerLost)
                is_replacing = name in ("replace", "rename") and Path(rest[0]).exists()
                call(first, *rest, **named)
                self._note(name, path, *rest, is_replacing=is_replacing)

        return watched

    def _note(self, name, path, target=None, *, is_replacing):
        if name == "fsync":
            self._synced.add(path)
            self._unsynced_names = {one for one in self._unsynced_names if one.parent != path}
        elif name == "mkdir" and {"blobs", "pieces"}.intersection(path.parts):
            self._unsynced_names.add(path)
        elif name in ("replace", "rename") and path.parent.name == "incoming":
            # A name that was there before stays, with its former file or its new one.
            if not is_replacing:
                self._unsynced_names.add(Path(target))
            if path not in self._synced:
                self._unsynced_bytes.add(Path(target))

    def cut_during(self, work, calls):
        """Cut after so many calls, or else when `work` ends; return whether it was cut short."""
        self.calls_left, began_at = calls, clock.monotonic()
        with contextlib.suppress(Crash, PowerLost):
            work()
        # A write may have left some of its disks behind. They must not go on after the cut.
        while self._disk_calls:
            assert self._disk_calls.pop().wait(DISK_SECONDS_MAX + clock.monotonic() - began_at)
        with self._lock:
            was_cut, self.calls_left = self.calls_left < 0, math.inf
            self._lose_unsynced()
        for node in self._region.up:
            node.restart()
        return was_cut

    def _lose_unsynced(self):
        for path in filter(Path.exists, self._unsynced_bytes):
            os.truncate(path, 0)
        for path in filter(Path.exists, self._unsynced_names):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        self._unsynced_names, self._unsynced_bytes = set(), set()
