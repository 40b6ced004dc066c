"""Many minutes of load with a fault in each, and whether anything breaks or grows.

    python -m tests.chaos.soak 20 --nodes 5 --seed 7 --write-docs

The seed chooses faults, their order and the load again, though not their timing.
"""

import argparse
import random
import sys
import time

from tests.chaos import checkers, faults
from tests.chaos.calm import Calm
from tests.chaos.experiment import Experiment
from tests.chaos.lab import able
from tests.chaos.paths import PAGE
from tests.chaos.region import ChaosCluster, Plan
from tests.chaos.report import write_table
from tests.chaos.usage import sample, usage_table

SETTINGS = (("RS3GW_EVENT_RETENTION", "30s"), ("RS3GW_BLOB_GRACE", "60s"))
DISK_MIB = 1024
MINUTE_SECONDS = 60.0
REST_SECONDS = 20.0
FAULT_SECONDS = (5.0, 20.0)
CONVERGENCE_SECONDS = 120


def _pair(cluster, rng):
    return rng.sample(list(cluster.all), 2)


def _half(cluster, rng):
    nodes = list(cluster.all)
    rng.shuffle(nodes)
    return nodes[: len(nodes) // 2], nodes[len(nodes) // 2 :]


FAULTS = {
    "one is killed": lambda c, rng: faults.killed(c, rng.choice(c.all)),
    "two are killed": lambda c, rng: faults.killed(c, *_pair(c, rng)),
    "all are killed": lambda c, rng: faults.killed(c, *c.all),
    "two lose their power": lambda c, rng: faults.power_lost(c, *_pair(c, rng)),
    "one is frozen": lambda c, rng: faults.frozen(c, rng.choice(c.all)),
    "a minority is cut off": lambda c, rng: faults.partitioned(c, *_half(c, rng)),
    "each is alone": lambda c, rng: faults.partitioned(c, *[[node] for node in c.all]),
    "one is mute": lambda c, rng: faults.mute(c, rng.choice(c.all)),
    "one is deaf": lambda c, rng: faults.deaf(c, rng.choice(c.all)),
    "a fifth of the frames is lost": lambda c, rng: faults.lossy(c, 0.2),
    "one is far away": lambda c, rng: faults.slow(c, rng.choice(c.all), delay_ms=80, kbit=4000),
    "a disk is full": lambda c, rng: faults.full_disk(c, rng.choice(c.all)),
    "brokers die": lambda c, rng: faults.without_broker(c, *_pair(c, rng)),
    "a worker dies": lambda c, rng: faults.without_worker(c, rng.choice(c.all)),
}


def deck(rng, minutes):
    """Return the faults of a run: all of them in some order before any comes again."""
    names = []
    while len(names) < minutes:
        names += rng.sample(sorted(FAULTS), len(FAULTS))
    return names[:minutes]


def say(text):
    """Print a line at once."""
    sys.stdout.write(f"{time.strftime('%H:%M:%S')} {text}\n")
    sys.stdout.flush()


class Soak:
    """One run."""

    def __init__(self, minutes, seed, nodes, mode):
        self.minutes, self.seed = minutes, seed
        self.plan = Plan(nodes=nodes, mode=mode, settings=SETTINGS, disk_mib=DISK_MIB)
        self.rng = random.Random(seed)
        self.samples = []

    def run(self):
        """Torment a region; return (experiment, what broke)."""
        with ChaosCluster(self.plan) as cluster:
            load = {"clients_per_node": 1, "keys": 12, "think_seconds": (0.1, 0.3)}
            with Experiment(cluster, f"soak-{self.seed}", seed=self.seed, **load) as experiment:
                for minute, name in enumerate(deck(self.rng, self.minutes)):
                    experiment.workload.prefix = f"m{minute:03}-"
                    self._minute(experiment, minute, name)
                experiment.converge(CONVERGENCE_SECONDS)
            try:
                experiment.check()
            except AssertionError as error:
                return experiment, str(error)
        return experiment, ""

    def _minute(self, experiment, minute, name):
        cluster, began = experiment.cluster, time.monotonic()
        seconds = self.rng.uniform(*FAULT_SECONDS)
        experiment.work(5)
        say(f"minute {minute}: {name} for {seconds:.0f} s")
        with FAULTS[name](cluster, self.rng):
            experiment.work(seconds)
        cluster.wait_whole()
        experiment.work(max(REST_SECONDS, MINUTE_SECONDS - (time.monotonic() - began)))
        self.samples += sample(cluster, minute)

    def summary(self, experiment, broken):
        """Return a paragraph for the manual, then the counts and each node's resources."""
        outcomes = checkers.outcomes(experiment.history)
        seconds = experiment.figures.convergence_seconds
        after = "never" if seconds is None else f"{seconds:.1f} s after the last failure"
        return "\n\n".join(
            [
                f"{self.plan.nodes} nodes in `{self.plan.mode}` mode, {self.minutes} minutes, "
                f"{len(experiment.history):,} requests, seed {self.seed}. Broken guarantees: "
                f"{broken or 'none'}. All nodes were equal {after}.",
                ", ".join(f"{count} {name}" for name, count in sorted(outcomes.items())),
                usage_table(self.samples, range(self.plan.nodes)),
            ]
        )


def options_of(words=None):
    """Return what the command line asks for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", nargs="?", type=int, default=20)
    parser.add_argument("--faults", default="mixed", choices=["mixed", "none"])
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--nodes", type=int, default=None, help="5; without faults 3")
    parser.add_argument("--mode", default="quorum", choices=["async", "quorum"])
    parser.add_argument("--write-docs", action="store_true")
    return parser.parse_args(words)


def main():
    """Run, print and tell by the exit status whether everything held."""
    options = options_of()
    reasons = able.missing()
    if reasons:
        sys.exit("soak: skipped, " + "; ".join(reasons))
    seed = random.SystemRandom().randrange(10_000) if options.seed is None else options.seed
    say(f"seed {seed}")
    if options.faults == "none":
        name, run = "calm", Calm(options.minutes, seed, options.nodes or 3, options.mode, say)
    else:
        name, run = "soak", Soak(options.minutes, seed, options.nodes or 5, options.mode)
    experiment, broken = run.run()
    text = run.summary(experiment, broken)
    sys.stdout.write(text + "\n")
    if options.write_docs:
        write_table(PAGE, name, text.partition("\n\n")[0])
    sys.exit(1 if broken else 0)


if __name__ == "__main__":
    main()
