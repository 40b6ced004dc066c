"""Three nodes of rs3gw beside three of MinIO and three of Garage: `make bench`.

    python -m tests.bench.cluster_bench --servers rs3gw --before HEAD~1 --rows put,delete

The clusters take turns in each round, and the medians of the rounds are compared.
"""

import argparse
import contextlib
import sys

from tests.bench import cluster_tables, private_network, report
from tests.bench.cluster_loads import Turn, measure_idle, memory_mib
from tests.bench.cluster_tables import BEFORE, LOADS, OTHERS, OURS, median
from tests.bench.clusters import ROOT, Garage, Minio, Rs3gw, installed_version
from tests.chaos.report import write_table

NODES = 3
SERVERS = [OURS, *OTHERS]
ROWS = [*LOADS, "idle"]
PACKAGES = {"minio": "minio-server", "garage": "garage"}


def parse_options(words):
    """Return the options of a command line."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--servers", **report.some_of(SERVERS))
    parser.add_argument("--rows", **report.some_of(ROWS))
    parser.add_argument("--rounds", type=report.positive(int), default=3)
    parser.add_argument(
        "--seconds", type=report.positive(float), default=3.0, help="of each load of small requests"
    )
    parser.add_argument("--idle-seconds", type=report.positive(float), default=25.0)
    parser.add_argument("--all-nodes", action="store_true", help="spread the clients over them")
    report.add_output_options(parser)
    return parser.parse_args(words)


def reason_to_leave_out(server, *, has_private_network):
    """Return why a server cannot run on this machine, or None."""
    if server == "minio" and not has_private_network:
        return (
            "its nodes refuse loopback addresses, and no network namespace can be made here. "
            "Install iproute2, and run as root or allow user namespaces"
        )
    if server in PACKAGES and not installed_version(PACKAGES[server]):
        return "it is not installed. Run `make bench`"
    return None


def _clusters(options, *, has_private_network):
    kinds = {OURS: Rs3gw, "minio": Minio, "garage": Garage}
    clusters = {BEFORE: Rs3gw(NODES, commit=options.before)} if options.before else {}
    for name in options.servers:
        if reason := reason_to_leave_out(name, has_private_network=has_private_network):
            sys.stdout.write(f"{OTHERS[name]} is left out: {reason}.\n")
        else:
            clusters[name] = kinds[name](NODES)
    return clusters


def compare(clusters, options):
    """Return the measurements of all rounds and the costs of a node, both by server and row."""
    names = list(clusters)
    rows = [row for row in options.rows if row in LOADS]
    measurements = {name: {row: [] for row in rows} for name in names}
    costs = {name: {} for name in names}
    with contextlib.ExitStack() as running:
        for name, cluster in clusters.items():
            running.enter_context(cluster)
            sys.stderr.write(f"{name} has started\n")
        if "idle" in options.rows:
            costs = measure_idle(clusters, options.idle_seconds)
        for number in range(options.rounds if rows else 0):
            # No server always follows the same other one.
            for name in reversed(names) if number % 2 else names:
                cluster = clusters[name]
                turn = Turn(
                    cluster, f"r{number}", options.seconds, uses_all_nodes=options.all_nodes
                )
                for row, measurement in turn.run(rows).items():
                    measurements[name][row].append(measurement)
                costs[name]["busy-memory"] = memory_mib(cluster)
                sys.stderr.write(f"round {number + 1}, {name}: done\n")
    return measurements, costs


def _medians(measurements, value_of):
    return {
        name: {row: median([one and value_of(one) for one in all_]) for row, all_ in rows.items()}
        for name, rows in measurements.items()
    }


def publish(facts, measurements, costs, *, is_written):
    """Print the tables, and write them into benchmarks.md and the README when asked to."""
    rates = _medians(measurements, lambda one: one.rate)
    figures = {name: found | costs[name] for name, found in rates.items()}
    times = _medians(measurements, lambda one: sum(one.node_ms))
    details = [cluster_tables.processor_times(times), cluster_tables.by_node(measurements)]
    text = f"{facts}\n\n{cluster_tables.rates(figures)}"
    report.publish("clusters", text, is_written, details=details)
    if is_written:
        write_table(ROOT / "README.md", "clusters", cluster_tables.readme(figures))


def main():
    """Measure and publish."""
    options = parse_options(sys.argv[1:])
    clusters = _clusters(options, has_private_network=private_network.enter())
    more = {OTHERS[name]: installed_version(PACKAGES[name]) for name in clusters if name in OTHERS}
    if options.before:
        more[BEFORE] = f"commit {options.before}"
    facts = report.facts(rounds=f"{options.rounds} of {options.seconds:g} s", **more)
    is_whole = set(SERVERS) <= set(clusters) and options.rows == ROWS and not options.all_nodes
    publish(facts, *compare(clusters, options), is_written=options.write_docs and is_whole)
    if options.write_docs and not is_whole:
        sys.stdout.write("\nThe docs are unchanged: they show only the whole, usual comparison.\n")


if __name__ == "__main__":
    main()
