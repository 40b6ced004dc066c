"""Replication between two regions, beside sync by rclone, aws and SeaweedFS: `make bench-sync`.

    python -m tests.bench.region_bench [--rounds 3] [--write-docs]
    python -m tests.bench.region_bench --only-lag --before HEAD~1

Those that are compared take turns in each round, and the medians of the rounds are compared.
"""

import argparse
import contextlib
import os
import random
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from tests.bench import report
from tests.bench.load import LINK_SECONDS, fetch, put_all
from tests.bench.region_pairs import AwsPair, NodePair, RclonePair, SeaweedPair
from tests.chaos.report import percentile
from tests.probe.cluster import wait_until
from tests.probe.objects import read

SMALL = [4096] * 1000
LARGE = [64 * 2**20] * 4
WRITERS = 16
ARRIVE_SECONDS_MAX = 600
LAG_SECONDS = 5.0
LAG_SAMPLES_MAX = 500
LAG_WRITERS = 4
LOOK_SECONDS = 0.002
# Longer than a worker waits at a lane for further writes.
QUIET_SECONDS = 1.2
QUIET_SAMPLES = 4
SAME_LOAD_PER_SECOND = 100
CONTESTED = 100
SETTLE_SECONDS_MAX = 20
ROWS = {
    "1000 × 4 KiB, from the first write to the last arrival": ("small", "{:,.0f} /s", 1),
    "4 × 64 MiB, from the first write to the last arrival": ("large", "{:,.0f} MB/s", 1),
    "1000 × 4 KiB, from the last write to the last arrival": ("tail", "{:,.2f} s", -1),
    "half load": ("load", "{:,.0f} /s", 0),
    "lag of a write at half load, p50": ("p50", "{:,.0f} ms", -1),
    "lag of a write at half load, p95": ("p95", "{:,.0f} ms", -1),
    "lag of a write at 100 writes a second, p50": ("same_p50", "{:,.0f} ms", -1),
    "lag of a write at 100 writes a second, p95": ("same_p95", "{:,.0f} ms", -1),
    "lag of the first write after a quiet second": ("first", "{:,.0f} ms", -1),
    "keys that stay different of 100 written at both sides at once": ("together", "{:.0f}", 0),
    "keys that stay different of 100 written at both sides in an outage": ("apart", "{:.0f}", 0),
}


@dataclass(frozen=True, slots=True)
class Copied:
    """How long a copy took: the writes alone, and until the last object was at the other side."""

    written_seconds: float
    seconds: float


def links(side, bucket, method, keys):
    """Return a signed link to each object at one side."""
    return [
        side.generate_presigned_url(
            f"{method}_object", Params={"Bucket": bucket, "Key": key}, ExpiresIn=LINK_SECONDS
        )
        for key in keys
    ]


def copy(pair, prefix, sizes):
    """Write objects at one side, and wait until all are at the other."""
    keys = [f"{prefix}/{number:04}" for number in range(len(sizes))]
    puts = links(pair.sides[0], pair.bucket, "put", keys)
    page = pair.sides[1].generate_presigned_url(
        "list_objects_v2",
        Params={"Bucket": pair.bucket, "Prefix": f"{prefix}/"},
        ExpiresIn=LINK_SECONDS,
    )
    started = time.monotonic()
    written = put_all(puts, sizes, min(WRITERS, len(sizes)))
    pair.push(prefix)
    wait_until(
        lambda: fetch("GET", page).count(b"<Key>") == len(sizes), ARRIVE_SECONDS_MAX, "all arrive"
    )
    found = Copied(written, time.monotonic() - started)
    assert not different(pair, random.sample(keys, min(len(keys), 20))), "a copy differs"
    return found


def different(pair, keys):
    """Return the keys whose bytes differ between the sides, or that a side lacks."""

    def differs(key):
        one, other = (read(side, pair.bucket, key) for side in pair.sides)
        return one is None or one != other

    with ThreadPoolExecutor(LAG_WRITERS) as pool:
        return [key for key, yes in zip(keys, pool.map(differs, keys), strict=True) if yes]


@contextlib.contextmanager
def steady_writes(pair, prefix, per_second):
    """Write small objects at one side at a steady pace, and copy them if nobody does."""
    ending = threading.Event()
    keys = [f"{prefix}/load{number:05}" for number in range(int(per_second * LAG_SECONDS * 2))]
    puts = links(pair.sides[0], pair.bucket, "put", keys)
    started = time.monotonic()

    def write(first):
        for number in range(first, len(puts), LAG_WRITERS):
            due = started + number / per_second
            if ending.wait(max(0.0, due - time.monotonic())):
                return
            fetch("PUT", puts[number], random.randbytes(SMALL[0]))

    def push():
        while not ending.is_set():
            pair.push(prefix)

    with ThreadPoolExecutor(LAG_WRITERS + 1) as pool:
        running = [pool.submit(write, first) for first in range(LAG_WRITERS)]
        if not pair.is_two_way:
            running.append(pool.submit(push))
        try:
            yield
        finally:
            ending.set()
            for one in running:
                one.result()


def lags(pair, prefix, per_second):
    """Return how long single writes took to be seen at the other side, in seconds."""
    found = []
    keys = [f"{prefix}/seen{number:03}" for number in range(LAG_SAMPLES_MAX)]
    probes = _probes(pair, keys)
    with steady_writes(pair, prefix, per_second):
        ends_at = time.monotonic() + LAG_SECONDS
        for put, get in probes:
            if time.monotonic() > ends_at:
                break
            found.append(_lag(put, get))
    return found


def lags_after_quiet(pair, prefix):
    """Return the lags of writes that each follow a time without any, in seconds."""
    found = []
    for put, get in _probes(pair, [f"{prefix}/{number}" for number in range(QUIET_SAMPLES)]):
        time.sleep(QUIET_SECONDS)
        found.append(_lag(put, get))
    return found


def _probes(pair, keys):
    """Return for each key a link to write it at one side, and one to read it at the other."""
    puts = links(pair.sides[0], pair.bucket, "put", keys)
    return list(zip(puts, links(pair.sides[1], pair.bucket, "get", keys), strict=True))


def _lag(put, get):
    fetch("PUT", put, random.randbytes(SMALL[0]))
    written_at = time.monotonic()
    while not _is_there(get):
        if time.monotonic() - written_at > ARRIVE_SECONDS_MAX:
            raise TimeoutError(f"{get.partition('?')[0]} has not arrived")
        time.sleep(LOOK_SECONDS)
    return time.monotonic() - written_at


def _is_there(link):
    try:
        fetch("GET", link)
    except AssertionError:
        return False
    return True


def contest(pair, prefix, during):
    """Write keys at both sides at the same moment; return how many stay different.

    Args:
        pair: The two sides.
        prefix: Of the keys.
        during: A context in which they are written.
    """
    keys = [f"{prefix}/{number:03}" for number in range(CONTESTED)]
    moment = threading.Barrier(len(pair.sides))

    def write(side):
        puts = links(side, pair.bucket, "put", keys)
        for put in puts:
            moment.wait(timeout=60)
            fetch("PUT", put, random.randbytes(100))

    with during, ThreadPoolExecutor(len(pair.sides)) as pool:
        list(pool.map(write, pair.sides))
    ends_at = time.monotonic() + SETTLE_SECONDS_MAX
    while (left := different(pair, keys)) and time.monotonic() < ends_at:
        time.sleep(1)
    return len(left)


def measure(pair, number, *, is_only_lag):
    """Return the figures of one round."""
    small = copy(pair, f"small{number}", SMALL)
    rate = len(SMALL) / small.seconds
    waits = lags(pair, f"lag{number}", rate / 2)
    found = {
        "small": rate,
        "tail": small.seconds - small.written_seconds,
        "load": rate / 2,
        "p50": statistics.median(waits) * 1000,
        "p95": percentile(waits, 0.95) * 1000,
    }
    if pair.is_two_way:
        waits = lags(pair, f"same{number}", SAME_LOAD_PER_SECOND)
        found["same_p50"] = statistics.median(waits) * 1000
        found["same_p95"] = percentile(waits, 0.95) * 1000
        found["first"] = statistics.median(lags_after_quiet(pair, f"first{number}")) * 1000
    if is_only_lag:
        return found
    found["large"] = sum(LARGE) / 1e6 / copy(pair, f"large{number}", LARGE).seconds
    if pair.is_two_way:
        found["together"] = contest(pair, f"together{number}", contextlib.nullcontext())
        found["apart"] = contest(pair, f"apart{number}", pair.outage())
    return found


def compare(options):
    """Measure all in turn; return the median of each figure by name."""
    with contextlib.ExitStack() as running:
        nodes = running.enter_context(NodePair())
        pairs = {"rs3gw": nodes}
        if options.before:
            pairs["before"] = running.enter_context(NodePair(options.before))
        if not options.only_rs3gw:
            if not options.only_lag:
                pairs["rclone"] = RclonePair(nodes)
                pairs["aws"] = running.enter_context(AwsPair(nodes))
            pairs["filer.sync"] = running.enter_context(SeaweedPair())
        found = {name: [] for name in pairs}
        for number in range(options.rounds):
            for name, pair in pairs.items():
                found[name].append(measure(pair, number, is_only_lag=options.only_lag))
                sys.stderr.write(f"round {number + 1}, {name}: {found[name][-1]}\n")
    return {
        name: {key: statistics.median(one[key] for one in figures) for key in figures[0]}
        for name, figures in found.items()
    }


def table(found):
    """Return what was found as Markdown; a ratio above 1 means that rs3gw is better."""
    others = [name for name in found if name != "rs3gw"]
    rows = []
    for title, (key, form, better) in ROWS.items():
        if key not in found["rs3gw"]:
            continue
        missing = "" if better else "one way"
        cells = [form.format(one[key]) if key in one else missing for one in found.values()]
        for name in others:
            pair = (found["rs3gw"][key], found[name].get(key))
            cells.append(f"{(pair[0] / pair[1]) ** better:.2f}" if better and all(pair) else "")
        rows.append([title, *cells])
    return report.table(["", *found, *(f"rs3gw/{name}" for name in others)], rows)


def main():
    """Measure, print, and write the section of docs/reference/benchmarks.md when asked to."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=report.positive(int), help="3, or 2 with --only-lag")
    parser.add_argument(
        "--only-lag", action="store_true", help="small objects beside filer.sync; prints only"
    )
    parser.add_argument("--only-rs3gw", action="store_true", help="leave the others out")
    report.add_output_options(parser)
    options = parser.parse_args()
    options.rounds = options.rounds or (2 if options.only_lag else 3)
    more = {"before": f"commit {options.before}"} if options.before else {}
    facts = report.facts(rounds=options.rounds, **more)
    found = table(compare(options))
    report.publish("regions", f"{facts}\n\n{found}", options.write_docs and not options.only_lag)


if __name__ == "__main__":
    os.environ.pop("RS3GW_DATA_DIR", None)
    main()
