"""Nodes whose files can be inspected, whose disks fill up, and that crash before any commit."""

import hashlib
import math
import os
from pathlib import Path
from types import SimpleNamespace

from django.db import connection

from cluster import selectors as cluster_selectors
from rs3gw.common import clock
from rs3gw.storage.disks import disk_probes
from rs3gw.storage.disks.disk_reserve import RESERVE_BYTES
from tests.simulation.regions.mirror_life.scheduled_nodes import Node
from tests.simulation.regions.mirror_life.simulated_machine import START

REBUILD_AFTER_SECONDS = 600
COMMIT_SECONDS = 0.001
DISK_BYTES = 100 * 2**30
# A `tight` disk takes the writes of clients, but no rebuild.
FREE_BYTES = {"ample": DISK_BYTES // 2, "tight": DISK_BYTES // 25, "full": RESERVE_BYTES}


class Crash(BaseException):
    """No handler of the product catches it."""


class StorageNode(Node):
    """Those with an even number have two disks; the others use their data directory."""

    room = "ample"
    commits_left = math.inf

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.disks = [] if self.number % 2 else [Path(f"{self.directory}{end}") for end in "ab"]
        self.settings["RS3GW_BODY_DIRS"] = list(map(str, self.disks))

    def start(self):
        super().start()
        with self.entered():
            disk_probes.check_all()

    def files(self, folder="blobs"):
        """Return the paths by their names. New files get the simulated time."""
        roots = [self.directory, *(root for disk in self.disks for root in disk.glob("*"))]
        walks = (row for root in roots for row in os.walk(root / folder))
        found = {name: Path(parent, name) for parent, _, names in walks for name in names}
        for path in found.values():
            if path.stat().st_mtime < START:
                os.utime(path, (clock.now() - 1, clock.now() - 1))
        return found

    def sound_bodies(self):
        files = self.files().items()
        return {name for name, path in files if hash_of(path.read_bytes()) == name}

    def restart(self):
        self.memory = self._worker_memory = None
        for lost in (self.messages, self._due_at, self._idle):
            lost.clear()
        self.start()


def lifecycle_of(node):
    with node.entered():
        return cluster_selectors.self_info().lifecycle


def hash_of(data):
    return hashlib.sha256(data).hexdigest()


def disk_usage(_):
    free = FREE_BYTES[(Node.running or StorageNode).room]
    return SimpleNamespace(total=DISK_BYTES, used=DISK_BYTES - free, free=free)


def with_crashes(run):
    """Wrap `commit.run`. After the crash, the commits of `finally` blocks fail too."""

    def run_or_crash(change, **options):
        if not connection.in_atomic_block:
            clock.sleep(COMMIT_SECONDS)
            Node.running.commits_left -= 1
            if Node.running.commits_left < 0:
                raise Crash
        return run(change, **options)

    return run_or_crash
