"""A node under S3 requests, beside a raw handler and beside S3 servers of others.

    python -m tests.bench.s3_bench [--peers raw,seaweedfs] [--rounds 3] [--write-docs] [--profile]

The servers take turns in each round, and the medians of the rounds are compared.
"""

import argparse
import contextlib
import os
import statistics
import sys

from tests.bench import listing, report
from tests.bench.generator import LoadError
from tests.bench.requests import CONNECTIONS, Figure, Round, prepare
from tests.bench.servers import PEERS, Node
from tests.crash.client import NoAnswerError, NotSentError

UNABLE = (OSError, AssertionError, LoadError, NoAnswerError, NotSentError)


def _leave_out(name, error):
    reason = (str(error) or type(error).__name__).strip().splitlines()[0]
    sys.stdout.write(f"{name} is left out: {reason}\n")


def start(names, running):
    """Start a node and those of the peers that can run here; return them by name."""
    servers = {}
    for name, make in {"node": Node, **{name: PEERS[name] for name in names}}.items():
        try:
            server = make()
            running.callback(server.close)
            prepare(server.port)
        except UNABLE as error:
            if name == "node":
                raise
            _leave_out(name, error)
        else:
            servers[name] = server
    return servers


def compare(names, rounds, seconds):
    """Measure all servers in turn; return the median figures by server and request."""
    with contextlib.ExitStack() as running:
        servers = start(names, running)
        found = {name: [] for name in servers}
        for number in range(rounds):
            for name, server in list(servers.items()):
                try:
                    found[name].append(Round(server, seconds, number).run())
                except UNABLE as error:
                    if name == "node":
                        raise
                    _leave_out(name, error)
                    del servers[name], found[name]
                else:
                    sys.stderr.write(f"round {number + 1}, {name}: done\n")
    return {name: medians(figures) for name, figures in found.items()}


def medians(rounds):
    """Return the median of each figure over some rounds, by request.

    A request of which some failed in any of them has none.
    """
    return {
        request: Figure(
            *(
                statistics.median(getattr(one[request], field) for one in rounds)
                for field in ("rate", "busy_ms", "client_share")
            )
        )
        for request in rounds[0]
        if all(request in one for one in rounds)
    }


def profile(seconds):
    """Run one round against a profiled node, and say where the profiles are.

    One connection: with more, threads that wait for each other would count as work.
    """
    node = Node(is_profiled=True, processes=1)
    try:
        prepare(node.port)
        Round(node, seconds, 0, connections=1).run()
    finally:
        node.stop()
    sys.stdout.write(f"profiles: {node.directory}/profile-*.txt\n")


def main():
    """Measure, print, and write the sections of docs/reference/benchmarks.md when asked to."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    usual = ",".join(name for name in PEERS if name != "0.1.0")
    parser.add_argument("--peers", default=usual, help=f"of {', '.join(PEERS)}")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5, help="for each kind of request")
    parser.add_argument("--keys", type=int, default=1_000_000, help="keys of the large bucket")
    parser.add_argument(
        "--write-docs", action="store_true", help="write docs/reference/benchmarks.md"
    )
    parser.add_argument("--profile", action="store_true", help="profile a node instead")
    options = parser.parse_args()
    names = [name for name in options.peers.split(",") if name]
    if unknown := set(names) - set(PEERS):
        parser.error(f"there is no peer {', '.join(sorted(unknown))}; use {', '.join(PEERS)}")
    if options.profile:
        profile(options.seconds)
        return
    facts = report.facts(rounds=options.rounds)
    figures = compare(names, options.rounds, options.seconds)
    durable = report.durable(figures["node"]["PUT 4 KiB"].rate, CONNECTIONS)
    rates, times = report.requests(figures)
    is_written = options.write_docs and "0.1.0" not in names
    report.publish("requests", f"{facts}\n\n{rates}", is_written, details=[times, durable])
    pages = listing.compare(options.keys, options.rounds)
    report.publish("listing", report.pages(pages, options.keys), options.write_docs)


if __name__ == "__main__":
    os.environ.pop("RS3GW_DATA_DIR", None)
    main()
