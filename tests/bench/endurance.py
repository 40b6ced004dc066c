"""Whether a node grows while it answers the requests of a day, at ten a second.

python -m tests.bench.endurance [--requests 864000] [--write-docs]
"""

import argparse
import contextlib
import os

import psutil

from tests.bench import generator, report
from tests.bench.processes import taken_mib
from tests.bench.requests import BUCKET, CONNECTIONS, LIST_BUCKET, SMALL_BYTES, prepare, request
from tests.bench.servers import Node

STEPS = 6


def _requests_of_a_client(port):
    """Return the lives of some new objects: written, read seven times, a listing, deleted."""
    found = []
    for _ in range(50):
        key = os.urandom(8).hex()
        found.append(request(port, "PUT", BUCKET, key, body=os.urandom(SMALL_BYTES)))
        found += [request(port, "GET", BUCKET, key)] * 7
        found.append(request(port, "GET", LIST_BUCKET, query=[("max-keys", "10")]))
        found.append(request(port, "DELETE", BUCKET, key))
    return found


def _usage(node, answered):
    processes = psutil.Process(node.pid).children()
    threads, files = sum(p.num_threads() for p in processes), sum(p.num_fds() for p in processes)
    return answered, round(taken_mib([node.pid])), threads, files


def _summary(rows):
    memory = [mib for _, mib, _, _ in rows]
    answered, _, threads, files = rows[-1]
    return (
        f"Memory was {memory[0]} MiB at the start, {max(memory)} MiB at most, and {memory[-1]} MiB "
        f"after {answered:,} requests, with {threads} threads and {files} open files."
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--requests", type=int, default=864_000)
    parser.add_argument(
        "--write-docs", action="store_true", help="write docs/reference/benchmarks.md"
    )
    options = parser.parse_args()
    with contextlib.closing(Node()) as node:
        answered, rows = 0, [_usage(node, 0)]
        prepare(node.port)
        for step in range(1, STEPS + 1):
            while answered < options.requests * step / STEPS:
                clients = [_requests_of_a_client(node.port) for _ in range(CONNECTIONS)]
                result = generator.run(node.port, generator.Load(clients))
                assert not result.failures, node.log_tail()
                answered += sum(result.answers)
            rows.append(_usage(node, answered))
    cells = [[f"{value:,}" for value in row] for row in rows]
    table = report.table(["Requests", "MiB of `serve`", "Threads", "Open files"], cells)
    report.publish("endurance", _summary(rows), options.write_docs, details=[table])


if __name__ == "__main__":
    main()
