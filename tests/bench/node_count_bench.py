"""How the throughput of a region grows with its nodes: `make bench-nodes`.

    python -m tests.bench.node_count_bench [--nodes 1,3,5] [--rounds 3] [--write-docs]

One machine has too few cores to show that in rates. So every node gets the same number of requests,
and the processor time of the busiest node gives the rate with one core for each node.
"""

import argparse
import itertools
import os
import statistics
import sys
import time

from tests.bench import generator, report
from tests.bench.cluster_loads import KIB_100, MIB, mixed_fill, mixed_requests, signed
from tests.bench.clusters import Rs3gw
from tests.bench.requests import SMALL_BYTES
from tests.servers import wait_until

NODE_COUNTS = [1, 3, 5]
CONNECTIONS_PER_NODE = 16
READS_PER_WRITE = 8
ARRIVE_SECONDS, IDLE_SECONDS = 120, 5
# One web process is the default on a machine with one core.
SETTINGS = {"RS3GW_REPLICATION_MODE": "async", "RS3GW_WEB_PROCESSES": "1"}
# The first scrub, which is weekly afterwards, would read all objects during the measurement.
SETTINGS["RS3GW_HEAL_INTERVAL"] = "3600"
# Each size in bytes, and its number of writes as a share of `--writes`.
SIZES = {"4 KiB": (SMALL_BYTES, 1.0), "100 KiB": (KIB_100, 0.25), "1 MiB": (MIB, 0.05)}


def rate_with_a_core_each(requests, node_seconds, *, elapsed_seconds, idle_share):
    """Return the requests a second at which the busiest node would use one whole core.

    Nodes that share cores need longer, so their heartbeats and timers cost more for each request.
    That work, `idle_share` of a core, is counted by the second instead.
    """
    return requests * (1 - idle_share) / (max(node_seconds) - idle_share * elapsed_seconds)


def _have_arrived(cluster, keys):
    """Whether every node has the last key of every connection: nodes apply changes in order."""
    heads = [[signed(port, "HEAD", own[-1]) for own in keys] for port in cluster.ports]
    return not generator.run_on(cluster.ports, generator.Load(heads)).failures


def _idle_share(cluster):
    time.sleep(IDLE_SECONDS)
    before = sum(cluster.processor_seconds())
    time.sleep(IDLE_SECONDS)
    return (sum(cluster.processor_seconds()) - before) / IDLE_SECONDS / len(cluster.ports)


def _rate(cluster, idle_share, requests, written_keys=(), **options):
    before, started = cluster.processor_seconds(), time.monotonic()
    load = generator.Load(requests, **options)
    assert not generator.run_on(cluster.ports * CONNECTIONS_PER_NODE, load).failures, (
        "requests failed"
    )
    cluster.wait_until_quiet(ARRIVE_SECONDS)
    if written_keys:
        wait_until(
            lambda: _have_arrived(cluster, written_keys) and cluster.wait_until_quiet(),
            seconds=ARRIVE_SECONDS,
            what="every node has every write",
        )
    return rate_with_a_core_each(
        sum(map(len, requests)),
        [now - then for then, now in zip(before, cluster.processor_seconds(), strict=True)],
        elapsed_seconds=time.monotonic() - started,
        idle_share=idle_share,
    )


def _keys(cluster, prefix, writes_per_node):
    count = max(1, writes_per_node // CONNECTIONS_PER_NODE)
    connections = range(len(cluster.ports) * CONNECTIONS_PER_NODE)
    return [[f"{prefix}/{own:02d}/{number:05d}" for number in range(count)] for own in connections]


def _write(cluster, idle_share, keys, size_bytes=SMALL_BYTES):
    puts = [
        [signed(port, "PUT", key, os.urandom(size_bytes)) for key in own]
        for port, own in zip(itertools.cycle(cluster.ports), keys)
    ]
    return _rate(cluster, idle_share, puts, keys)


def _read(cluster, idle_share, keys):
    # Each connection reads the objects that were written to another node.
    gets = [
        [signed(port, "GET", key) for key in own] * READS_PER_WRITE
        for port, own in zip(itertools.cycle(cluster.ports), [*keys[1:], keys[0]])
    ]
    return _rate(cluster, idle_share, gets)


def _mixed(cluster, idle_share, requests_per_node):
    ports = cluster.ports * CONNECTIONS_PER_NODE
    _rate(cluster, idle_share, mixed_fill(ports))
    requests = mixed_requests(ports, max(1, requests_per_node // CONNECTIONS_PER_NODE))
    return _rate(cluster, idle_share, requests, allows_missing=True)


def measure(nodes, rounds, writes_per_node):
    """Return the median rates of a region, by load."""
    rates = {}
    with Rs3gw(nodes, settings=SETTINGS) as cluster:
        _write(cluster, 0.0, _keys(cluster, "warm", writes_per_node // 4))
        idle_share = _idle_share(cluster)
        for name, (size_bytes, share) in SIZES.items():
            count = int(writes_per_node * share)
            keys = [_keys(cluster, f"r{number}-{size_bytes}", count) for number in range(rounds)]
            writes = [_write(cluster, idle_share, own, size_bytes) for own in keys]
            # Work that follows the writes must not count for the reads.
            time.sleep(IDLE_SECONDS)
            rates[f"`GET` of {name}"] = [_read(cluster, idle_share, own) for own in keys]
            rates[f"`PUT` of {name}, `async`"] = writes
        rates["mixed load"] = [_mixed(cluster, idle_share, writes_per_node) for _ in range(rounds)]
    sys.stderr.write(f"{nodes} nodes: done\n")
    return {title: statistics.median(found) for title, found in rates.items()}


def table(rates):
    """Return rates by number of nodes and load, each with its ratio to the first column."""
    first = next(iter(rates.values()))
    lines = [
        [title]
        + [
            f"{report.number(found[title])} /s ({report.number(found[title] / first[title])})"
            for found in rates.values()
        ]
        for title in first
    ]
    columns = [f"{nodes} node{'s' * (nodes > 1)}" for nodes in rates]
    return report.table(["With one core for each node", *columns], lines)


def parse_options(words):
    """Return the options of a command line."""
    count = report.positive(int)
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--nodes", type=lambda text: [count(one) for one in text.split(",")], default=NODE_COUNTS
    )
    parser.add_argument("--rounds", type=count, default=3)
    parser.add_argument("--writes", type=count, default=2000, help="to each node in a round")
    parser.add_argument("--write-docs", action="store_true", help="if 1, 3 and 5 nodes ran")
    return parser.parse_args(words)


def main():
    """Measure and publish."""
    options = parse_options(sys.argv[1:])
    facts = report.facts(rounds=f"{options.rounds} of {options.writes} small writes")
    rates = {nodes: measure(nodes, options.rounds, options.writes) for nodes in options.nodes}
    is_written = options.write_docs and options.nodes == NODE_COUNTS
    report.publish("node-counts", f"{facts}\n\n{table(rates)}", is_written)


if __name__ == "__main__":
    main()
