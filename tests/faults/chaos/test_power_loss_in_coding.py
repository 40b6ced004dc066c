"""A machine with four disks and slow syncs loses power while it codes, and while it goes back."""

import hashlib
import os
from contextlib import ExitStack, closing

import pytest

from rs3gw.storage.core.pieces import CODED_BYTES_MIN, piece_of, stripes_of
from tests.faults.chaos.lab.disk import Disk
from tests.faults.chaos.lab.shim import Shim, build
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import SERVE, Machine
from tests.simulation.bodies.with_pieces.true_protection import Found, failures_to_lose

BUCKET, OBJECTS, SYNC_MS, SECONDS = "power", 40, 50, 120


class Server:
    """The first disk has the index. Each object has its hash as its key."""

    def __init__(self, directory, stack):
        self.machine, self.keys = Machine("east-1"), []
        stack.callback(self.machine.remove)
        self.machine.folder.rmdir()
        points = [self.machine.folder, *(directory / name for name in "abcd")]
        self._disks = [Disk(directory / f"{point.name}.img", point, 512) for point in points]
        for disk in self._disks:
            stack.callback(disk.destroy)
            disk.create()
        self.shim = stack.enter_context(closing(Shim(directory / "control", build(directory))))
        stack.callback(self.machine.kill)
        self.machine.add_settings(self.shim.env())
        self.machine.start_region(f"--disks {','.join(map(str, points[1:]))} --survive-disks 0")
        self.machine.wait_until_ready()
        self.s3 = self.machine.s3(self.machine.printed_key)
        self.s3.create_bucket(Bucket=BUCKET)

    def put(self):
        body = os.urandom(CODED_BYTES_MIN)
        self.keys.append(hashlib.sha256(body).hexdigest())
        self.s3.put_object(Bucket=BUCKET, Key=self.keys[-1], Body=body)

    def protect(self, flags):
        self.machine.shell(f"rs3gw protection set --disks 2 --yes {flags}")

    def files(self, key=""):
        return [
            path for disk in self._disks[1:] for path in disk.mount_point.glob(f"*/*/??/{key}*")
        ]

    def count(self, k):
        return sum(piece_of(path.name).k == k for path in self.files())

    def disks_to_lose(self, key):
        files = self.files(key)
        assert all(
            p.stat().st_size == stripes_of(p.name, CODED_BYTES_MIN).file_bytes for p in files
        )
        return failures_to_lose([Found("", p.parents[3], piece_of(p.name)) for p in files], "disk")

    def lose_power_when(self, condition):
        wait_until(condition, SECONDS, "the work has come so far")
        self.put()
        self.machine.kill()
        for step in (Disk.cut_power, Disk.unmount, Disk.mount):
            for disk in self._disks:
                step(disk)
        assert min(map(self.disks_to_lose, self.keys[:OBJECTS])) >= 3
        assert min(map(self.disks_to_lose, self.keys[OBJECTS:])) >= 2
        self.machine.start(SERVE)
        self.machine.wait_until_ready()

    def change_form(self, flags, old_k, new_k):
        """Power is lost after the first new files, and after the first drops."""
        before, strays = self.count(old_k), self.count(new_k)
        self.shim.rule("fsync", "delay", delay_ms=SYNC_MS)
        self.protect(flags)
        self.lose_power_when(lambda: self.count(new_k) > strays)
        self.lose_power_when(lambda: self.count(old_k) < before)
        self.shim.clear()
        self.protect(f"{flags} --wait")


@pytest.fixture
def server(regions, tmp_path):
    regions.end()
    with ExitStack() as stack:
        yield Server(tmp_path, stack)


def test_objects_keep_their_protection_and_the_last_write_has_two_disks(server):
    for _ in range(OBJECTS):
        server.put()
    server.protect("--copies-only --wait")
    for change in (("", 1, 2), ("--copies-only", 2, 1)):
        server.change_form(*change)
        for key in server.keys:
            body = server.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
            assert hashlib.sha256(body).hexdigest() == key
            assert server.disks_to_lose(key) >= 3
