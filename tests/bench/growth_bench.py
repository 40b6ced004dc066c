"""How the cost of each request grows with ten times the data: `make bench-growth`.

It measures every S3 operation, REST list, admin page and some jobs on a node of the usual size.
Then one dimension after the other grows, and each measurement is compared with the one before.
"""

import argparse
import os
import socket
import statistics
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from tests.bench import report
from tests.bench.overview_bench import prepare

# In the order of growth: the dimensions that make a measurement slow come last.
USUAL = {
    "versions": 1000,
    "uploads": 1000,
    "targets": 5,
    "users": 20,
    "rules": 20,
    "buckets": 200,
    "parts": 1000,
}
# These add thousands of rows each time.
ONLY_FOR_VERSIONS = {
    "S3 delete_bucket, an emptied one",
    "S3 create_bucket, a deleted one",
    "job: apply 500 writes of a member",
    "job: check all tombstones",
}
FACTOR = 10
ROUNDS = 2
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


def has_grown(usual, grown):
    return grown.busy_ms > max(LISTED_RATIO * usual.busy_ms, usual.busy_ms + LISTED_MS)


def measure_growth(dimensions, rounds, word):
    """Return the costs before and after each dimension grew, of the calls with `word`."""
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as name, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        os.environ |= {"RS3GW_LOCAL_TARGETS": "loopback", "RS3GW_LOG_LEVEL": "ERROR"}
        prepare(Path(name))
        from tests.bench.growth_node import GrowingNode

        node = GrowingNode(f"127.0.0.1:{closed.getsockname()[1]}")
        # Rules need buckets.
        for each in reversed(USUAL):
            node.grow(each, USUAL[each])
        meter, calls, found = Meter(), node.calls(word), {}
        node.count_buckets()
        latest = {name: meter.measure(call, rounds) for name, call in calls.items()}
        for dimension in dimensions:
            sys.stderr.write(f"measuring {dimension} after {time.process_time():.0f} s\n")
            node.grow(dimension, FACTOR * USUAL[dimension])
            node.count_buckets()
            found[dimension] = {}
            for call_name, call in calls.items():
                if dimension == "versions" or call_name not in ONLY_FOR_VERSIONS:
                    grown = meter.measure(call, rounds)
                    if has_grown(latest[call_name], grown):
                        again = meter.measure(call, 1)
                        grown = min(grown, again, key=lambda cost: cost.busy_ms)
                    found[dimension][call_name] = (latest[call_name], grown)
                    latest[call_name] = grown
        return found


def _row(dimension, name, usual, grown):
    times = [f"{report.number(ms)} ms" for ms in (usual.busy_ms, grown.busy_ms)]
    ratio = report.number(grown.busy_ms / usual.busy_ms)
    return [f"{dimension}: {name}", *times, ratio, f"{grown.hold_ms:.0f} ms"]


def _steepest(costs):
    ratios = {
        name: grown.busy_ms / usual.busy_ms
        for name, (usual, grown) in costs.items()
        if has_grown(usual, grown)
    }
    if not ratios:
        return "-"
    name = max(ratios, key=ratios.get)
    return (
        f"{report.number(ratios[name])} ×, to {report.number(costs[name][1].busy_ms)} ms ({name})"
    )


def tables(found, *, shows_all=False):
    """Return a summary of each dimension, and the calls that grew."""
    summary, grew = [], []
    for dimension, costs in found.items():
        ratios = [grown.busy_ms / usual.busy_ms for usual, grown in costs.values()]
        summary.append(
            [
                dimension,
                report.number(statistics.median(ratios)),
                _steepest(costs),
                f"{max(grown.hold_ms for _, grown in costs.values()):.0f} ms",
            ]
        )
        grew += [
            _row(dimension, name, usual, grown)
            for name, (usual, grown) in costs.items()
            if shows_all or has_grown(usual, grown)
        ]
    return (
        report.table(
            ["What grows", "Median ratio", "Call that grows most", "Longest lock hold"], summary
        ),
        report.table(["Call", "Usual", "Ten times", "Ratio", "Longest lock hold"], grew),
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write-docs", action="store_true")
    parser.add_argument("--dimensions", default=",".join(USUAL))
    parser.add_argument("--calls", default="", help="only calls whose name contains this")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--all", action="store_true", help="also list calls that did not grow")
    options = parser.parse_args()
    found = measure_growth(options.dimensions.split(","), options.rounds, options.calls)
    summary, calls = tables(found, shows_all=options.all)
    report.publish("growth", summary, options.write_docs and not options.calls, details=[calls])


if __name__ == "__main__":
    main()
