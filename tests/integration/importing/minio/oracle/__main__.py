"""Runs new seeds of the random takeovers, or replays some: `make test-part PART=takeovers`.

Each seed gets a pytest process of its own, so that a crash or a timeout ends only that seed.
"""

import argparse
import itertools
import os
import secrets
import subprocess
import sys
import time
from pathlib import Path

from tests.integration.importing.minio.oracle.layouts import draw_layout

TEST_FILE = Path(__file__).with_name("test_random_takeovers.py")
OPTIONS = ("-n0", "-q", "--tb=short", "--show-capture=no", "-rN", "-k", "at_every_stage")


def run_seed(seed):
    """Print a line about the seed, followed by pytest's report if it fails. Return its success."""
    started = time.monotonic()
    done = subprocess.run(
        [sys.executable, "-m", "pytest", TEST_FILE, *OPTIONS],
        env=os.environ | {"TAKEOVER_SEEDS": str(seed)},
        capture_output=True,
        text=True,
        check=False,
    )
    result = "FAILED" if done.returncode else "passed"
    say(f"seed {seed} {result} in {time.monotonic() - started:.0f} s: {draw_layout(seed)}")
    if done.returncode:
        say(done.stdout + done.stderr)
    return done.returncode == 0


def new_seeds(minutes):
    deadline = time.monotonic() + 60 * minutes
    seeds = itertools.count(1000 + secrets.randbelow(10**9))
    return itertools.takewhile(lambda _: time.monotonic() < deadline, seeds)


def say(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="*", type=int, help="replay these instead of new seeds")
    parser.add_argument("--minutes", type=float, default=10, help="how long to start new seeds")
    arguments, results = parser.parse_args(), {}
    try:
        for seed in arguments.seeds or new_seeds(arguments.minutes):
            results[seed] = run_seed(seed)
    finally:
        failed = [str(seed) for seed, has_passed in results.items() if not has_passed]
        say(f"{len(results) - len(failed)} of {len(results)} seeds passed.")
        if failed:
            say(
                f'Replay the others with `make test-part PART=takeovers SEED="{" ".join(failed)}"`.'
            )
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
