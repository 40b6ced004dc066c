"""Kills one of three nodes with two copies while it fetches a body, or drops a spare one.

python -m tests.faults.crash.copies --each 6 --seed 7
"""

import argparse
import contextlib
import hashlib
import random
import sqlite3
import sys
import tempfile
import time
from pathlib import Path

from tests.faults.chaos.lab.shim import Shim, build
from tests.faults.crash.load import check
from tests.faults.crash.points import CHANGES, LARGE_BYTES
from tests.helpers.nodes.cluster import LightCluster, wait_until

BUCKET, COPIES, OBJECTS = "copies", 2, 40
SECONDS_MAX = 60
PLAN = {
    "topology": "us-east-1:3",
    "mode": "async",
    "words": ["--replication-factor", str(COPIES)],
    "settings": {"RS3GW_HEAL_INTERVAL": "1s", "RS3GW_FLAP_LIMIT": "0"},
}
_OPEN_WORK = (
    "SELECT sha256 FROM replication_healingitem UNION SELECT sha256 FROM replication_dropmark "
    "UNION SELECT sha256 FROM replication_bodychange"
)


def _directory(node):
    return Path(node["env"]["RS3GW_DATA_DIR"])


def _files(node, folder="blobs"):
    return {path.name: path for path in (_directory(node) / folder).rglob("?" * 64)}


def _query(node, statement):
    uri = f"file:{_directory(node)}/rs3gw.sqlite3?mode=ro"
    with contextlib.closing(sqlite3.connect(uri, uri=True, timeout=10)) as database:
        return database.execute(statement).fetchall()


class Region:
    """The last node is the one that dies. Each object has its hash as its key."""

    def __init__(self, cluster, shim, rng):
        self._cluster, self._shim, self._rng = cluster, shim, rng
        self._nodes, self._victim = cluster.nodes, cluster.nodes[-1]
        cluster.set_variables(self._victim["node_id"], **shim.env())
        self._restart()
        self._s3 = cluster.s3(self._victim)
        self._s3.create_bucket(Bucket=BUCKET)
        bodies = [rng.randbytes(LARGE_BYTES) for _ in range(OBJECTS)]
        self._bodies = {hashlib.sha256(body).hexdigest(): body for body in bodies}
        for name in self._bodies:
            self._put(name)
        self._wait_for_rest("the first writes")

    def _restart(self):
        self._cluster.restart(self._victim["node_id"])
        self._cluster.wait_healthy()

    def _put(self, name):
        self._s3.put_object(Bucket=BUCKET, Key=name, Body=self._bodies[name])

    def _read(self, name):
        found = self._s3.get_object(Bucket=BUCKET, Key=name)["Body"].read()
        check(found == self._bodies[name], f"{name} is not what it was")

    def _lose_and_read(self, name):
        _files(self._victim)[name].unlink()
        self._read(name)

    def points(self):
        """Yield each step, its body, what starts it, and a part of the paths that it changes."""
        held = _files(self._victim).keys()
        own, foreign = min(held & self._bodies.keys()), min(self._bodies.keys() - held)
        for path in ("/incoming/", own, "rs3gw.sqlite3"):
            yield "a fetch", own, self._lose_and_read, path
        # An asynchronous write leaves a copy on its own node.
        for path in (foreign, "rs3gw.sqlite3"):
            yield "a drop", foreign, self._put, path

    def die_in(self, point, each):
        """Die at up to `each` calls of a step; return the number of its calls, and of deaths."""
        step, name, begin, path = point
        begin(name)
        self._shim.rule(CHANGES, "count", path=path)
        self._wait_for_rest(step)
        calls, deaths = self._shim.seen(), 0
        self._shim.clear()
        for call in sorted(self._rng.sample(range(calls), min(each, calls))):
            place = f"{step}, call {call} on {path}"
            begin(name)
            self._shim.rule(CHANGES, "short_kill", path=path, skip=call)
            wait_until(lambda: self._shim.fired() or not self._unrest(), SECONDS_MAX, place)
            # Even if it has made fewer calls this time: the rule may still hit.
            self._cluster.kill(self._victim["node_id"])
            deaths += bool(self._shim.fired())
            self._shim.clear()
            self._check_files(place, lost=name if begin == self._lose_and_read else "")
            self._restart()
            self._wait_for_rest(place)
            self._read(name)
        return calls, deaths

    def _check_files(self, place, lost):
        files = list(map(_files, self._nodes))
        for name, body in self._bodies.items():
            found = [own[name].read_bytes() for own in files if name in own]
            check(set(found) == {body}, f"{place}: a file of {name} is torn")
            check(len(found) + (name == lost) >= COPIES, f"{place}: {name} has too few copies")

    def _unrest(self):
        """Return what differs from a region whose bodies have their copies, and are counted."""
        files = {node["node_id"]: _files(node) for node in self._nodes}
        truth = {name: sorted(n for n in files if name in files[n]) for name in self._bodies}
        found = [f"{name} is on {nodes}" for name, nodes in truth.items() if len(nodes) != COPIES]
        for node in self._nodes:
            counted = dict(_query(node, "SELECT sha256, nodes FROM replication_regionbody"))
            wrong = [name for name in truth if counted.get(name, "").split() != truth[name]]
            queued = (name for (name,) in _query(node, _OPEN_WORK))
            left = truth.keys() & {*_files(node, "trash"), *queued}
            if wrong or left:
                found.append(f"{node['node_id']} miscounts {wrong}, and still has {left}")
        return found

    def _wait_for_rest(self, place):
        try:
            wait_until(lambda: not self._unrest(), SECONDS_MAX, place)
        except AssertionError as error:
            raise AssertionError("\n".join([str(error), *self._unrest()])) from None


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--each", type=int, default=6, help="most calls on one kind of file")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    options = parser.parse_args()
    sys.stdout.write(f"seed {options.seed}\n")
    with (
        tempfile.TemporaryDirectory(prefix="rs3gw-copies-") as directory,
        contextlib.closing(Shim(Path(directory) / "control", build(directory))) as shim,
        LightCluster(**PLAN) as cluster,
    ):
        region = Region(cluster, shim, random.Random(options.seed))
        for point in region.points():
            calls, deaths = region.die_in(point, options.each)
            sys.stdout.write(f"{point[0]}, {point[3]:.13}: {calls} calls, died at {deaths}\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
