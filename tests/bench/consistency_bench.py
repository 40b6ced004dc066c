"""What it costs that a read at any node sees every write: `make bench-consistency`.

    python -m tests.bench.consistency_bench --before HEAD~1 --rows mixed-async --rounds 8

Both versions run at once, and take turns at each load.
"""

import argparse
import contextlib
import itertools
import statistics
import sys
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass

from tests.bench import report
from tests.bench.clusters import Rs3gw
from tests.bench.consistency_loads import Cost, Loads

BEFORE, NOW = "before", "now"
# The first requests load code, and start threads and processes.
WARM_UP_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class Row:
    """A load, and the region that gets it."""

    title: str
    nodes: int
    mode: str
    load: Callable[[Loads, float], Cost]


ROWS = {
    "lone-put": Row("one node: `PUT`", 1, "async", Loads.put),
    "lone-get": Row("one node: `GET`", 1, "async", Loads.get),
    "quiet-get": Row("three, `async`: `GET`", 3, "async", Loads.get),
    "put-async": Row("three, `async`: `PUT`", 3, "async", Loads.put),
    "mixed-async": Row("three, `async`: mixed", 3, "async", Loads.mixed),
    "next-async": Row("three, `async`: write, then read", 3, "async", Loads.write_then_read),
    "put-quorum": Row("three, `quorum`: `PUT`", 3, "quorum", Loads.put),
    "mixed-quorum": Row("three, `quorum`: mixed", 3, "quorum", Loads.mixed),
    "next-quorum": Row("three, `quorum`: write, then read", 3, "quorum", Loads.write_then_read),
}


def parse_options(words):
    """Return the options of a command line."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--rows", **report.some_of(list(ROWS)))
    parser.add_argument("--rounds", type=report.positive(int), default=4)
    parser.add_argument("--seconds", type=report.positive(float), default=2.0, help="of each load")
    report.add_output_options(parser)
    return parser.parse_args(words)


def _start(stack, nodes, mode, commit):
    cluster = Rs3gw(nodes, commit=commit, settings={"RS3GW_REPLICATION_MODE": mode})
    loads = Loads(stack.enter_context(cluster))
    loads.fill()
    loads.mixed(WARM_UP_SECONDS)
    return loads


def measure(options):
    """Return the cost in each round, by the row's title and the version."""
    commits = ({BEFORE: options.before} if options.before else {}) | {NOW: ""}
    costs = defaultdict(lambda: defaultdict(list))
    chosen = [ROWS[name] for name in options.rows]
    for region, rows in itertools.groupby(chosen, lambda row: (row.nodes, row.mode)):
        with contextlib.ExitStack() as stack:
            loads = {name: _start(stack, *region, commit) for name, commit in commits.items()}
            for row, number in itertools.product(rows, range(options.rounds)):
                # No version always goes first.
                for name in reversed(loads) if number % 2 else loads:
                    cost = row.load(loads[name], options.seconds)
                    costs[row.title][name].append(cost)
                    sys.stderr.write(
                        f"{row.title}, {name}: {cost.rate:.0f} /s, {cost.processor_ms:.2f} ms\n"
                    )
    return costs


def _cells(versions, field, unit=""):
    rounds = {name: [getattr(cost, field) for cost in costs] for name, costs in versions.items()}
    cells = [report.number(statistics.median(values)) + unit for values in rounds.values()]
    if BEFORE in rounds:
        pairs = zip(rounds[NOW], rounds[BEFORE], strict=True)
        cells.append(report.number(statistics.median(now / before for now, before in pairs)))
    return cells


def _stale(costs):
    if costs[0].stale_share is None:
        return "-"
    # Not the median, which would hide a round with stale reads.
    share = statistics.mean(cost.stale_share for cost in costs)
    return f"{report.number(100 * share)} %" if share else "none"


def table(costs):
    """Return what `measure` found as a Markdown table."""
    columns = ["Requests a second", "Processor time", "Stale reads"]
    if any(BEFORE in versions for versions in costs.values()):
        rate, time, stale = (f"{column}: {BEFORE}" for column in columns)
        columns = [rate, NOW, "ratio", time, NOW, "ratio", stale, NOW]
    rows = [
        [
            title,
            *_cells(versions, "rate"),
            *_cells(versions, "processor_ms", " ms"),
            *map(_stale, versions.values()),
        ]
        for title, versions in costs.items()
    ]
    return report.table(["Nodes and load", *columns], rows)


def main():
    """Measure and publish."""
    options = parse_options(sys.argv[1:])
    more = {BEFORE: f"commit {options.before}"} if options.before else {}
    facts = report.facts(rounds=f"{options.rounds} of {options.seconds:g} s", **more)
    is_whole = options.rows == list(ROWS)
    text = f"{facts}\n\n{table(measure(options))}"
    report.publish("consistency", text, options.write_docs and is_whole)
    if options.write_docs and not is_whole:
        sys.stdout.write("The docs are unchanged: they show all rows.\n")


if __name__ == "__main__":
    main()
