"""How fast ten thousand waiting events arrive at a node that was away.

The rate stands beside that of as many writes with the node there, in the same run.
"""

import contextlib
import sqlite3
import threading
import time
from dataclasses import dataclass
from pathlib import Path

import requests

from tests.helpers.nodes.cluster import wait_until
from tests.tools.bench.load import Links, put_all
from tests.tools.bench.processes import resident_mib

BODY_BYTES = 1024
WRITERS = 8
LOOK_SECONDS = 0.25
DRAIN_SECONDS_MAX = 600
BUCKET = "waiting"


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """What was measured.

    Attributes:
        events: How many waited.
        steady_seconds: From the first write to the last arrival of as many, with the node there.
        drain_seconds: From the first arrival to the last after the node had come back.
        return_seconds: From the start of its processes to the first arrival.
        failures: Times that a member was seen as failed meanwhile.
        calm_mib: Largest resident memory of a process before, the names of processes as keys.
        peak_mib: The same while the events waited and arrived.
    """

    events: int
    steady_seconds: float
    drain_seconds: float
    return_seconds: float
    failures: int
    calm_mib: dict[str, float]
    peak_mib: dict[str, float]


def arrived(node, prefix):
    """Return how many objects with a prefix a node's index has."""
    uri = f"file:{Path(node['data_dir']) / 'rs3gw.sqlite3'}?mode=ro"
    statement = "SELECT count(*) FROM storage_objectversion WHERE key >= ? AND key < ?"
    with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=10)) as database:
        return database.execute(statement, (prefix, prefix + "~")).fetchone()[0]


class Watch:
    """Looks at memory and at what the nodes think of each other; a context manager."""

    def __init__(self, cluster, nodes):
        self._cluster, self._nodes = cluster, nodes
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._look)
        self.peak_mib = {}
        self.failures = 0

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ending.set()
        self._thread.join()

    def _look(self):
        # One that is just coming back counts as failed by an earlier look.
        was_failed = True
        while not self._ending.wait(LOOK_SECONDS):
            for node in self._nodes:
                for name in ("web", "worker"):
                    size = resident_mib(node["pids"][name])
                    self.peak_mib[name] = max(size, self.peak_mib.get(name, 0.0))
            with contextlib.suppress(requests.RequestException):
                seen = [self._cluster.members_seen(node) for node in self._nodes]
                is_failed = any("failed" in state for view in seen for state in view.values())
                self.failures += is_failed and not was_failed
                was_failed = is_failed


def _write(cluster, node, prefix, events):
    keys = [f"{prefix}{number:05}" for number in range(events)]
    links = Links(cluster, node, BUCKET).of("put", keys)
    return put_all(links, [BODY_BYTES] * events, WRITERS)


def _wait_for(node, prefix, count, what):
    wait_until(lambda: arrived(node, prefix) >= count, DRAIN_SECONDS_MAX, what)


def measure(cluster, events):
    """Let the second of two nodes be away for a while."""
    first, away = cluster.nodes
    cluster.s3(first).create_bucket(Bucket=BUCKET)
    with Watch(cluster, cluster.nodes) as calm:
        started = time.monotonic()
        _write(cluster, first, "steady", events)
        _wait_for(away, "steady", events, "all have arrived")
        steady_seconds = time.monotonic() - started
    cluster.kill(away["node_id"])
    _write(cluster, first, "late", events)
    started = time.monotonic()
    cluster.start_alone(away["node_id"])
    with Watch(cluster, cluster.nodes) as watch:
        _wait_for(away, "late", 1, "the first one arrives")
        return_seconds = time.monotonic() - started
        _wait_for(away, "late", events, "all have arrived")
        drain_seconds = time.monotonic() - started - return_seconds
        cluster.wait_healthy(deadline_seconds=DRAIN_SECONDS_MAX)
    return Backlog(
        events=events,
        steady_seconds=steady_seconds,
        drain_seconds=drain_seconds,
        return_seconds=return_seconds,
        failures=watch.failures,
        calm_mib=calm.peak_mib,
        peak_mib=watch.peak_mib,
    )
