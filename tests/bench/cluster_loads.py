"""The loads that clusters are compared with, and their rate and processor time."""

import os
import time
from dataclasses import dataclass

from tests.bench import generator
from tests.bench.clusters import KEYS
from tests.bench.processes import taken_mib, written_bytes
from tests.bench.requests import (
    BUCKET,
    CONNECTIONS,
    LARGE_BYTES,
    PART_BYTES,
    SMALL_BYTES,
    request,
    upload,
)

LARGE_OBJECTS, PARTS = 4, 8
# More than any cluster accepts, so that no key or body is written twice.
PUTS_PER_SECOND_MAX = 3200
WARM_UP_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Measurement:
    """The result of one load.

    Attributes:
        rate: Requests a second, or MB/s for large objects.
        node_ms: For each node, its processor time divided by the number of requests. It includes
            the work that follows the last response.
    """

    rate: float
    node_ms: tuple[float, ...]


def signed(port, method, key, body=b"", *, signs_payload=False):
    """Return a whole request for a key of the benchmark's bucket."""
    return request(port, method, BUCKET, key, body=body, keys=KEYS, signs_payload=signs_payload)


class Turn:
    """One round of loads on one cluster. Every body is new, since some servers deduplicate.

    Args:
        cluster: A running `Cluster`.
        prefix: Of this turn's keys.
        seconds: How long each load of small requests lasts.
        uses_all_nodes: Whether the clients are spread over all nodes, or all use the first.
    """

    def __init__(self, cluster, prefix, seconds, *, uses_all_nodes=False):
        self._cluster, self._prefix, self._seconds = cluster, prefix, seconds
        self._ports = cluster.ports if uses_all_nodes else cluster.ports[:1]
        self._small_keys, self._large_keys = [], []

    def run(self, rows):
        """Return the measurements of these rows; None for a row in which a request failed."""
        loads = {
            "put": self._put,
            "get": lambda: self._on_small_keys("GET"),
            "head": lambda: self._on_small_keys("HEAD"),
            "delete": lambda: self._on_small_keys("DELETE"),
            "put-one": lambda: self._put_small("one", 1, self._seconds)[0],
            "put-large": lambda: self._put_large(1),
            "put-signed": lambda: self._put_large(1, signs_payload=True),
            "put-large-4": lambda: self._put_large(4),
            "put-parts": self._put_parts,
            "get-large": self._get_large,
        }
        self._put_small("warm", CONNECTIONS, min(self._seconds, WARM_UP_SECONDS))
        found = {row: load() for row, load in loads.items() if row in rows}
        if self._large_keys:
            self._send(self._requests("DELETE", [self._large_keys]))
        return found

    def _port(self, connection):
        return self._ports[connection % len(self._ports)]

    def _requests(self, method, keys, size_bytes=0, **options):
        return [
            [
                signed(self._port(connection), method, key, os.urandom(size_bytes), **options)
                for key in own
            ]
            for connection, own in enumerate(keys)
        ]

    def _node_ms(self, before, requests):
        self._cluster.wait_until_quiet()
        pairs = zip(before, self._cluster.processor_seconds(), strict=True)
        return tuple((after - earlier) * 1000 / requests for earlier, after in pairs)

    def _send(self, requests, *, megabytes=1.0, **options):
        ports = [self._port(connection) for connection in range(len(requests))]
        before = self._cluster.processor_seconds()
        result = generator.run_on(ports, generator.Load(requests, **options))
        found = Measurement(
            result.per_second * megabytes, self._node_ms(before, sum(result.answers))
        )
        return None if result.failures else found, result.answers

    def _put_small(self, name, connections, seconds):
        count = max(1, int(PUTS_PER_SECOND_MAX * seconds / connections))
        keys = [
            [f"{self._prefix}/{name}{connection:02d}/{number:05d}" for number in range(count)]
            for connection in range(connections)
        ]
        puts = self._requests("PUT", keys, SMALL_BYTES)
        found, answers = self._send(puts, seconds=seconds, repeats=False)
        return found, [own[:written] for own, written in zip(keys, answers, strict=True)]

    def _put(self):
        found, self._small_keys = self._put_small("small", CONNECTIONS, self._seconds)
        return found

    def _on_small_keys(self, method):
        if not self._small_keys:
            self._put()
        requests = self._requests(method, self._small_keys)
        return self._send(requests, seconds=self._seconds, repeats=method != "DELETE")[0]

    def _put_large(self, connections, *, signs_payload=False):
        keys = [
            f"{self._prefix}/large{len(self._large_keys) + number}"
            for number in range(LARGE_OBJECTS)
        ]
        self._large_keys += keys
        shares = [keys[first::connections] for first in range(connections)]
        puts = self._requests("PUT", shares, LARGE_BYTES, signs_payload=signs_payload)
        return self._send(puts, megabytes=LARGE_BYTES / 1e6)[0]

    def _get_large(self):
        if not self._large_keys:
            self._put_large(1)
        keys = self._large_keys[:LARGE_OBJECTS]
        return self._send(self._requests("GET", [keys]), megabytes=LARGE_BYTES / 1e6)[0]

    def _put_parts(self):
        key = f"{self._prefix}/parts"
        parts = [os.urandom(PART_BYTES) for _ in range(PARTS)]
        before, started = self._cluster.processor_seconds(), time.monotonic()
        upload(self._port(0), key, parts, KEYS)
        rate = PARTS * PART_BYTES / 1e6 / (time.monotonic() - started)
        found = Measurement(rate, self._node_ms(before, PARTS))
        self._send(self._requests("DELETE", [[key]]))
        return found


def memory_mib(cluster):
    """Return the memory of an average node."""
    return taken_mib(cluster.pids) / len(cluster.pids)


def measure_idle(clusters, seconds):
    """Leave all clusters alone; return the figures of an average node, by cluster and row."""

    def counters(cluster):
        return sum(cluster.processor_seconds()), written_bytes(cluster.pids)

    # The work of starting is not counted: rs3gw records figures for a minute or two after it.
    time.sleep(4 * seconds)
    before = {name: counters(cluster) for name, cluster in clusters.items()}
    time.sleep(seconds)
    found = {}
    for name, cluster in clusters.items():
        used_seconds, written = (
            (after - earlier) / seconds / len(cluster.pids)
            for earlier, after in zip(before[name], counters(cluster), strict=True)
        )
        found[name] = {
            "idle-memory": memory_mib(cluster),
            "idle-processor": used_seconds * 100,
            "idle-writes": written * 60 / 1024,
        }
    return found
