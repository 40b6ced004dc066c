"""How fast a region heals, beside how fast it works when nothing is broken: `make bench WHAT=heal`.

    python -m tests.tools.bench.heal_bench [--only rebuild] [--share 0.2] [--write-docs]

Read the ratios; the digits belong to the machine, and to whatever else it does.
"""

import argparse
import os
import sys
from datetime import UTC, datetime
from pathlib import Path

from tests.faults.chaos.report import write_table
from tests.helpers.nodes.cluster import DevCluster
from tests.tools.bench import backlog_bench, rebuild_bench

PAGE = Path(__file__).resolve().parents[3] / "docs/internals/failure-tests.md"
START_SECONDS_MAX = 300
EVENTS = 10_000
LARGE, SMALL = 500, 4000


def _machine():
    return (
        f"{datetime.now(UTC):%Y-%m-%d}, {os.cpu_count()} processors, load {os.getloadavg()[0]:.1f}"
    )


def _table(columns, rows):
    lines = [f"| {' | '.join(columns)} |", "|" + "---|" * len(columns)]
    return "\n".join([*lines, *(f"| {' | '.join(row)} |" for row in rows)])


def rebuild_table(found, machine):
    """Return what a rebuild was like, as Markdown."""
    objects, megabytes = found.objects, found.objects.size_bytes / 1e6
    count = objects.large + objects.small

    def rates(seconds):
        return f"{seconds:.0f} s", f"{megabytes / seconds:.1f} MB/s", f"{count / seconds:.0f} /s"

    ratio = found.plain_seconds / found.seconds
    rows = [
        ("a client copies them by GET and PUT", *rates(found.plain_seconds), "1"),
        ("the node is rebuilt", *rates(found.seconds), f"{ratio:.2f}"),
    ]
    slower = found.busy_p99 / found.calm_p99
    return (
        f"{objects.large} objects of 1 MiB and {objects.small} of 4 KiB ({machine}).\n\n"
        + _table(["", "Time", "Bytes", "Objects", "Ratio"], rows)
        + f"\n\nAll entries and small objects were there after {found.index_seconds:.0f} s. Of the "
        f"GETs from the other node, 99 % took at most {found.calm_p99 * 1000:.0f} ms before and "
        f"{found.busy_p99 * 1000:.0f} ms during the rebuild: {slower:.1f} times as long."
    )


def backlog_table(found, machine):
    """Return what became of waiting events, as Markdown."""
    steady, drained = (found.events / s for s in (found.steady_seconds, found.drain_seconds))
    rows = [
        ("written and replicated with the node there", f"{steady:.0f} /s", "1"),
        ("arriving after its return", f"{drained:.0f} /s", f"{drained / steady:.2f}"),
    ]
    memory = ", ".join(
        f"{name} {found.calm_mib[name]:.0f} MiB and {found.peak_mib[name]:.0f} MiB"
        for name in sorted(found.peak_mib)
    )
    return (
        f"{found.events} events ({machine}).\n\n"
        + _table(["", "Events", "Ratio"], rows)
        + f"\n\nThe first event arrived {found.return_seconds:.0f} s after the start of the node's "
        f"processes. Times that a member was taken for failed meanwhile: {found.failures}. Largest "
        f"resident memory of a process, before and meanwhile: {memory}."
    )


def _tables(options):
    """Yield the name and text of each table, as soon as it is measured."""
    large, small, events = (int(options.share * count) for count in (LARGE, SMALL, EVENTS))
    words = ["--replication-factor", "0"]
    with DevCluster(topology="us-east-1:2", mode="async", words=words) as cluster:
        cluster.wait_healthy(deadline_seconds=START_SECONDS_MAX)
        if options.only != "rebuild":
            machine = _machine()
            yield "backlog", backlog_table(backlog_bench.measure(cluster, events), machine)
        if options.only != "backlog":
            machine = _machine()
            objects = rebuild_bench.Objects(large=large, small=small)
            yield "rebuild", rebuild_table(rebuild_bench.measure(cluster, objects), machine)


def main():
    """Measure, print, and write the page when asked to."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--only", choices=["rebuild", "backlog"])
    parser.add_argument("--share", type=float, default=1.0, help="of the objects and events")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    for name, text in _tables(options):
        sys.stdout.write(f"{text}\n\n")
        sys.stdout.flush()
        if options.write_docs:
            write_table(PAGE, name, text)


if __name__ == "__main__":
    main()
