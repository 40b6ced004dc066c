"""One experiment: clients work, something happens, it passes, and what is left is checked."""

import math
import random
import time
from collections import Counter
from dataclasses import dataclass, field

from tests.faults.chaos import checkers, copies
from tests.faults.chaos.history import to_lines
from tests.faults.chaos.one_store.tour import Tour
from tests.faults.chaos.region import HEARTBEAT_SECONDS, TIMEOUT_SECONDS
from tests.faults.chaos.workload import (
    Load,
    Workload,
    make_buckets,
    snapshot,
    wait_converged,
)
from tests.helpers.nodes.cluster import KEEP, wait_until

# The promise is the timeout and one tick. A node that gets no processor gives others more time,
# as it should: the rest is for machines that have much else to do.
BUSY_SECONDS = 60
DETECTION_SECONDS_MAX = TIMEOUT_SECONDS + 3 * HEARTBEAT_SECONDS + BUSY_SECONDS
CONVERGENCE_SECONDS_MAX = 120
SHOWN_MAX = 24
OLD_OBJECTS = 4


@dataclass(slots=True)
class Figures:
    """What one experiment measured; None where it does not apply."""

    scenario: str
    mode: str
    operations: int = 0
    detection_seconds: float | None = None
    gap_seconds: float | None = None
    convergence_seconds: float | None = None
    conflicts: int | None = None
    strategy: str = ""
    notes: list[str] = field(default_factory=list)


class Experiment:
    """A context manager in which clients work on two buckets, the second one with versions.

    The region must behave as one store on entry, and on exit if it has recovered.
    """

    def __init__(self, cluster, name, *, seed=1, **load):
        self.cluster, self.mode = cluster, cluster.plan.mode
        # What other regions acknowledged is heard of later, whatever the mode.
        self.is_strong = self.mode != "async" and len(cluster.plan.regions) == 1
        self.name = name
        self.figures = Figures(name, self.mode)
        self.buckets = make_buckets(cluster, name)
        self.workload = Workload(cluster, Load(self.buckets, **load), seed)
        self.broken = []
        self.last = []
        # Whether the region is one to go on with.
        self.is_spoiled = False
        self.has_recovered = False
        self.tour = Tour(cluster, name)
        self._healthy_until = -math.inf

    @property
    def history(self):
        """What the clients were told so far."""
        return list(self.workload.history)

    def __enter__(self):
        self.workload.__enter__()
        # A deliberate fault is active from the start.
        if not self.cluster.plan.mutant:
            try:
                self.require(f"{found} (at the start)" for found in self.tour.run())
            except BaseException:
                self.workload.__exit__()
                raise
            self._healthy_until = time.monotonic()
        return self

    def __exit__(self, error_type, *_):
        self.workload.__exit__()
        if self.has_recovered and error_type is None:
            used = sorted({(op.bucket, op.key) for op in self.history if op.key})
            old_objects = random.Random(self.name).sample(used, min(OLD_OBJECTS, len(used)))
            broken = self.tour.run(old_objects=old_objects)
            self.require(f"{found} (after recovery)" for found in broken)
        if KEEP:
            file = self.cluster.directory / f"{self.name}.history"
            file.write_text(to_lines(self.history))

    def work(self, seconds):
        """Let the clients work for a while; return the moments before and after."""
        begin = time.monotonic()
        self.workload.run_for(seconds)
        return begin, time.monotonic()

    def work_through(self, operations, deadline_seconds=180):
        """Let the clients work until they have been told so many things, however long it takes."""
        wait_until(
            lambda: len(self.workload.history) >= operations,
            deadline_seconds,
            f"clients are told {operations} things",
        )

    def detect(self, victims, by, word="failed"):
        """Wait until some nodes see others as failed; return the seconds it took."""
        begin = time.monotonic()
        for node in by:
            wait_until(
                lambda node=node: all(
                    self.cluster.liveness(node).get(victim) == word
                    for victim in victims
                    if victim != node
                ),
                DETECTION_SECONDS_MAX,
                f"node {node} sees {sorted(victims)} as {word}",
            )
        seconds = time.monotonic() - begin
        self.figures.detection_seconds = max(seconds, self.figures.detection_seconds or 0)
        return seconds

    def require(self, found):
        """Note what one of the checkers found."""
        self.broken += found

    def look(self, nodes, *, missing_max=None):
        """Let the clients rest, see what nodes show, and check that enough have what they must."""
        self.workload.rest()
        if missing_max is None:
            missing_max = 0 if self.mode == "sync" else (len(self.cluster.all) - 1) // 2
        if self.is_strong:
            shown = [self._snapshot(node, bucket) for bucket in self.buckets for node in nodes]
            self.require(
                checkers.enough_nodes_have_it(self.history, shown, missing_max=missing_max)
            )
        self.workload.go_on()

    def _snapshot(self, node, bucket):
        return snapshot(self.cluster, node, bucket, has_versions=bucket == self.buckets[1])

    def converge(self, deadline_seconds=CONVERGENCE_SECONDS_MAX):
        """Stop the clients, and wait until all nodes show the same and each body has its copies."""
        self.workload.rest()
        self.cluster.wait_whole()
        seconds = wait_converged(self.cluster, self.buckets, deadline_seconds)
        self.figures.convergence_seconds = seconds
        self.show()
        if not self.cluster.plan.mutant:
            copies.wait_for_right_number(self.cluster, self.last, deadline_seconds)
        self.has_recovered = True

    def show(self, nodes=None):
        """Take what nodes, all by default, show now for what they show in the end."""
        asked = self.cluster.all if nodes is None else nodes
        self.last = [self._snapshot(n, b) for b in self.buckets for n in asked]

    def check(self, *, history=None, but=(), had_faults=True):
        """Ask all checkers; fail with what they found.

        Args:
            history: What to take for certain; everything that was told when None.
            but: Nodes whose disk was replaced.
            had_faults: If not, the whole history must be that of one store.
        """
        told = self.history if history is None else history
        order = {"is_strong": self.is_strong or not had_faults}
        is_sync = self.mode == "sync"
        self.require(checkers.bodies_certify(told))
        self.require(checkers.refused_writes_stay_away(told, self.last))
        self.require(checkers.finals_are_explained(told, self.last, **order))
        self.require(checkers.nodes_agree(self.last))
        self.require(checkers.reads_go_forward(told, **order, is_global=is_sync, but=but))
        self.require(checkers.versions_are_made_once(told, self.last))
        if len(self.cluster.plan.regions) == 1:
            until = self._healthy_until if had_faults else math.inf
            self.require(checkers.reads_see_all_writes(self.history, until=until))
        assert not self.broken, _summary(self.broken)
        self.figures.operations = len(told)


def _summary(broken):
    """Return the count of violations and some of them, the first of each kind before the rest."""
    counts, ranked = Counter(), []
    for sentence in broken:
        kind = sentence.partition(":")[0]
        counts[kind] += 1
        ranked.append((counts[kind], len(ranked), sentence))
    shown = [sentence for *_, sentence in sorted(ranked)[:SHOWN_MAX]]
    return "\n".join([f"{len(broken)} violations:", *shown])
