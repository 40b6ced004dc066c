"""How fast a node whose disk was lost is filled again, and what clients feel of it.

The rate stands beside that of a client which reads the same objects from one of the nodes and
writes them to the other: the same disks, hashes and wires, in the same run.
"""

import contextlib
import shutil
import sqlite3
import time
from dataclasses import dataclass
from pathlib import Path

import requests

from tests.helpers.nodes.cluster import wait_until
from tests.tools.bench.load import Links, Readers, copy_all, put_all

LARGE_BYTES, SMALL_BYTES = 2**20, 4096
CALM_SECONDS = 15
READS_PER_SECOND = 40
START_SECONDS_MAX, REBUILD_SECONDS_MAX = 300, 900
BUCKET, PLAIN = "rebuilt", "plain"


@dataclass(frozen=True, slots=True, kw_only=True)
class Objects:
    """How many objects are measured with, of 1 MiB and of 4 KiB."""

    large: int
    small: int

    @property
    def size_bytes(self):
        """Their bytes."""
        return self.large * LARGE_BYTES + self.small * SMALL_BYTES


@dataclass(frozen=True, slots=True, kw_only=True)
class Rebuild:
    """What was measured.

    Attributes:
        objects: What was copied.
        seconds: From the node's first answer until it had everything.
        index_seconds: Of these, until it had all entries and small objects.
        plain_seconds: What a client took for a copy of the same objects.
        calm_p99: Seconds that 99 of 100 GETs from another node did not exceed before.
        busy_p99: The same during the rebuild.
    """

    objects: Objects
    seconds: float
    index_seconds: float
    plain_seconds: float
    calm_p99: float
    busy_p99: float


class Disk:
    """What lies in a node's data directory, seen from outside."""

    def __init__(self, node):
        self._path = Path(node["data_dir"])

    def bodies(self):
        """Return how many bodies are (files, in the database)."""
        return sum(1 for _ in self._path.glob("blobs/*/*")), self._small_bodies()

    def has(self, full):
        """Return whether as many are here as `bodies` said of another disk."""
        return all(here >= there for here, there in zip(self.bodies(), full, strict=True))

    def _small_bodies(self):
        with contextlib.suppress(sqlite3.OperationalError):
            uri = f"file:{self._path / 'rs3gw.sqlite3'}?mode=ro"
            with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=10)) as database:
                return database.execute("SELECT count(*) FROM storage_inlinebody").fetchone()[0]
        # It has no tables yet.
        return 0


def _fill(cluster, node, objects):
    """Write the objects; return their keys."""
    cluster.s3(node).create_bucket(Bucket=BUCKET)
    sizes = {f"large/{i:04}": LARGE_BYTES for i in range(objects.large)}
    sizes |= {f"small/{i:04}": SMALL_BYTES for i in range(objects.small)}
    put_all(Links(cluster, node, BUCKET).of("put", sizes), sizes.values())
    return list(sizes)


def _lose_disk(cluster, node):
    cluster.kill(node["node_id"])
    shutil.rmtree(node["data_dir"])


def _is_live(node):
    return requests.head(f"{node['s3_url']}/healthz/live", timeout=2).ok


def _refill(cluster, node, full):
    """Start the node on its empty disk; return seconds until it had (entries, everything)."""
    cluster.start_alone(node["node_id"])
    disk = Disk(node)
    wait_until(lambda: _is_live(node), START_SECONDS_MAX, "the node answers")
    started = time.monotonic()
    wait_until(lambda: disk.bodies()[1] >= full[1], REBUILD_SECONDS_MAX, "the small ones are here")
    index_seconds = time.monotonic() - started
    wait_until(lambda: disk.has(full), REBUILD_SECONDS_MAX, "all bodies are here")
    return index_seconds, time.monotonic() - started


def _copy_plainly(cluster, source, target, keys):
    """Return how long a client takes to copy the objects from one node to the other."""
    # What it writes stays where it is: replication of the copy is no part of the measure.
    for lane in cluster.api(target, "GET", "/api/lanes/")["results"]:
        cluster.api(target, "POST", f"/api/lanes/{lane['id']}/pause/")
    cluster.s3(target).create_bucket(Bucket=PLAIN)
    sources = Links(cluster, source, BUCKET).of("get", keys)
    return copy_all(sources, Links(cluster, target, PLAIN).of("put", keys))


def measure(cluster, objects):
    """Empty the disk of the second of two nodes, of which each has every body."""
    first, second = cluster.nodes
    keys = _fill(cluster, first, objects)
    full = Disk(first).bodies()
    wait_until(lambda: Disk(second).has(full), REBUILD_SECONDS_MAX, "both have everything")
    links = Links(cluster, first, BUCKET).of("get", keys)
    with Readers(links, per_second=READS_PER_SECOND) as calm:
        time.sleep(CALM_SECONDS)
    _lose_disk(cluster, second)
    with Readers(links, per_second=READS_PER_SECOND) as busy:
        index_seconds, seconds = _refill(cluster, second, full)
    cluster.wait_healthy(deadline_seconds=REBUILD_SECONDS_MAX)
    plain_seconds = _copy_plainly(cluster, first, second, keys)
    return Rebuild(
        objects=objects,
        seconds=seconds,
        index_seconds=index_seconds,
        plain_seconds=plain_seconds,
        calm_p99=calm.p99(),
        busy_p99=busy.p99(),
    )
