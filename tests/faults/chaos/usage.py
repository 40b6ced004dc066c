"""What nodes use while they run, and whether it grows."""

import sqlite3
import statistics
from dataclasses import dataclass

TABLES = ("replication_replicationeventrecord", "replication_delivery")


def query(cluster, node, text, *values):
    """Return the rows that a query finds in a node's own database, which must be SQLite."""
    path = cluster.data_dir(node) / "rs3gw.sqlite3"
    database = sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=10)
    try:
        return database.execute(text, values).fetchall()
    finally:
        database.close()


@dataclass(frozen=True, slots=True)
class Sample:
    """What one node used at one moment; `rows` are those of the log and its deliveries."""

    minute: int
    node: int
    rss_kib: int
    threads: int
    files: int
    rows: int


def rows_of(cluster, node):
    """Return how many rows a node's log and its deliveries have."""
    return sum(query(cluster, node, f"SELECT count(*) FROM {table}")[0][0] for table in TABLES)


def sample(cluster, minute):
    """Return what all nodes use now."""
    return [
        Sample(minute, node, **cluster.machines[node].usage(), rows=rows_of(cluster, node))
        for node in cluster.all
    ]


def growth(samples, name, node):
    """Return the medians of the middle and the last third of a node's samples."""
    values = [getattr(s, name) for s in samples if s.node == node]
    third = max(1, len(values) // 3)
    return statistics.median(values[-2 * third : -third] or values), statistics.median(
        values[-third:]
    )


def usage_table(samples, nodes):
    """Return a Markdown table: of each node the middle and the last third of the run."""
    lines = [
        "| Node | Resident MiB | Threads | Open files | Rows of the log |",
        "|---|---|---|---|---|",
    ]
    for node in nodes:
        cells = []
        for name, scale in (("rss_kib", 1024), ("threads", 1), ("files", 1), ("rows", 1)):
            middle, last = growth(samples, name, node)
            cells.append(f"{middle / scale:.0f} → {last / scale:.0f}")
        lines.append(f"| {node + 1} | " + " | ".join(cells) + " |")
    return "\n".join(lines)
