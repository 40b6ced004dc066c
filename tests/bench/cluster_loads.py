"""The loads that clusters are compared with, and their rate and processor time."""

import os
import random
import time
from dataclasses import dataclass

from tests.bench import generator
from tests.bench.clusters import KEYS
from tests.bench.processes import taken_mib, written_bytes
from tests.bench.requests import (
    BUCKET,
    CONNECTIONS,
    LARGE_BYTES,
    PAGE_KEYS,
    PART_BYTES,
    SMALL_BYTES,
    request,
    upload,
)

LARGE_OBJECTS, PARTS = 4, 8
# More than any cluster accepts, so that no key or body is written twice.
PUTS_PER_SECOND_MAX = 3200
PUT_BYTES_PER_SECOND_MAX = 200 * 2**20
WARM_UP_SECONDS = BURST_SECONDS = 1.0
# Long enough for a server to end its spare threads, and shorter than any idle timeout.
PAUSE_SECONDS = 20.0
KIB_100, MIB = 100 * 2**10, 2**20
MIX_PERCENT = {"GET": 44, "HEAD": 30, "PUT": 15, "DELETE": 10, "LIST": 1}
MIXED_SIZES = [SMALL_BYTES] * 11 + [KIB_100] * 4 + [MIB]
MIXED_KEYS = [f"mixed/{number:03d}" for number in range(256)]
LISTING = [("list-type", "2"), ("max-keys", str(PAGE_KEYS)), ("prefix", "mixed/")]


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


def _mixed_request(port, method, number):
    if method == "LIST":
        return request(port, "GET", BUCKET, query=LISTING, keys=KEYS)
    size_bytes = MIXED_SIZES[number % len(MIXED_SIZES)] if method == "PUT" else 0
    return signed(port, method, MIXED_KEYS[number], os.urandom(size_bytes))


def mixed_fill(ports):
    """Return, for a connection to each port, the requests that write its share of `MIXED_KEYS`."""
    numbers = range(len(MIXED_KEYS))
    return [
        [_mixed_request(port, "PUT", number) for number in numbers[first :: len(ports)]]
        for first, port in enumerate(ports)
    ]


def mixed_requests(ports, count):
    """Return `count` requests of `MIX_PERCENT` for a connection to each port."""
    rng = random.Random(1)
    return [
        [
            _mixed_request(port, method, rng.randrange(len(MIXED_KEYS)))
            for method in rng.choices(list(MIX_PERCENT), MIX_PERCENT.values(), k=count)
        ]
        for port in ports
    ]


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
        self._keys_by_size, self._large_keys = {}, []

    def run(self, rows):
        """Return the measurements of these rows; None for a row in which a request failed."""
        loads = {
            "put": self._put,
            "get": lambda: self._on_small_keys("GET"),
            "head": lambda: self._on_small_keys("HEAD"),
            "burst": self._burst,
            "delete": lambda: self._on_small_keys("DELETE"),
            "put-one": lambda: self._put_small("one", 1, self._seconds)[0],
            "put-100k": lambda: self._put(KIB_100),
            "get-100k": lambda: self._on_small_keys("GET", KIB_100),
            "put-1m": lambda: self._put(MIB),
            "get-1m": lambda: self._on_small_keys("GET", MIB),
            "mixed": self._mixed,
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

    def _put_small(self, name, connections, seconds, size_bytes=SMALL_BYTES):
        rate_max = min(PUTS_PER_SECOND_MAX, PUT_BYTES_PER_SECOND_MAX / size_bytes)
        count = max(1, int(rate_max * seconds / connections))
        keys = [
            [f"{self._prefix}/{name}{connection:02d}/{number:05d}" for number in range(count)]
            for connection in range(connections)
        ]
        puts = self._requests("PUT", keys, size_bytes)
        found, answers = self._send(puts, seconds=seconds, repeats=False)
        return found, [own[:written] for own, written in zip(keys, answers, strict=True)]

    def _put(self, size_bytes=SMALL_BYTES):
        found, keys = self._put_small(f"{size_bytes}-", CONNECTIONS, self._seconds, size_bytes)
        self._keys_by_size[size_bytes] = keys
        return found

    def _written_keys(self, size_bytes):
        if size_bytes not in self._keys_by_size:
            self._put(size_bytes)
        return self._keys_by_size[size_bytes]

    def _on_small_keys(self, method, size_bytes=SMALL_BYTES):
        requests = self._requests(method, self._written_keys(size_bytes))
        return self._send(requests, seconds=self._seconds, repeats=method != "DELETE")[0]

    def _burst(self):
        gets = self._requests("GET", self._written_keys(SMALL_BYTES))
        return self._send(gets, seconds=BURST_SECONDS, pause_seconds=PAUSE_SECONDS)[0]

    def _mixed(self):
        ports = [self._port(connection) for connection in range(CONNECTIONS)]
        self._send(mixed_fill(ports))
        count = max(1, int(PUTS_PER_SECOND_MAX * self._seconds / CONNECTIONS))
        requests = mixed_requests(ports, count)
        return self._send(requests, seconds=self._seconds, repeats=False, allows_missing=True)[0]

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
