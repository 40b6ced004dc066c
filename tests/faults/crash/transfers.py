"""Kills the receiver and the sender of a mirror in the middle of many transfers.

python -m tests.faults.crash.transfers --rounds 3 --seed 7
"""

import argparse
import random
import sys
import time

from tests.helpers.line.disturbed_transfers import BUCKET, TOTAL_BYTES, Backlog, wait_for_share
from tests.helpers.line.lines import Line
from tests.helpers.line.sites import mirrored, rs3gw_sites


def run_round(line, near, far, rng):
    """Send one backlog with three kills; return how many versions were missing after each."""
    with near.paused():
        backlog = Backlog(near, far, rng)
    missing = []
    for victim in rng.sample([far, far, near], 3):
        wait_for_share(line, rng.uniform(0.05, 0.25))
        victim.kill()
        # What the receiver lists must be whole without the help of the sender.
        line.cut()
        victim.start()
        victim.wait_until_ready()
        missing.append(backlog.check_arrived())
        line.mend()
    backlog.check_complete(line)
    return missing


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    options = parser.parse_args()
    sys.stdout.write(f"seed {options.seed}\n")
    rng = random.Random(options.seed)
    with Line(80, mbit=100) as line, mirrored(rs3gw_sites(line), BUCKET) as (near, far):
        for _ in range(options.rounds):
            before = line.counts()
            missing = run_round(line, near, far, rng)
            sent = (line.counts() - before).size_bytes / TOTAL_BYTES
            sys.stdout.write(f"all whole; missing at the kills: {missing}; sent {sent:.2f} times\n")


if __name__ == "__main__":
    main()
