"""How the throughput of a region grows with its nodes: `make bench WHAT=nodes`.

One machine has too few cores to show that in rates. So it measures the processor time of a request
in regions of 1, 3 and 5 nodes, and computes the rate with one core for each node.
"""

import argparse
import contextlib
import sqlite3
import statistics
import sys

from tests.helpers.servers import wait_until
from tests.tools.bench import report
from tests.tools.bench.cluster_loads import Loads
from tests.tools.bench.cluster_tables import LOADS, MAIN_LOADS
from tests.tools.bench.clusters import Rs3gw

MEASURED, EXTRAPOLATED = (1, 3, 5), (9, 15)
ARRIVE_SECONDS = 120
# One web process is the default on a machine with one core. The first scrub, which is weekly
# afterwards, would read all objects during the measurement.
SETTINGS = {"RS3GW_WEB_PROCESSES": "1", "RS3GW_HEAL_INTERVAL": "3600"}
_OWN = "SELECT actor, seq FROM storage_clockshard"
_APPLIED = "SELECT actor, frontier FROM replication_appliedactor"


class Region(Rs3gw):
    """Is quiet only when every node has stored every write.

    S3 cannot tell that, because a node fetches what a client asks for.
    """

    def wait_until_quiet(self):
        wait_until(self._has_no_backlog, seconds=ARRIVE_SECONDS, what="every node has every write")
        return super().wait_until_quiet()

    def _has_no_backlog(self):
        written, stored = {}, []
        for number in range(len(self.ports)):
            address = f"file:{self._directory}/node-{number}/rs3gw.sqlite3?mode=ro"
            with contextlib.closing(sqlite3.connect(address, uri=True)) as database:
                own = dict(database.execute(_OWN))
                stored.append(dict(database.execute(_APPLIED)) | own)
            written |= own
        return all(node.get(actor, 0) >= seq for node in stored for actor, seq in written.items())


def measure(nodes, options):
    """Return the median processor time that all nodes spend on a request, in ms by load."""
    with Region(nodes, settings=SETTINGS | {"RS3GW_REPLICATION_MODE": options.mode}) as region:
        loads = Loads(region, options.seconds, rereads=False)
        loads.warm_up()
        rounds = [{row: loads.run(row) for row in MAIN_LOADS} for _ in range(options.rounds)]
    assert all(all(one.values()) for one in rounds), f"requests failed: {rounds}"
    sys.stderr.write(f"{nodes} nodes: done\n")
    return {row: statistics.median(one[row].processor_ms for one in rounds) for row in MAIN_LOADS}


def extrapolate(row, three_ms, five_ms, nodes):
    """Return the processor time of a request in a larger region; it is never less than with five.

    Every member stores a write, so each adds what the fourth and the fifth did. A read concerns
    two nodes at most, and only its chance of finding the body at the first falls, as 1 / nodes.
    """
    steps = (1 / 5 - 1 / nodes) / (1 / 3 - 1 / 5) if row.startswith("get") else (nodes - 5) / 2
    return five_ms + steps * max(0.0, five_ms - three_ms)


def table(costs):
    """Return the rates that follow from costs by number of nodes and load, with ratios to one."""
    lines = []
    for row, alone_ms in costs[1].items():
        by_nodes = {nodes: costs[nodes][row] for nodes in MEASURED}
        by_nodes |= {n: extrapolate(row, by_nodes[3], by_nodes[5], n) for n in EXTRAPOLATED}
        cells = [
            f"{report.number(1000 * nodes / ms)} /s ({report.number(nodes * alone_ms / ms)})"
            for nodes, ms in by_nodes.items()
        ]
        lines.append([LOADS[row].title, *cells])
    columns = [f"{nodes} node{'s' * (nodes > 1)}" for nodes in MEASURED]
    columns += [f"{nodes}, extrapolated" for nodes in EXTRAPOLATED]
    return report.table(["With one core for each node", *columns], lines)


def main():
    """Measure and publish."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--mode", choices=["async", "quorum"], default="async")
    parser.add_argument("--rounds", type=report.positive(int), default=1)
    parser.add_argument("--seconds", type=report.positive(float), default=4.0, help="of a load")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    facts = report.facts(mode=options.mode, rounds=f"{options.rounds} of {options.seconds:g} s")
    costs = {nodes: measure(nodes, options) for nodes in MEASURED}
    report.publish("node-counts", f"{facts}\n\n{table(costs)}", options.write_docs)


if __name__ == "__main__":
    main()
