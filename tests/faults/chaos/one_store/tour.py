"""Send visitors through the nodes of a region, and check what they were told."""

import contextlib
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from tests.faults.chaos.lab.network import enter
from tests.faults.chaos.one_store import evidence, stories
from tests.faults.chaos.one_store.visitor import SIZES_BYTES, SurpriseError, Visitor
from tests.faults.chaos.workload import LINK_PROBE_SECONDS_MAX, make_buckets
from tests.helpers.nodes.cluster import wait_until

VISITORS = 4
TRIAL_WRITES = 12


class Tour:
    """Visits to the first region of a cluster, with two buckets of their own."""

    def __init__(self, cluster, seed=1):
        self._cluster, self._rng = cluster, random.Random(seed)
        self._nodes = cluster.members(cluster.plan.regions[0])
        self.buckets = make_buckets(cluster, _new_name())

    def run(self, chosen=stories.STORIES, *, visitors=VISITORS, old_objects=(), quiet_seconds=0):
        """Tell each story once; return what broke.

        Args:
            chosen: The stories.
            visitors: How many are told at a time.
            old_objects: (bucket, key) of objects to overwrite and delete too.
            quiet_seconds: How long to send nothing before the first story.
        """
        self._wait_for_writes()
        time.sleep(quiet_seconds)
        visits = [(story, self._rng.choice(self.buckets), _new_name()) for story in chosen]
        visits += [(stories.write_and_delete, *place) for place in old_objects]
        self._rng.shuffle(visits)
        network = self._cluster.network.client
        with ThreadPoolExecutor(visitors, initializer=enter, initargs=(network,)) as pool:
            found = [pool.submit(self._visit, *visit, self._rng.random()) for visit in visits]
        return [sentence for one in found for sentence in one.result()]

    def _wait_for_writes(self):
        """A node that has just returned counts for `sync` writes once its link was probed."""
        for node in self._nodes:
            wait_until(
                lambda node=node: self.accepts_writes(node),
                LINK_PROBE_SECONDS_MAX,
                f"node {node} accepts writes",
            )

    def accepts_writes(self, node):
        """Return whether a node accepts small and large objects in each of its web processes.

        Writes that arrive together spread over the web processes.
        """

        def is_accepted(number):
            key, body = f"{node}-{number}", os.urandom(SIZES_BYTES[number % len(SIZES_BYTES)])
            return self._cluster.send(node, "PUT", self.buckets[0], key, body=body).status == 200

        with ThreadPoolExecutor(TRIAL_WRITES) as pool:
            return all(pool.map(is_accepted, range(TRIAL_WRITES)))

    def _visit(self, story, bucket, key, seed):
        visitor = Visitor(self._cluster, self._nodes, bucket, key, random.Random(seed))
        with contextlib.closing(visitor), contextlib.suppress(SurpriseError):
            story(visitor)
        name = getattr(story, "func", story).__name__
        return [f"{sentence}, in {name}" for sentence in evidence.violations(visitor.history)]


def _new_name():
    return f"visit-{os.urandom(5).hex()}"
