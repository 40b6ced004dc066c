"""What a node costs with more and more objects: `make bench WHAT=scale`.

python -m tests.tools.bench.scale_bench [--objects 10000000] [--write-docs]
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile

from tests.helpers.servers import PostgresServer
from tests.tools.bench import report

SIZES = (10_000, 100_000, 1_000_000)
# PostgreSQL is only asked how many bytes an entry takes: that needs fewer.
POSTGRES_OBJECTS = 100_000


def index_costs(sizes, database_url=""):
    """Return what a process of its own found at each size; see `scale_index`."""
    env = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}
    if database_url:
        env["RS3GW_DATABASE_URL"] = database_url
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as directory:
        words = [sys.executable, "-m", "tests.tools.bench.scale_index", directory, *map(str, sizes)]
        done = subprocess.run(words, env=env, stdout=subprocess.PIPE, text=True, check=True)
    return {int(size): found for size, found in json.loads(done.stdout).items()}


def on_postgres(sizes):
    """Return the same with PostgreSQL."""
    server = PostgresServer()
    server.start()
    try:
        return index_costs(sizes, server.url)
    finally:
        server.stop()


def cost_table(found):
    """Return the processor time of each kind of work by size, as Markdown."""
    names = next(iter(found.values()))["busy_ms"]
    rows = [
        [name, *(f"{report.number(one['busy_ms'][name])} ms" for one in found.values())]
        for name in names
    ]
    return report.table(["Processor time", *(f"{size:,} objects" for size in found)], rows)


def size_table(found):
    """Return the bytes of an entry by database, as Markdown."""
    rows = []
    for name, sizes in found.items():
        count = max(size for size, one in sizes.items() if "entry_bytes" in one)
        entry_bytes = sizes[count]["entry_bytes"]
        rows.append([name, f"{count:,}", f"{entry_bytes:.0f}", f"{entry_bytes * 1e9 / 2**30:,.0f}"])
    columns = ["Database", "objects", "bytes of an entry", "GiB of an index of 10^9 entries"]
    return report.table(columns, rows)


def main():
    """Measure, print, and write the section of docs/reference/benchmarks.md when asked to."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--objects", type=int, default=max(SIZES), help="of the largest index")
    parser.add_argument(
        "--write-docs", action="store_true", help="write docs/reference/benchmarks.md"
    )
    options = parser.parse_args()
    facts = report.facts()
    sizes = [*(size for size in SIZES if size < options.objects), options.objects]
    found = {"SQLite": index_costs(sizes)}
    found["PostgreSQL"] = on_postgres([min(POSTGRES_OBJECTS, options.objects)])
    tables = [cost_table(found["SQLite"]), size_table(found)]
    report.publish("scale", "\n\n".join([facts, *tables]), options.write_docs)


if __name__ == "__main__":
    main()
