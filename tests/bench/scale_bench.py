"""What a node costs with more and more objects: `make bench-scale`.

python -m tests.bench.scale_bench [--objects 10000000] [--write-docs]
"""

import argparse
import contextlib
import json
import os
import sqlite3
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import requests

from tests.bench import listing, report
from tests.bench.processes import processor_seconds, taken_mib
from tests.probe.cluster import DevCluster, wait_until
from tests.servers import PostgresServer

SIZES = (10_000, 100_000, 1_000_000)
# PostgreSQL is only asked how many bytes an entry takes: that needs fewer.
POSTGRES_OBJECTS = 200_000
IDLE_OBJECTS = 1_000_000
SETTLE_SECONDS, WINDOW_SECONDS = 20.0, 60.0
START_SECONDS_MAX = 120
COUNTED_SECONDS_MAX = 900


def index_costs(sizes, database_url=""):
    """Return what a process of its own found at each size; see `scale_index`."""
    env = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}
    if database_url:
        env["RS3GW_DATABASE_URL"] = database_url
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as directory:
        words = [sys.executable, "-m", "tests.bench.scale_index", directory, *map(str, sizes)]
        done = subprocess.run(words, env=env, stdout=subprocess.PIPE, text=True, check=True)
    return {int(size): found for size, found in json.loads(done.stdout).items()}


def on_postgres(sizes):
    """Return the same with PostgreSQL."""
    server = PostgresServer()
    server.start()
    try:
        return index_costs(sizes, server.url)
    finally:
        server.stop()


def idle_node(objects):
    """Return (seconds to start, MiB, share of a core) of an idle node, empty and with objects."""
    found = {}
    with DevCluster(topology="us-east-1:1", mode="async") as cluster:
        [node] = cluster.nodes
        cluster.s3(node).create_bucket(Bucket=listing.MANY)
        cluster.s3(node).put_object(Bucket=listing.MANY, Key=listing.MODEL_KEY, Body=b"x" * 100)
        for count in (0, objects):
            cluster.kill(node["node_id"])
            if count:
                _fill(Path(node["data_dir"]) / "rs3gw.sqlite3", count)
                # What is new is counted once, which is not yet idling.
                cluster.start_alone(node["node_id"])
                _wait_until_counted(Path(node["data_dir"]) / "rs3gw.sqlite3", count)
                cluster.kill(node["node_id"])
            found[count] = _start(cluster, node["node_id"])
    return found


def _fill(path, count):
    with contextlib.closing(sqlite3.connect(path)) as database:
        [[bucket_id]] = database.execute("SELECT id FROM storage_bucket").fetchall()
    listing.fill(path, bucket_id, count)


def _wait_until_counted(path, count):
    question = "SELECT COUNT(*) FROM storage_bucketusage WHERE object_count >= ? AND through_id > 0"

    def is_counted():
        with contextlib.closing(sqlite3.connect(path)) as database:
            return database.execute(question, [count]).fetchone()[0]

    wait_until(is_counted, COUNTED_SECONDS_MAX, "the node has counted its objects")


def _start(cluster, name):
    url = f"{cluster.node(name)['s3_url']}/healthz/live"

    def answered_at():
        wait_until(lambda: requests.get(url, timeout=2).ok, START_SECONDS_MAX, "the node answers")
        return time.time()

    # The command that starts it may take longer than the node.
    with ThreadPoolExecutor(1) as pool:
        answered = pool.submit(answered_at)
        cluster.start_alone(name)
        pids = cluster.status_of(name)["pids"]
        seconds = answered.result() - psutil.Process(pids["web"]).create_time()
    time.sleep(SETTLE_SECONDS)
    pids = pids.values()
    busy, began = processor_seconds(pids), time.monotonic()
    time.sleep(WINDOW_SECONDS)
    share = (processor_seconds(pids) - busy) / (time.monotonic() - began)
    return seconds, taken_mib(pids), share


def cost_table(found):
    """Return the processor time of each kind of work by size, as Markdown."""
    names = next(iter(found.values()))["busy_ms"]
    rows = [
        [name, *(f"{report.number(one['busy_ms'][name])} ms" for one in found.values())]
        for name in names
    ]
    return report.table(["Processor time", *(f"{size:,} objects" for size in found)], rows)


def size_table(found):
    """Return the bytes of an entry by database, as Markdown."""
    rows = []
    for name, sizes in found.items():
        count = max(size for size, one in sizes.items() if "entry_bytes" in one)
        entry_bytes = sizes[count]["entry_bytes"]
        rows.append([name, f"{count:,}", f"{entry_bytes:.0f}", f"{entry_bytes * 1e9 / 2**30:,.0f}"])
    columns = ["Database", "objects", "bytes of an entry", "GiB of an index of 10^9 entries"]
    return report.table(columns, rows)


def idle_table(found):
    """Return what an idle node takes, as Markdown."""
    rows = [
        [f"{count:,} objects", f"{seconds:.1f} s", f"{mib:.0f} MiB", f"{share * 100:.1f} %"]
        for count, (seconds, mib, share) in found.items()
    ]
    columns = ["An idle node", "answers after", "memory", "of one core"]
    return report.table(columns, rows)


def main():
    """Measure, print, and write the section of docs/reference/benchmarks.md when asked to."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--objects", type=int, default=max(SIZES), help="of the largest index")
    parser.add_argument(
        "--write-docs", action="store_true", help="write docs/reference/benchmarks.md"
    )
    options = parser.parse_args()
    facts = report.facts()
    sizes = [*(size for size in SIZES if size < options.objects), options.objects]
    found = {"SQLite": index_costs(sizes)}
    found["PostgreSQL"] = on_postgres([min(POSTGRES_OBJECTS, options.objects)])
    idle = idle_node(min(IDLE_OBJECTS, options.objects))
    tables = [cost_table(found["SQLite"]), size_table(found), idle_table(idle)]
    report.publish("scale", "\n\n".join([facts, *tables]), options.write_docs)


if __name__ == "__main__":
    main()
