"""Replication between two sites on a long line: `make bench-regions`.

python -m tests.bench.distance --stores rs3gw --rows 100k,lag --before HEAD~1
python -m tests.bench.distance --tables backlog,narrow,work,packets
"""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from tests.bench import report
from tests.bench.distance import backlogs, beside_minio, other_work
from tests.bench.distance.beside_minio import MINIO, OURS
from tests.chaos.lab.shell import sh
from tests.chaos.report import write_table
from tests.probe.cluster import MANAGE, ROOT
from tests.probe.released_code import code_of
from tests.programs import INSTALLED

FURTHER_TABLES = {
    "backlog": backlogs.by_distance,
    "narrow": backlogs.on_narrow_line,
    "work": other_work.table,
    "packets": backlogs.with_packets,
}
ROWS = [*beside_minio.ROWS, *other_work.ROWS]
STORES = [OURS, "minio"]
ROUND_TRIP_MS = 80


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--tables", **report.some_of(["main", *FURTHER_TABLES]) | {"default": ["main"]}
    )
    parser.add_argument("--rows", **report.some_of(ROWS))
    parser.add_argument("--stores", **report.some_of(STORES))
    parser.add_argument("--round-trip", type=float, default=ROUND_TRIP_MS, metavar="MS")
    parser.add_argument("--tls", action="store_true", help="for all of backlog and narrow")
    parser.add_argument(
        "--seconds", type=report.positive(float), default=15.0, help="then a slow row stops"
    )
    report.add_output_options(parser)
    return parser.parse_args()


def publish_main(releases, options, *, is_written):
    more = {"before": f"commit {options.before}"} if options.before else {}
    for package in (INSTALLED.parent / "conda-meta").glob("minio-server-*.json"):
        more[MINIO] = package.name.split("-")[2]
    facts = report.facts(**more)
    figures = beside_minio.measure(releases, options)
    table = beside_minio.table(figures, options.round_trip)
    report.publish("line-main", f"{facts}\n\n{table}", is_written)
    if is_written:
        write_table(ROOT / "README.md", "line-main", table)


def main():
    options = parse_options()
    # Stop the sites and remove the namespaces in that case too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    chosen = (options.rows, options.stores, options.round_trip, options.tls)
    is_written = options.write_docs and chosen == (ROWS, STORES, ROUND_TRIP_MS, False)
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as folder:
        releases = {OURS: MANAGE} if OURS in options.stores else {}
        if options.before:
            releases["before"] = code_of(options.before, Path(folder))
            sh(sys.executable, "-m", "compileall", "-q", folder)
        for name in options.tables:
            if name == "main":
                publish_main(releases, options, is_written=is_written)
                continue
            texts = [report.facts()]
            for release, manage in releases.items():
                heading = "" if release == OURS else f"With commit {options.before}:\n\n"
                texts.append(heading + FURTHER_TABLES[name](manage, options))
            report.publish(f"line-{name}", "\n\n".join(texts), is_written)
    if options.write_docs and not is_written:
        sys.stdout.write("The docs are unchanged: they show only whole, usual tables.\n")


if __name__ == "__main__":
    main()
