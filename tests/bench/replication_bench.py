"""Replication between the members of one region: `make bench-replication`.

    python -m tests.bench.replication_bench [--events 20000] [--gigabytes 0.5] [--write-docs]

Events wait behind a paused lane and are let go at once: nothing but replication is measured.
"""

import argparse
import contextlib
import math
import os
import random
import shutil
import statistics
import sys
import tempfile
import time
from dataclasses import dataclass

from tests.bench import generator, quorum_latency, report
from tests.bench.backlog_bench import arrived
from tests.bench.load import Links, copy_all, put_all
from tests.bench.processes import processor_seconds
from tests.bench.rebuild_bench import Disk
from tests.bench.region_bench import lags
from tests.bench.requests import CONNECTIONS, request
from tests.chaos.report import percentile
from tests.probe.cluster import DevCluster, wait_until

EVENT_BYTES = 1024
LARGE_BYTES = 64 * 2**20
# What is written between two lines about how far it is.
SMALL_PART, LARGE_PART = 10_000, 32
# What a client copies for comparison.
COPIED, COPIED_LARGE = 1000, 8
ARRIVE_SECONDS_MAX = 900
START_SECONDS_MAX = 120
LOOK_SECONDS = 0.05
TELL_SECONDS = 10.0
# Of what both nodes keep, for logs and copies.
SPARE_BYTES = 5 * 10**9


class Members:
    """Two nodes of one region, as `region_bench` sees a pair of regions.

    Attributes:
        cluster: That runs them; each keeps every body.
        sides: An S3 client of each.
    """

    bucket = "both"
    is_two_way = True

    def __init__(self, cluster):
        self.cluster = cluster
        self.nodes = cluster.nodes
        self.sides = [cluster.s3(node, signature_version="s3v4") for node in self.nodes]
        self.sides[0].create_bucket(Bucket=self.bucket)

    def push(self, prefix):
        """Do nothing: members copy by themselves."""

    def links(self, side, method, keys):
        """Return signed links to objects at one side."""
        return Links(self.cluster, self.nodes[side], self.bucket).of(method, keys)

    def busy_seconds(self):
        """Return the processor time that each node has used."""
        return [processor_seconds(node["pids"].values()) for node in self.nodes]

    @contextlib.contextmanager
    def pause(self, side):
        """Let nothing leave a node for a while."""
        node = self.nodes[side]
        lanes = self.cluster.api(node, "GET", "/api/lanes/")["results"]
        for lane in lanes:
            self.cluster.api(node, "POST", f"/api/lanes/{lane['id']}/pause/")
        try:
            yield
        finally:
            for lane in lanes:
                self.cluster.api(node, "POST", f"/api/lanes/{lane['id']}/resume/")


@dataclass(frozen=True, slots=True, kw_only=True)
class Drained:
    """How what had waited arrived.

    Attributes:
        count: Events.
        seconds: Until the last one had arrived.
        busy_seconds: Processor time of the sender and of the receiver meanwhile.
    """

    count: int
    seconds: float
    busy_seconds: list[float]


def _drain(members, keys, part, write, count_there):
    """Write keys behind paused lanes, part by part, and wait until the other node has them."""
    with members.pause(0):
        for first in range(0, len(keys), part):
            write(keys[first : first + part])
            sys.stderr.write(f"{min(first + part, len(keys)):,} of {len(keys):,} are written\n")
        busy, started = members.busy_seconds(), time.monotonic()
    _wait_for(len(keys), count_there)
    seconds = time.monotonic() - started
    spent = [after - before for after, before in zip(members.busy_seconds(), busy, strict=True)]
    return Drained(count=len(keys), seconds=seconds, busy_seconds=spent)


def _wait_for(count, count_there):
    started = told_at = time.monotonic()
    spent = time.thread_time()
    while (there := count_there()) < count:
        now = time.monotonic()
        assert now - started < ARRIVE_SECONDS_MAX, f"only {there:,} of {count:,} arrive"
        if now - told_at > TELL_SECONDS:
            sys.stderr.write(f"{there:,} of {count:,} have arrived\n")
            told_at = now
        # To count many takes a while, and must not keep the nodes from their work.
        time.sleep(max(LOOK_SECONDS, 20 * (time.thread_time() - spent)))
        spent = time.thread_time()


def copy_rate(members, keys):
    """Return how many objects a second a client copies by GET and PUT."""
    copies = [f"copies/{key}" for key in keys]
    with members.pause(1):
        return len(keys) / copy_all(members.links(0, "get", keys), members.links(1, "put", copies))


def drain_small(members, count):
    """Measure small events, whose bodies travel with them; return also how fast a client is."""
    port = int(members.nodes[0]["s3_url"].rpartition(":")[2])
    access = members.cluster.report["access_key"], members.cluster.report["secret_key"]
    keys = [f"small/{number:07}" for number in range(count)]

    def write(part):
        puts = [
            request(
                port, "PUT", members.bucket, key, body=random.randbytes(EVENT_BYTES), keys=access
            )
            for key in part
        ]
        load = generator.Load([puts[first::CONNECTIONS] for first in range(CONNECTIONS)])
        result = generator.run(port, load)
        assert not result.failures, f"{result.failures} PUTs failed"

    drained = _drain(members, keys, SMALL_PART, write, lambda: arrived(members.nodes[1], "small/"))
    return drained, copy_rate(members, keys[:COPIED])


def drain_large(members, count):
    """Measure large objects, whose bodies are files; return also how fast a client is."""
    keys = [f"large/{number}" for number in range(count)]
    there = Disk(members.nodes[1])
    others = there.bodies()[0]

    def write(part):
        put_all(members.links(0, "put", part), [LARGE_BYTES] * len(part))

    drained = _drain(members, keys, LARGE_PART, write, lambda: there.bodies()[0] - others)
    return drained, copy_rate(members, keys[:COPIED_LARGE])


def drained_table(small, large):
    """Return what arrived how fast, beside a client that copies, as Markdown."""
    rows = []
    for (one, copied), size, factor, unit in (
        (small, "1 KiB", 1, "/s"),
        (large, "64 MiB", LARGE_BYTES / 1e6, "MB/s"),
    ):
        rate = one.count / one.seconds
        cells = [f"{report.number(value * factor)} {unit}" for value in (rate, copied)]
        busy = [f"{report.number(spent * 1000 / one.count)} ms" for spent in one.busy_seconds]
        rows.append([f"{one.count:,} × {size}", *cells, report.number(rate / copied), *busy])
    columns = ["What had waited", "arrives at", "a client copies at", "ratio"]
    return report.table([*columns, "sender, each", "receiver, each"], rows)


def lag_table(waits, per_second):
    """Return how long single writes took to be seen at the other node, as Markdown."""
    cells = [f"{percentile(waits, part) * 1000:.0f} ms" for part in (0.5, 0.95, 0.99)]
    name = f"a write, while {per_second:.0f} /s are written"
    return report.table(["Lag", "p50", "p95", "p99", "samples"], [[name, *cells, str(len(waits))]])


def half_load(members):
    """Return half of the rate at which two nodes take writes that replicate at once."""
    keys = [f"pace/{number:05}" for number in range(COPIED)]
    seconds = put_all(members.links(0, "put", keys), [EVENT_BYTES] * COPIED, CONNECTIONS)
    wait_until(
        lambda: arrived(members.nodes[1], "pace/") == COPIED, ARRIVE_SECONDS_MAX, "all arrive"
    )
    return COPIED / seconds / 2


def _pair_tables(events, large_objects):
    words = ["--replication-factor", "0"]
    with DevCluster(topology="us-east-1:2", mode="async", words=words) as cluster:
        cluster.wait_healthy(deadline_seconds=START_SECONDS_MAX)
        members = Members(cluster)
        wait_until(lambda: _knows(members), START_SECONDS_MAX, "the bucket arrives")
        per_second = half_load(members)
        waits = lags(members, "lag", per_second)
        sys.stderr.write(f"lag: {statistics.median(waits) * 1000:.0f} ms\n")
        small = drain_small(members, events)
        sys.stderr.write(f"small: {small}\n")
        large = drain_large(members, large_objects)
        sys.stderr.write(f"large: {large}\n")
    return [drained_table(small, large), lag_table(waits, per_second)]


def _knows(members):
    buckets = members.sides[1].list_buckets()["Buckets"]
    return members.bucket in {bucket["Name"] for bucket in buckets}


def main():
    """Measure, print, and write the section of docs/reference/benchmarks.md when asked to."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--events", type=int, default=20_000, help="small events that wait")
    parser.add_argument("--gigabytes", type=float, default=0.5, help="of large objects that wait")
    parser.add_argument("--samples", type=int, default=400, help="PUTs of each kind for latencies")
    parser.add_argument(
        "--write-docs", action="store_true", help="write docs/reference/benchmarks.md"
    )
    options = parser.parse_args()
    large_objects = math.ceil(options.gigabytes * 1e9 / LARGE_BYTES)
    needed_bytes = 2 * large_objects * LARGE_BYTES + SPARE_BYTES
    place = tempfile.gettempdir()
    if shutil.disk_usage(place).free < needed_bytes:
        parser.error(f"{needed_bytes / 1e9:.0f} GB have to be free in {place}")
    facts = report.facts()
    tables = [*_pair_tables(options.events, large_objects), quorum_latency.table(options.samples)]
    report.publish("replication", "\n\n".join([facts, *tables]), options.write_docs)


if __name__ == "__main__":
    os.environ.pop("RS3GW_DATA_DIR", None)
    main()
