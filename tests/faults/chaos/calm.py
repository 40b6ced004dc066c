"""Many minutes of load and no fault, after which nobody may have taken a healthy node for failed.

Everything is timed as the product's defaults say. Each node keeps a history of what it thought of
the others; that is what is counted.
"""

import argparse
import os
import random
import statistics
import sys

from tests.faults.chaos import checkers
from tests.faults.chaos.experiment import Experiment
from tests.faults.chaos.history import OK
from tests.faults.chaos.paths import PAGE
from tests.faults.chaos.region import ChaosCluster, Plan
from tests.faults.chaos.report import percentile, write_table
from tests.faults.chaos.usage import query, sample, usage_table

MINUTE_SECONDS = 60.0
DISK_MIB = 4096
LOAD = {
    "clients_per_node": 2,
    "keys": 12,
    "sizes_bytes": (200, 3_000, 40_000),
    "think_seconds": (0.1, 0.3),
}
CONVERGENCE_SECONDS = 300
DOUBTS = (
    "SELECT t.id, n.node_id, t.new, t.reason, t.created_at FROM cluster_nodetransition t"
    " JOIN cluster_node n ON n.id = t.node_id WHERE t.new IN ('suspect', 'failed') AND t.id > ?"
)


class Calm:
    """One run."""

    def __init__(self, minutes, seed, nodes, mode, say):
        self.minutes, self.seed, self.say = minutes, seed, say
        self.plan = Plan(nodes=nodes, mode=mode, is_hasty=False, disk_mib=DISK_MIB)
        self.samples, self.loads = [], []
        self.doubts = {"suspect": 0, "failed": 0}
        self._seen = {}

    def run(self):
        """Load a region and leave it alone; return (experiment, what broke)."""
        with ChaosCluster(self.plan) as cluster:
            # What they thought of each other before all of them were up does not count.
            self._note_doubts(cluster, is_counted=False)
            with Experiment(cluster, f"calm-{self.seed}", seed=self.seed, **LOAD) as experiment:
                for minute in range(self.minutes):
                    experiment.workload.prefix = f"m{minute:03}-"
                    experiment.work(MINUTE_SECONDS)
                    self.loads.append(os.getloadavg()[0])
                    self.samples += sample(cluster, minute)
                    self._note_doubts(cluster)
                    self.say(f"minute {minute}: {len(experiment.history)} operations")
                experiment.converge(CONVERGENCE_SECONDS)
                self._note_doubts(cluster)
            try:
                experiment.check()
            except AssertionError as error:
                return experiment, str(error)
        failed = self.doubts["failed"]
        return experiment, f"healthy nodes were taken for failed {failed} times" if failed else ""

    def _note_doubts(self, cluster, *, is_counted=True):
        for node in cluster.all:
            for number, name, word, reason, at in query(
                cluster, node, DOUBTS, self._seen.get(node, 0)
            ):
                self._seen[node] = max(number, self._seen.get(node, 0))
                if is_counted:
                    self.doubts[word] += 1
                    self.say(f"{cluster.names[node]} thinks {name} {word} at {at}: {reason}")

    def verdict(self):
        """Return how often healthy nodes were doubted, as the beginning of a sentence."""
        failed, suspected = self.doubts["failed"], self.doubts["suspect"]
        if failed:
            return (
                f"**Healthy nodes were marked as failed {failed} times in {self.minutes} minutes**"
            )
        doubted = (
            f"suspected {suspected} times for a moment" if suspected else "none even suspected"
        )
        return f"**No healthy node was marked as failed in {self.minutes} minutes**, {doubted}"

    def summary(self, experiment, broken):
        """Return a paragraph for the manual, then the counts and each node's resources."""
        history = experiment.history
        writes = [op.end - op.start for op in history if op.is_write and op.outcome == OK]
        rate = len(history) / (self.minutes * MINUTE_SECONDS)
        outcomes = checkers.outcomes(history)
        return "\n\n".join(
            [
                f"{self.verdict()}: {self.plan.nodes} nodes in `{self.plan.mode}` mode, {rate:.0f} "
                f"requests a second, seed {self.seed}. Broken guarantees: {broken or 'none'}. "
                f"Half of the writes took up to {1000 * percentile(writes, 0.5):.0f} ms, 99 % up "
                f"to {1000 * percentile(writes, 0.99):.0f} ms. The load average on "
                f"{os.cpu_count()} cores was {statistics.median(self.loads):.0f}, "
                f"and {max(self.loads):.0f} at most.",
                ", ".join(f"{count} {name}" for name, count in sorted(outcomes.items())),
                usage_table(self.samples, range(self.plan.nodes)),
            ]
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", type=int)
    parser.add_argument("--seed", type=int, default=random.randrange(10_000))
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--mode", default="quorum", choices=["async", "quorum"])
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    run = Calm(options.minutes, options.seed, options.nodes, options.mode, print)
    experiment, broken = run.run()
    text = run.summary(experiment, broken)
    sys.stdout.write(f"{text}\n")
    if options.write_docs:
        write_table(PAGE, "calm", text.partition("\n\n")[0])
    sys.exit(bool(broken))


if __name__ == "__main__":
    main()
