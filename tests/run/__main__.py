"""`python -m tests.run TARGET`: run the lanes of a target, and say what it left to others."""

import argparse
import os
import signal
import sys
import time
from collections import Counter

from tests.run import lanes
from tests.run.runner import duration, run, say

LOGS = lanes.ROOT / ".test-logs"
LINES_OF_PASSED, LINES_OF_FAILED = 7, 400
LEFT_BY = {
    "test-fast": """\
To add the integration tests of one package: make test-fast PACKAGE=s3
  ({packages})
Left to `make test`: types, properties, integration tests, real nodes and clients.""",
    "test": """\
Left to `make test-all`, which needs root and micromamba:
  - {deselected} tests in these folders that are long, or need a program that PyPI does not have:
    Redis, NATS, RabbitMQ, MinIO, Terraform, clients from Debian and npm, all clients over TLS
  - real nodes with failures, proxies and upgrades (tests/probe)
  - the guide, the images and the chart on Debian with systemd and Podman (tests/machines)
  - the admin in a browser (tests/browser)
  - simulations, and properties of the protocols (tests/property/cluster and replication)
  - mirrors, and copies to and from other S3 servers (`MIRRORS`, `OTHER_STORES` in lanes.py)
  - PostgreSQL, Python 3.14, the lowest versions of packages, known vulnerabilities""",
    "test-ci": f"Left to `make test-all`: {'; '.join(lanes.NOT_IN_CI)}.",
    "test-all": "Left to: make test-repeats, make chaos, make crash, make foreign.",
    "test-repeats": "Also not in CI: make chaos, make crash, make foreign.",
}


def _parse():
    parser = argparse.ArgumentParser(prog="python -m tests.run")
    parser.add_argument("target", choices=LEFT_BY)
    parser.add_argument(
        "--package",
        action="append",
        default=[],
        choices=lanes.packages(),
        help="for test-fast: also run the integration tests of this package",
    )
    return parser.parse_args()


def _show(result):
    say(f"\n{result.lane.name} ({result.log.relative_to(lanes.ROOT)}):")
    lines = LINES_OF_PASSED if result.has_passed else LINES_OF_FAILED
    say("\n".join(result.output.splitlines()[-lines:]))
    if not result.has_passed:
        say(f"{result.lane.name} ended with status {result.status}.")


def main():
    options, started = _parse(), time.monotonic()
    chosen = {
        "test-fast": lanes.fast(options.package),
        "test": lanes.TEST,
        "test-ci": lanes.TEST_CI,
        "test-all": lanes.TEST_ALL,
        "test-repeats": lanes.TEST_REPEATS,
    }[options.target]
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        # A handler also keeps lanes from inheriting an ignored SIGINT, which tests send to nodes.
        signal.signal(number, signal.default_int_handler)
    try:
        results = run(chosen, at_once=len(os.sched_getaffinity(0)) + 1, logs=LOGS)
    except KeyboardInterrupt:
        say("Stopped.")
        return 130

    # A lane that has crashed comes last, because no summary names its failure.
    for result in sorted(results, key=lambda result: (not result.has_passed, not result.counts)):
        _show(result)
    counts = sum((result.counts for result in results), Counter())
    failed = [result.lane.name for result in results if not result.has_passed]
    outcome = f"FAILED ({'; '.join(failed)})" if failed else "passed"
    say(f"\n{counts['passed']} passed, {counts['failed'] + counts['error']} failed")
    say(f"make {options.target}: {outcome} after {duration(time.monotonic() - started)}")
    say("To run one test: .venv/bin/pytest FILE -k NAME [--database postgres]")
    packages = ", ".join(name for name in lanes.packages() if "/" not in name)
    say(LEFT_BY[options.target].format(packages=packages, deselected=counts["deselected"]))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
