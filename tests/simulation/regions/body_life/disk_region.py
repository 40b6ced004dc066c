"""A region in one process whose nodes have separate disks. It is judged by its files and by S3."""

import contextlib
import random
import secrets
import zlib
from collections import Counter
from itertools import count
from pathlib import Path

from replication.repair.protection import protection_goal
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import disk_probes
from rs3gw.storage.disks.shared_space import Space
from tests.simulation.regions.body_life.storage_nodes import StorageNode, hash_of
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS
from tests.simulation.regions.sites import EU, SECRET, US, key_of

SMALL_BYTES, LARGE_BYTES = 40_000, 1_200_001


def own_file_system(path):
    """Replaces `space_at`."""
    return Space(zlib.crc32(str(path).encode()))


class DiskRegion:
    def __init__(self, disk_counts, line, directory, cleanup, name=US):
        self._line, self._directory, self._cleanup = line, directory, cleanup
        self._secret, self.nodes, self.objects = secrets.token_hex(32), [], {}
        self._name, self.key_numbers = name, count()
        for disk_count in disk_counts:
            self.join(disk_count)
        if name == US:
            self._create_bucket()

    def empty_neighbour(self, *disk_counts):
        """Start a second region on the same line. Its workers run only in its own `wait`."""
        return DiskRegion(disk_counts, self._line, self._directory / EU, self._cleanup, EU)

    def _create_bucket(self):
        self.nodes[0].api("POST", "s3-users/", {"user_id": "alice"})
        key = {"owner": "alice", "access_key_id": key_of("alice"), "secret_key": SECRET}
        self.nodes[0].api("POST", "access-keys/", key)
        assert self.s3("PUT").status == 200
        self.wait(2)

    @property
    def up(self):
        return [node for node in self.nodes if node.host in self._line.sites]

    @property
    def disks(self):
        """The paths of the disks that are in running nodes."""
        return [disk for node in self.up for disk in node.disks if disk.exists()]

    def join(self, disk_count):
        number = len(self.nodes) + 1
        node = StorageNode(self._name, number, self._secret, self._directory / str(number), self.up)
        node.disks = [Path(f"{node.directory}-disk-{n}") for n in range(disk_count)]
        node.settings["RS3GW_BODY_DIRS"] = list(map(str, node.disks))
        self._cleanup.callback(node.database.close)
        self.nodes.append(node)
        self._line.sites[node.host] = node
        node.start()
        node.create_admin()
        self.wait()
        return node

    def connect(self, node):
        """Put a node that was made elsewhere on the line."""
        self._cleanup.callback(node.database.close)
        self._line.sites[node.host] = node
        return node

    def stop(self, node):
        del self._line.sites[node.host]

    def start(self, node):
        self._line.sites[node.host] = node
        node.restart()

    def add_disk(self, node):
        node.disks.append(disk := Path(f"{node.directory}-disk-{len(node.disks)}"))
        disk.mkdir()
        node.settings["RS3GW_BODY_DIRS"] = list(map(str, node.disks))
        node.api("POST", "disks/", {"path": str(disk)})
        return disk

    def pull(self, *disks):
        for disk in disks:
            disk.rename(f"{disk}-pulled")

    @contextlib.contextmanager
    def without(self, *disks):
        self.pull(*disks)
        yield
        for disk in disks:
            Path(f"{disk}-pulled").rename(disk)
        for node in self.up:
            with node.entered():
                disk_probes.check_all()

    def protect(self, **goal):
        with self.up[0].entered():
            protection_goal.store(Goal(**goal))

    def wait(self, ticks=1):
        for _ in range(ticks):
            clock.sleep(TICK_SECONDS)
            for node in self.up:
                # It gives new files the simulated time.
                node.files(), node.files("pieces")
                node.tick()

    def wait_for(self, condition, ticks=30):
        for _ in range(ticks):
            if condition():
                return
            self.wait()
        raise AssertionError(f"Not reached: { ({key: self.form(key) for key in self.objects}) }")

    def wait_for_forms(self, *, large, small):
        """Wait until each object is exactly so many files with each k, on different disks."""

        def has_form(key):
            is_large = len(self.objects[key]) >= pieces.CODED_BYTES_MIN
            disks = [path.parents[3] for path in self.files(key)]
            return self.form(key) == (large if is_large else small) and len(set(disks)) == len(
                disks
            )

        self.wait_for(lambda: all(map(has_form, self.objects)))

    def s3(self, method, key="", query=None, *, node=None, **named):
        path = f"/docs/{key}".removesuffix("/")
        return (node or self.up[0]).s3(key_of("alice"), method, path, query, **named)

    def put(self, size_bytes=LARGE_BYTES, *, node=None):
        key = f"object-{len(self.objects)}"
        text = random.Random(key).randbytes(size_bytes // 2 + 1).hex()[:size_bytes]
        assert self.s3("PUT", key, body=text, node=node).status == 200
        self.objects[key] = text.encode()
        return key

    def put_some(self, count=3):
        for number in range(count):
            for size_bytes in (LARGE_BYTES + number, SMALL_BYTES):
                self.put(size_bytes, node=self.up[number % len(self.up)])

    def files(self, key):
        """Return the copies and pieces of an object, in the order of their names."""
        return self.files_with(hash_of(self.objects[key]))

    def files_with(self, sha256):
        found = (path for disk in self.disks for path in disk.glob(f"*/*/{sha256[:2]}/{sha256}*"))
        return sorted(found, key=lambda path: path.name)

    def temporary_files(self):
        return [path for disk in self.disks for path in disk.glob("*/incoming/*")]

    def form(self, key):
        """Return how many files an object has with each k."""
        return dict(Counter(pieces.piece_of(path.name).k for path in self.files(key)))

    def require_readable(self):
        for node in self.up:
            for key, data in self.objects.items():
                is_same = self.s3("GET", key, node=node).body == data
                assert is_same, f"{node.name} cannot read {key}"
