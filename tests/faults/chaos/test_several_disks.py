"""Three nodes with three file systems each lose no object, whatever happens to their disks."""

import contextlib
import hashlib
import os
import random
import threading
from collections import Counter

import pytest

from tests.faults.chaos.client import NoAnswerError, NotSentError
from tests.faults.chaos.region import COPIES, ChaosCluster, Plan, thread_in
from tests.helpers.nodes.cluster import wait_until

BUCKET = "photos"
SECONDS_MAX = 180
PAUSE_SECONDS = 0.25
SETTINGS = (
    ("RS3GW_DISK_TIMEOUT", "6s"),
    ("RS3GW_HEAL_INTERVAL", "2s"),
)


class Load:
    """A client on each node writes new objects, and reads those that were acknowledged."""

    def __init__(self, cluster):
        self.cluster, self.written, self.wrong_reads = cluster, {}, []
        self.read_statuses = Counter()
        self._stop = threading.Event()
        self._threads = [thread_in(cluster, self._work, node) for node in cluster.all]

    def _work(self, node):
        client = self.cluster.client(node, timeout_seconds=30)
        data, seen = b"", set()
        while not self._stop.wait(PAUSE_SECONDS):
            with contextlib.suppress(NotSentError, NoAnswerError):
                # Like any S3 client, it repeats a write that was not acknowledged.
                data = data or os.urandom(random.choice([20_000] * 8 + [200_000]))
                key = hashlib.sha256(data).hexdigest()
                if client.send("PUT", BUCKET, key, body=data).status != 200:
                    continue
                self.written[key], data = data, b""
                seen.add(key)
                key = random.choice(list(self.written))
                answer = client.send("GET", BUCKET, key)
                # Reads are local, and a write of another node may not have arrived yet.
                if answer.status != 404 or key in seen:
                    self.read_statuses[answer.status] += 1
                if answer.status == 200:
                    seen.add(key)
                if answer.status == 200 and answer.body != self.written[key]:
                    self.wrong_reads.append(key)
        client.close()

    def wait_for_writes(self, count):
        wanted = len(self.written) + count
        wait_until(lambda: len(self.written) >= wanted, SECONDS_MAX, "clients can write")

    def stop(self):
        self._stop.set()
        for thread in self._threads:
            thread.join(60)


def files_on(*disks):
    paths = (path for disk in disks for path in disk.mount_point.glob("*/blobs/*/*"))
    return {path.name: path for path in paths}


def wait_for_disk(cluster, node, disk, **wanted):
    def find():
        listed = (cluster.api(node, "/api/disks/") or {"results": []})["results"]
        found = [one for one in listed if one["path"] == str(disk.mount_point)]
        return found[0] if found and wanted.items() <= found[0].items() else None

    return wait_until(find, SECONDS_MAX, f"{disk.mount_point} is {wanted}")


def read_when_known(cluster, node, key):
    def read():
        answer = cluster.send(node, "GET", BUCKET, key)
        return None if answer.status == 404 else answer

    return wait_until(read, SECONDS_MAX, f"node {node} knows {key}").body


def pull_and_replace(cluster, load):
    disk = cluster.body_disks[0][0]
    lost = files_on(disk).keys()
    disk.pull()
    found = wait_for_disk(cluster, 0, disk, state="missing", objects_at_risk=0, job=None)
    assert lost & load.written.keys() <= files_on(*cluster.body_disks[0]).keys()
    [job] = cluster.api(0, "/api/cluster/healing/jobs/?kind=refill")["results"]
    assert 0 < job["moved_bodies"] <= job["total_bodies"] < len(load.written) * 0.6
    # The other nodes say so too.
    text = f"{disk.mount_point} of node-1 is missing"
    wait_until(lambda: text in str(cluster.api(1, "/api/overview")), SECONDS_MAX, text)
    assert not list(disk.mount_point.iterdir())
    disk.wipe()
    assert cluster.api(0, f"/api/disks/{found['id']}/replace/", {})
    wait_for_disk(cluster, 0, disk, state="ok", job=None)


def cut_power_during_drain(cluster):
    disk = cluster.body_disks[2][1]
    found, before = wait_for_disk(cluster, 2, disk), len(files_on(disk))
    limit = {"limit_bytes_per_second": 150_000}
    assert cluster.api(2, f"/api/disks/{found['id']}/drain/", limit)
    wait_until(lambda: len(files_on(disk)) < before - 2, SECONDS_MAX, "files are moving")
    cluster.power_loss(2)
    assert files_on(disk)
    cluster.restart(2)
    wait_for_disk(cluster, 2, disk, use="drained")
    return disk


@pytest.mark.parametrize("database", ["sqlite", "postgres"])
def test_acknowledged_objects_survive_all_disk_faults(regions, database):
    regions.end()
    with ChaosCluster(Plan(body_disks=3, database=database, settings=SETTINGS)) as cluster:
        assert cluster.send(0, "PUT", BUCKET).status == 200
        load = Load(cluster)
        try:
            load.wait_for_writes(90)
            filled, frozen = cluster.body_disks[1][0], cluster.body_disks[2][0]
            filled.fill()
            pull_and_replace(cluster, load)
            # Only now: some objects had both their copies on these two disks.
            frozen.freeze()
            wait_for_disk(cluster, 1, filled, state="full")
            wait_for_disk(cluster, 2, frozen, state="hanging", objects_at_risk=0)
            load.wait_for_writes(30)
            frozen.thaw()
            wait_for_disk(cluster, 2, frozen, state="ok")

            added = cluster.mount_body_disk(1)
            assert cluster.api(1, "/api/disks/", {"path": str(added.mount_point)})
            wait_for_disk(cluster, 1, added, job=None)
            assert len(files_on(added)) > 5
            assert set(load.read_statuses) == {200}
            drained = cut_power_during_drain(cluster)
        finally:
            load.stop()

        assert not load.wrong_reads
        in_use = [[one for one in own if one is not drained] for own in cluster.body_disks]

        def has_all_copies():
            copies = Counter(name for disks in in_use for name in files_on(*disks))
            return all(copies[key] >= COPIES for key in load.written)

        wait_until(has_all_copies, 300, "each object has all its copies")
        for node in cluster.all:
            for key, path in files_on(*in_use[node]).items():
                with contextlib.suppress(FileNotFoundError):
                    assert hashlib.sha256(path.read_bytes()).hexdigest() == key
            for key, data in load.written.items():
                assert read_when_known(cluster, node, key) == data
