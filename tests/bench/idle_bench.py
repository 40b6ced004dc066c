"""What idle nodes read, write and compute: `make bench-idle`."""

import argparse

from tests.bench import report
from tests.probe import idle_nodes
from tests.probe.cluster import DevCluster
from tests.webhooks import webhook

# Longer than the intervals of the tasks that follow up on a change.
SILENT_SECONDS = 70
SETUPS = {
    "a region of three": "us-east-1:3",
    "a region of three with a mirror": "us-east-1:3,eu-west-1:1",
    "a node alone": "us-east-1:1",
}
COLUMNS = ["Node", "read", "written", "changed files", "share of a core", "memory", "last write"]


def measure(name, minutes, *, is_scraped):
    """Return a table row for each node of a setup."""
    settings = {"RS3GW_METRICS_TOKEN": idle_nodes.METRICS_TOKEN}
    with webhook() as hook, DevCluster(topology=SETUPS[name], settings=settings) as cluster:
        idle_nodes.furnish(cluster, hook.url)
        trailing_seconds = idle_nodes.wait_until_silent(cluster, SILENT_SECONDS)
        usage = idle_nodes.measure(cluster, 60 * minutes, is_scraped=is_scraped)
    return [
        [
            f"{node_id} in {name}" if "," in name or ":1" not in SETUPS[name] else name,
            f"{one.read_bytes:,} B",
            f"{one.written_bytes:,} B",
            ", ".join(one.changed_files) or "0",
            f"{100 * one.core_share:.2f} %",
            f"{one.memory_mib:.0f} MiB",
            f"{trailing_seconds:.0f} s",
        ]
        for node_id, one in usage.items()
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--setup", choices=SETUPS, action="append", help="default: the first")
    parser.add_argument("--scrape", action="store_true", help="also ask for health and metrics")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    facts = report.facts(**{"idle minutes": f"{options.minutes:g}"})
    rows = [
        row
        for name in options.setup or list(SETUPS)[:1]
        for row in measure(name, options.minutes, is_scraped=options.scrape)
    ]
    report.publish("idle", f"{facts}\n\n{report.table(COLUMNS, rows)}", options.write_docs)


if __name__ == "__main__":
    main()
