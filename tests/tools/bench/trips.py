"""Counts how many functions of ours, in how many files, a request or an event passes.

Two nodes run as always, with a counter in each thread. Each request is sent some times, one after
the other. Some S3 requests also open a connection or renew a cache, so only those with the fewest
statements count. The trip in the middle is printed; `--steps` lists its functions and statements.
"""

import json
import os
import sys
import tempfile
import time
from operator import itemgetter
from pathlib import Path

from tests.helpers.nodes.cluster import DevCluster

TIMES = 15
BODY = os.urandom(4096)
PAUSE_SECONDS = 0.2
# The trips that a request or an event is made of; a write is committed by a thread of its own.
ROWS = {
    "`PUT` of 4 KiB over an existing key": ("PUT object", "commit by object_writes"),
    "`GET` of it": ("GET object",),
    "`DELETE`": ("DELETE object", "commit by object_writes"),
    "listing a bucket": ("GET bucket",),
    "an event, from the log to its sender": ("event sent",),
    "an event, applied by its receiver": ("peer /_cluster/events", "commit by applier"),
    "a rule, saved": ("POST /api/rules/", "commit"),
}


def _drive(cluster):
    """Send the requests; return from when to when each kind of S3 request was sent."""
    node = cluster.nodes[0]
    s3 = cluster.s3(node)
    s3.create_bucket(Bucket="trips")
    calls = {
        "new keys": lambda number: s3.put_object(Bucket="trips", Key=str(number), Body=BODY),
        "PUT object": lambda _: s3.put_object(Bucket="trips", Key="0", Body=BODY),
        "GET object": lambda _: s3.get_object(Bucket="trips", Key="0")["Body"].read(),
        "DELETE object": lambda number: s3.delete_object(Bucket="trips", Key=str(number + 1)),
        "GET bucket": lambda _: s3.list_objects_v2(Bucket="trips"),
    }
    periods = {}
    # With pauses each event travels alone. Without them one thread serves all requests.
    for pause_seconds in (PAUSE_SECONDS, 0):
        s3.put_object(Bucket="trips", Key=str(TIMES), Body=BODY)
        for name, call in calls.items():
            started = time.time()
            for number in range(TIMES):
                call(number)
                time.sleep(pause_seconds)
            periods[name] = (started, time.time())
    region = {"name": "elsewhere", "endpoints": ["http://127.0.0.1:9"], "kind": "rs3gw"}
    cluster.api(node, "POST", "/api/regions/", region)
    for number in range(TIMES):
        s3.create_bucket(Bucket=f"trips-{number}")
        rule = {"name": f"rule-{number}", "bucket": f"trips-{number}", "region": "elsewhere"}
        cluster.api(node, "POST", "/api/rules/", rule)
    return periods


def _typical(directory, periods):
    """Return the typical trips of each row."""
    files = Path(directory).glob("*.jsonl")
    # A node may have been stopped in the middle of its last line.
    everything = [json.loads(line) for file in files for line in file.read_text().split("\n")[:-1]]

    def middle(name, period):
        trips = [trip for trip in everything if trip["trip"] == name]
        if period:
            trips = [trip for trip in trips if period[0] <= trip["at"] <= period[1]]
            # A trip has the end of the request before it, which must be of the same kind.
            trips = [trip for trip in trips if trip["after"] == name] or trips
            fewest = min(trip["statements"] for trip in trips)
            trips = [trip for trip in trips if trip["statements"] == fewest]
        return sorted(trips, key=itemgetter("calls"))[len(trips) // 2]

    return {
        words: [middle(name, periods.get(names[0])) for name in names]
        for words, names in ROWS.items()
    }


def _table(found):
    yield "| A trip | Functions of ours | Files | Moves between files | SQL statements |"
    yield "|---|---:|---:|---:|---:|"
    for words, trips in found.items():
        files = len({file for trip in trips for file in trip["files"]})
        calls, moves, sql = (sum(t[n] for t in trips) for n in ("calls", "moves", "statements"))
        yield f"| {words} | {calls} | {files} | {moves} | {sql} |"


def _steps(found):
    for words, trips in found.items():
        yield f"## {words}"
        for trip in trips:
            yield from trip["steps"]


def main():
    """Print the table; with `--steps`, each function and statement before it."""
    with tempfile.TemporaryDirectory() as directory:
        tracing = str(Path(__file__).with_name("tracing"))
        settings = {"TRIPS_DIRECTORY": directory, "PYTHONPATH": tracing, "RS3GW_WEB_PROCESSES": "1"}
        with DevCluster(topology="us-east-1:2", mode="async", settings=settings) as cluster:
            periods = _drive(cluster)
        found = _typical(directory, periods)
    lines = [*(_steps(found) if "--steps" in sys.argv else ()), *_table(found)]
    sys.stdout.writelines(f"{line}\n" for line in lines)


if __name__ == "__main__":
    main()
