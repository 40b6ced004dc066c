"""Loads that show what it costs when a read at any node sees every write."""

import contextlib
import itertools
import os
import random
import time
from dataclasses import dataclass

from tests.bench import generator
from tests.bench.cluster_loads import signed
from tests.bench.clusters import KEYS
from tests.bench.requests import BUCKET, CONNECTIONS, PAGE_KEYS, SMALL_BYTES, request
from tests.crash.client import Client

MIX_PERCENT = {"GET": 44, "HEAD": 30, "PUT": 15, "DELETE": 10, "LIST": 1}
MIXED_KEYS = [f"mixed/{number:03d}" for number in range(256)]
LISTING = [("list-type", "2"), ("max-keys", str(PAGE_KEYS)), ("prefix", "mixed/")]
READ_KEYS = [f"read/{number:03d}" for number in range(256)]
# Requests are signed before the clock runs. Faster nodes get some of them twice.
PREPARED_PER_SECOND = 4000
COPYING_SECONDS_MAX = 30.0


@dataclass(frozen=True, slots=True)
class Cost:
    """The result of one load.

    Attributes:
        rate: Requests a second.
        processor_ms: Of all nodes for one request, with the work after the last response.
        stale_share: Of the reads, those that missed a write; None if the load cannot tell.
    """

    rate: float
    processor_ms: float
    stale_share: float | None = None


class Loads:
    """The loads on one running cluster. Each takes its duration and returns a `Cost`."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._ports = list(itertools.islice(itertools.cycle(cluster.ports), CONNECTIONS))
        # Clusters that are compared get the same requests.
        self._rng = random.Random(1)
        self._numbers = itertools.count()

    def fill(self):
        """Write the keys that the loads read."""
        keys = READ_KEYS + MIXED_KEYS
        puts = [
            [_request(port, "PUT", key) for key in keys[first::CONNECTIONS]]
            for first, port in enumerate(self._ports)
        ]
        self._send(generator.Load(puts))

    def put(self, seconds):
        return self._run(seconds, lambda: ("PUT", f"new/{next(self._numbers):07d}"))

    def get(self, seconds):
        return self._run(seconds, lambda: ("GET", self._rng.choice(READ_KEYS)))

    def mixed(self, seconds):
        def choose():
            [method] = self._rng.choices(list(MIX_PERCENT), MIX_PERCENT.values())
            return method, self._rng.choice(MIXED_KEYS)

        return self._run(seconds, choose, allows_missing=True)

    def write_then_read(self, seconds):
        with contextlib.ExitStack() as stack:
            clients = [
                stack.enter_context(contextlib.closing(Client(port, keys=KEYS)))
                for port in self._cluster.ports
            ]
            pairs, stale = itertools.pairwise(itertools.cycle(clients)), []
            used_seconds, began = sum(self._cluster.processor_seconds()), time.monotonic()
            while not stale or time.monotonic() - began < seconds:
                stale.append(_is_read_stale(*next(pairs), self._rng.choice(READ_KEYS)))
            requests = 2 * len(stale)
            rate = requests / (time.monotonic() - began)
        return Cost(rate, self._ms_since(used_seconds) / requests, sum(stale) / len(stale))

    def _run(self, seconds, choose, **options):
        count = max(1, int(PREPARED_PER_SECOND * seconds / CONNECTIONS))
        requests = [[_request(port, *choose()) for _ in range(count)] for port in self._ports]
        return self._send(generator.Load(requests, seconds, **options))

    def _send(self, load):
        used_seconds = sum(self._cluster.processor_seconds())
        result = generator.run_on(self._ports, load)
        requests = sum(result.answers)
        if result.failures:
            raise generator.LoadError(f"{result.failures} of {requests} requests failed")
        return Cost(result.per_second, self._ms_since(used_seconds) / requests)

    def _ms_since(self, used_seconds):
        if not self._cluster.wait_until_quiet(COPYING_SECONDS_MAX):
            raise generator.LoadError(f"the nodes are busy {COPYING_SECONDS_MAX} s after a load")
        return 1000 * (sum(self._cluster.processor_seconds()) - used_seconds)


def _request(port, method, key):
    if method == "LIST":
        return request(port, "GET", BUCKET, query=LISTING, keys=KEYS)
    return signed(port, method, key, os.urandom(SMALL_BYTES if method == "PUT" else 0))


def _is_read_stale(writer, reader, key):
    body = os.urandom(SMALL_BYTES)
    written, read = writer.send("PUT", BUCKET, key, body=body), reader.send("GET", BUCKET, key)
    if (written.status, read.status) != (200, 200):
        raise generator.LoadError(f"a write got {written.status}, and its read {read.status}")
    return read.body != body
