"""What idle nodes read, write and compute: `make bench-idle`, as root.

The nodes get a disk of their own, so that the kernel counts only their reads and writes.
"""

import argparse
import contextlib
import os
import sys
import tempfile
import time
from pathlib import Path

from tests.bench import report
from tests.chaos.lab import able
from tests.chaos.lab.disk import Disk
from tests.chaos.lab.shell import sh
from tests.probe import idle_nodes
from tests.probe.cluster import DevCluster
from tests.webhooks import webhook

# Longer than the intervals of the tasks that follow up on a change.
SILENT_SECONDS = 70
# Each periodic task reads the index once after the last change; the slowest after 20 minutes.
FOLLOW_UP_SECONDS = 1230
SETUPS = {
    "a region of three": "us-east-1:3",
    "a region of three with a mirror": "us-east-1:3,eu-west-1:1",
    "a node alone": "us-east-1:1",
}
DISK_MIB = 2048
COLUMNS = ["Nodes", "read", "written", "changed files", "share of a core", "memory", "last write"]


@contextlib.contextmanager
def _own_disk():
    """Yield a new disk that has all temporary directories meanwhile."""
    with tempfile.TemporaryDirectory(prefix="rs3gw-idle-") as name:
        disk = Disk(Path(name, "image"), Path(name, "disk"), DISK_MIB)
        try:
            disk.create()
            sh("mount", "-o", "remount,noatime", str(disk.mount_point))
            tempfile.tempdir = str(disk.mount_point)
            yield disk
        finally:
            tempfile.tempdir = None
            disk.destroy()


@contextlib.contextmanager
def _counting(disk, transferred):
    """Add to a list how many bytes are read from a disk meanwhile, and how many are written."""
    os.sync()
    before = disk.transferred_bytes()
    yield
    os.sync()
    transferred += [now - then for then, now in zip(before, disk.transferred_bytes(), strict=True)]


def measure(name, minutes, *, is_scraped):
    """Return the table row of a setup."""
    settings = {"RS3GW_METRICS_TOKEN": idle_nodes.METRICS_TOKEN}
    with (
        _own_disk() as disk,
        webhook() as hook,
        DevCluster(topology=SETUPS[name], settings=settings) as cluster,
    ):
        assert cluster.directory.is_relative_to(disk.mount_point)
        idle_nodes.furnish(cluster, hook.url)
        followed_up_at = time.monotonic() + FOLLOW_UP_SECONDS
        trailing_seconds = idle_nodes.wait_until_silent(cluster, SILENT_SECONDS)
        time.sleep(max(0.0, followed_up_at - time.monotonic()))
        transferred = []
        watcher = _counting(disk, transferred)
        usage = idle_nodes.measure(cluster, 60 * minutes, is_scraped=is_scraped, watcher=watcher)
    nodes = usage.values()
    return [
        name,
        *(f"{size_bytes:,} B" for size_bytes in transferred),
        ", ".join(sorted({file for one in nodes for file in one.changed_files})) or "0",
        f"{100 * max(one.core_share for one in nodes):.2f} %",
        f"{max(one.memory_mib for one in nodes):.0f} MiB",
        f"{trailing_seconds:.0f} s",
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--setup", choices=SETUPS, action="append", help="default: the first")
    parser.add_argument("--scrape", action="store_true", help="also ask for health and metrics")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    if reasons := able.missing():
        sys.exit(f"The nodes cannot get a disk of their own: {reasons[0]}.")
    facts = report.facts(**{"idle minutes": f"{options.minutes:g}"})
    rows = [
        measure(name, options.minutes, is_scraped=options.scrape)
        for name in options.setup or list(SETUPS)[:1]
    ]
    report.publish("idle", f"{facts}\n\n{report.table(COLUMNS, rows)}", options.write_docs)


if __name__ == "__main__":
    main()
