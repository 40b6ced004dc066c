"""The loads that clusters are compared with, and their rate and processor time."""

import contextlib
import itertools
import math
import os
import random
import time
from collections import defaultdict
from dataclasses import dataclass

from tests.faults.crash.client import Client
from tests.tools.bench import generator
from tests.tools.bench.clusters import KEYS, QUIET_SECONDS
from tests.tools.bench.requests import BUCKET, LARGE_BYTES, SMALL_BYTES, request

CLIENTS_PER_NODE = 8
KIB_100, MIB = 100 * 2**10, 2**20
SIZES = [SMALL_BYTES, KIB_100, MIB]
MIX_PERCENT = {"GET": 50, "HEAD": 30, "PUT": 20}
# Requests are signed before the clock runs. A faster cluster ends its load early.
REQUESTS_PER_SECOND_MAX, BYTES_PER_SECOND_MAX = 3200, 600 * MIB
READS_MAX = 10_000
WARM_UP_SECONDS = 0.5
TRICKLE_PER_SECOND = 4
NEW_BYTES = 16
NOISE = memoryview(os.urandom(MIB))


@dataclass(frozen=True, slots=True)
class Measurement:
    """The result of one load.

    Attributes:
        rate: Requests a second, or MB/s for large objects, until all their work is done.
        processor_ms: Of all nodes for one request, with the work after the last response.
    """

    rate: float
    processor_ms: float


def signed(port, method, key, body=b"", **options):
    """Return a whole request for a key of the benchmark's bucket."""
    return request(port, method, BUCKET, key, body=body, keys=KEYS, **options)


def new_put(port, key, size_bytes):
    """Return a `PUT` in pieces. Each MiB begins with new bytes, since some servers deduplicate."""
    if size_bytes <= SMALL_BYTES:
        return [signed(port, "PUT", key, os.urandom(size_bytes))]
    pieces = []
    for start in range(0, size_bytes, MIB):
        pieces += [os.urandom(NEW_BYTES), NOISE[NEW_BYTES : size_bytes - start]]
    return [signed(port, "PUT", key, pieces[0], length=size_bytes), *pieces[1:]]


class Loads:
    """The loads on one running cluster.

    Args:
        seconds: How long each lasts.
        uses_one_node: Whether all clients connect to the first node.
        rereads: Whether a node may read an object twice in a load, and so from a cache.
    """

    def __init__(self, cluster, seconds, *, uses_one_node=False, rereads=True):
        self._cluster, self._seconds, self._rereads = cluster, seconds, rereads
        nodes = [cluster.ports[0] if uses_one_node else port for port in cluster.ports]
        self._ports = nodes * CLIENTS_PER_NODE
        self._new_keys = (f"{number:08d}" for number in itertools.count())
        self._keys_by_size = defaultdict(list)

    def warm_up(self):
        self._put(SMALL_BYTES, seconds=WARM_UP_SECONDS)

    def run(self, row):
        """Return the measurement of a row, or None if a request failed."""
        loads = {
            "put": lambda: self._put(SMALL_BYTES),
            "put-100k": lambda: self._put(KIB_100),
            "put-1m": lambda: self._put(MIB),
            "get": lambda: self._read("GET", SMALL_BYTES),
            "get-100k": lambda: self._read("GET", KIB_100),
            "get-1m": lambda: self._read("GET", MIB),
            "head": lambda: self._read("HEAD", SMALL_BYTES),
            "mixed": self._mixed,
            "delete": self._delete,
            "put-one": lambda: self._put(SMALL_BYTES, clients=1),
            "put-large": lambda: _in_megabytes(self._put(LARGE_BYTES, clients=1)),
            "get-large": lambda: _in_megabytes(self._read("GET", LARGE_BYTES, clients=1)),
        }
        try:
            return loads[row]()
        except generator.LoadError:
            return None

    def _send(self, requests, *, seconds=None, is_read=False):
        load = generator.Load(requests, seconds or self._seconds, repeats=is_read and self._rereads)
        before = sum(self._cluster.processor_seconds())
        result = generator.run_on(self._ports[: len(requests)], load)
        count, later_seconds = sum(result.answers), 0.0
        if not is_read:
            ended_at = time.monotonic()
            self._cluster.wait_until_quiet()
            later_seconds = max(0.0, time.monotonic() - ended_at - QUIET_SECONDS)
        used_ms = 1000 * (sum(self._cluster.processor_seconds()) - before)
        found = Measurement(count / (count / result.per_second + later_seconds), used_ms / count)
        return None if result.failures else found, result.answers

    def _put(self, size_bytes, *, clients=None, seconds=None):
        ports = self._ports[:clients]
        rate_max = min(REQUESTS_PER_SECOND_MAX, BYTES_PER_SECOND_MAX / size_bytes)
        count = math.ceil(rate_max * (seconds or self._seconds) / len(ports))
        keys = [list(itertools.islice(self._new_keys, count)) for _ in ports]
        puts = [
            [new_put(port, key, size_bytes) for key in own]
            for port, own in zip(ports, keys, strict=True)
        ]
        found, answers = self._send(puts, seconds=seconds)
        for own, written in zip(keys, answers, strict=True):
            self._keys_by_size[size_bytes] += own[:written]
        return found

    def _written_keys(self, size_bytes, clients=None):
        if not self._keys_by_size[size_bytes]:
            self._put(size_bytes, clients=clients)
        return self._keys_by_size[size_bytes]

    def _read(self, method, size_bytes, *, clients=None):
        """The clients of each node share the same objects, wherever those were written."""
        keys = self._written_keys(size_bytes, clients)
        keys = random.sample(keys, min(len(keys), READS_MAX // len(self._cluster.ports)))
        requests = []
        for number, port in enumerate(self._ports[:clients]):
            own = keys[number // len(self._cluster.ports) :: clients or CLIENTS_PER_NODE]
            requests.append([signed(port, method, key) for key in random.sample(own, len(own))])
        return self._send(requests, is_read=True)[0]

    def _delete(self):
        keys, step = self._written_keys(SMALL_BYTES), len(self._ports)
        del self._keys_by_size[SMALL_BYTES]
        deletes = [
            [signed(port, "DELETE", key) for key in keys[first::step]]
            for first, port in enumerate(self._ports)
        ]
        return self._send(deletes)[0]

    def _mixed(self):
        rng = random.Random(1)

        def one(port):
            (method,) = rng.choices(list(MIX_PERCENT), MIX_PERCENT.values())
            size_bytes = rng.choice(SIZES)
            if method == "PUT":
                return new_put(port, next(self._new_keys), size_bytes)
            return signed(port, method, random.choice(self._written_keys(size_bytes)))

        count = math.ceil(REQUESTS_PER_SECOND_MAX * self._seconds / len(self._ports))
        return self._send([[one(port) for _ in range(count)] for port in self._ports])[0]


def _in_megabytes(found):
    return found and Measurement(found.rate * LARGE_BYTES / 1e6, found.processor_ms)


def trickle_percent(cluster, seconds):
    """Return a node's share of a core while a few small writes arrive at the nodes in turn."""
    before, started = sum(cluster.processor_seconds()), time.monotonic()
    for number in range(1, math.ceil(seconds * TRICKLE_PER_SECOND) + 1):
        port = cluster.ports[number % len(cluster.ports)]
        with contextlib.closing(Client(port, keys=KEYS)) as client:
            client.ask("PUT", BUCKET, os.urandom(8).hex(), body=os.urandom(SMALL_BYTES))
        time.sleep(max(0.0, started + number / TRICKLE_PER_SECOND - time.monotonic()))
    used_seconds = sum(cluster.processor_seconds()) - before
    return 100 * used_seconds / (time.monotonic() - started) / len(cluster.ports)
