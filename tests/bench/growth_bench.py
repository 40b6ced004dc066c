"""How the cost of each request grows with ten times the data: `make bench-growth`.

For each dimension, a process of its own measures every S3 operation, REST list, admin page and some
jobs on a node of the usual size, lets that dimension grow, and measures them again.
"""

import argparse
import os
import socket
import statistics
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from multiprocessing import get_context
from pathlib import Path

from tests.bench import report
from tests.bench.overview_bench import prepare

USUAL = {
    "versions": 1000,
    "parts": 1000,
    "uploads": 1000,
    "buckets": 500,
    "users": 100,
    "rules": 100,
    "targets": 5,
}
ALL = "all"
FACTOR = 10
ROUNDS = 3
LISTED_RATIO = 2.0
# Smaller differences are noise.
LISTED_MS = 2.0


@dataclass
class Cost:
    """Processor time of a call, and of its longest hold of the write lock."""

    busy_ms: float
    hold_ms: float


class Meter:
    """Measures calls without the time that the S3 client takes."""

    def __init__(self):
        from rs3gw.common.sqlite.base import WriterLock
        from tests.integration.s3 import in_process

        self.holds, self.served = [], []
        acquire, release, endpoint = WriterLock.acquire, WriterLock.release, in_process.endpoint

        def timed_acquire(lock):
            acquire(lock)
            lock.busy_since = time.thread_time()

        def timed_release(lock):
            if lock.is_held:
                self.holds.append(time.thread_time() - lock.busy_since)
            release(lock)

        def timed_endpoint(request):
            began = time.process_time()
            try:
                return endpoint(request)
            finally:
                self.served.append(time.process_time() - began)

        WriterLock.acquire, WriterLock.release = timed_acquire, timed_release
        in_process.endpoint = timed_endpoint

    def measure(self, prepare_call, rounds):
        times, holds = [], []
        for _ in range(rounds):
            call = prepare_call()
            self.holds, self.served, began = [], [], time.process_time()
            call()
            times.append(sum(self.served) or time.process_time() - began)
            holds.append(max(self.holds, default=0))
        return Cost(1000 * min(times), 1000 * statistics.median(holds))


def measure_dimension(dimension, rounds, word):
    """Return the usual and the grown cost of each call whose name contains `word`."""
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as name, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        os.environ |= {"RS3GW_LOCAL_TARGETS": "loopback", "RS3GW_LOG_LEVEL": "ERROR"}
        prepare(Path(name))
        from tests.bench.growth_node import GrowingNode

        node = GrowingNode(f"127.0.0.1:{closed.getsockname()[1]}")
        for each, size in USUAL.items():
            node.grow(each, size)
        meter = Meter()
        calls = node.calls(word)
        node.count_buckets()
        usual = {name: meter.measure(call, rounds) for name, call in calls.items()}
        for each in USUAL if dimension == ALL else [dimension]:
            node.grow(each, FACTOR * USUAL[each])
        node.count_buckets()
        return {name: (usual[name], meter.measure(call, rounds)) for name, call in calls.items()}


def _row(dimension, name, usual, grown):
    times = [f"{report.number(ms)} ms" for ms in (usual.busy_ms, grown.busy_ms)]
    ratio = report.number(grown.busy_ms / usual.busy_ms)
    return [f"{dimension}: {name}", *times, ratio, f"{grown.hold_ms:.0f} ms"]


def tables(found, *, shows_all=False):
    """Return a summary of each dimension, and the calls that grew."""
    summary, grew = [], []
    for dimension, costs in found.items():
        ratios = [grown.busy_ms / usual.busy_ms for usual, grown in costs.values()]
        longest = max(costs, key=lambda name, costs=costs: costs[name][1].hold_ms)
        summary.append(
            [
                dimension,
                str(len(costs)),
                report.number(statistics.median(ratios)),
                f"{costs[longest][1].hold_ms:.0f} ms ({longest})",
            ]
        )
        grew += [
            _row(dimension, name, usual, grown)
            for name, (usual, grown) in costs.items()
            if shows_all
            or grown.busy_ms > max(LISTED_RATIO * usual.busy_ms, usual.busy_ms + LISTED_MS)
        ]
    return (
        report.table(["What grows", "Calls", "Median ratio", "Longest lock hold"], summary)
        + "\n\n"
        + report.table(["Call", "Usual", "Ten times", "Ratio", "Longest lock hold"], grew)
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write-docs", action="store_true")
    parser.add_argument("--dimensions", default=",".join([*USUAL, ALL]))
    parser.add_argument("--calls", default="", help="only calls whose name contains this")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--all", action="store_true", help="also list calls that did not grow")
    options = parser.parse_args()
    found = {}
    for dimension in options.dimensions.split(","):
        sys.stderr.write(f"measuring {dimension}\n")
        with ProcessPoolExecutor(1, get_context("spawn")) as pool:
            measured = pool.submit(measure_dimension, dimension, options.rounds, options.calls)
            found[dimension] = measured.result()
    text = tables(found, shows_all=options.all)
    if options.calls:
        text = f"This run measured only the calls with `{options.calls}` in their name.\n\n{text}"
    report.publish("growth", text, options.write_docs)


if __name__ == "__main__":
    main()
