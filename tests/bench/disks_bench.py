"""The processor time of a request without disks, with one and with twelve: `make bench-disks`."""

import argparse
import contextlib
import os
import statistics
import tempfile
from collections import defaultdict
from pathlib import Path

from tests.bench import generator, report
from tests.bench.processes import processor_seconds
from tests.bench.requests import BUCKET, request
from tests.bench.servers import Node

DISK_COUNTS = (0, 1, 12)
CONNECTIONS = 4
# For each size: its bytes, the objects that a connection writes in a round, and the reads of each.
SIZES = {"64 KiB": (64 * 2**10, 100, 5), "8 MiB": (8 * 2**20, 3, 15)}
INTRO = """\
`make bench-disks` sends the same requests from {connections} clients to three nodes in turn: one
without `RS3GW_BODY_DIRS`, one with one folder, and one with twelve. All folders are on one file
system. The figures are the processor time of a request, and medians of the rounds.

{facts}

"""


def milliseconds_each(node, requests):
    used = processor_seconds([node.pid])
    result = generator.run(node.port, generator.Load(requests))
    if result.failures:
        raise generator.LoadError(f"{result.failures} of {sum(result.answers)} requests failed")
    return 1000 * (processor_seconds([node.pid]) - used) / sum(result.answers)


def measure(node, size, round_number):
    """Write new objects and read them; return the milliseconds of a request, by its name."""
    size_bytes, count, reads = SIZES[size]
    keys = [
        [f"{round_number}/{size_bytes}/{connection}/{number}" for number in range(count)]
        for connection in range(CONNECTIONS)
    ]
    puts = [
        [request(node.port, "PUT", BUCKET, key, body=os.urandom(size_bytes)) for key in own]
        for own in keys
    ]
    gets = [[request(node.port, "GET", BUCKET, key) for key in own] * reads for own in keys]
    return {
        f"`PUT` of {size}": milliseconds_each(node, puts),
        f"`GET` of {size}": milliseconds_each(node, gets),
    }


def start_node(stack, disk_count):
    directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="rs3gw-bench-"))
    paths = ",".join(f"{directory}/{number}" for number in range(disk_count))
    node = Node(processes=1, settings={"RS3GW_BODY_DIRS": paths} if paths else {})
    stack.callback(node.close)
    milliseconds_each(node, [[request(node.port, "PUT", BUCKET)]])
    # A node in use has the folder of each prefix; a new one would create twelve times as many.
    for root in list(Path(directory).glob("*/disk-*")) or [node.directory]:
        for number in range(256):
            (root / "blobs" / f"{number:02x}").mkdir(parents=True, exist_ok=True)
    # The first requests load code and start threads.
    measure(node, "64 KiB", "first")
    return node


def table_row(name, rounds):
    def ratio(count, other):
        pairs = zip(rounds[count], rounds[other], strict=True)
        return report.number(statistics.median(one / two for one, two in pairs))

    times = [f"{report.number(statistics.median(rounds[count]))} ms" for count in DISK_COUNTS]
    return [name, *times, ratio(1, 0), ratio(12, 1)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=report.positive(int), default=5)
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    intro = INTRO.format(connections=CONNECTIONS, facts=report.facts(rounds=options.rounds))
    figures = defaultdict(lambda: defaultdict(list))
    with contextlib.ExitStack() as stack:
        nodes = {count: start_node(stack, count) for count in DISK_COUNTS}
        for number in range(options.rounds):
            for size in SIZES:
                for count, node in nodes.items():
                    for name, milliseconds in measure(node, size, number).items():
                        figures[name][count].append(milliseconds)
    columns = ["Request", "no disks", "1 disk", "12 disks", "1 disk / none", "12 disks / 1"]
    rows = [table_row(name, rounds) for name, rounds in figures.items()]
    report.publish("disks", intro + report.table(columns, rows), options.write_docs)


if __name__ == "__main__":
    main()
