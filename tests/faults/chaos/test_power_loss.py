"""A node with slow syncs loses power: neither clients nor peers have seen what it loses."""

import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.faults.chaos.lab.disk import Disk
from tests.faults.chaos.lab.shim import Shim, build
from tests.faults.chaos.usage import query
from tests.faults.crash.client import Client, NoAnswerError, NotSentError
from tests.faults.crash.node import CrashNode
from tests.helpers.servers import wait_until

BUCKET = "power"
KEYS = [f"key-{number}" for number in range(6)]
SYNC_MS = 150
CUTS = 3
WRITES_BEFORE_A_CUT = 5


def write(port, key, seen):
    """Count up in one object, and note each acknowledged number."""
    gone = contextlib.suppress(NoAnswerError, NotSentError)
    with contextlib.closing(Client(port)) as client, gone:
        for number in itertools.count(max(seen) + 1):
            if client.send("PUT", BUCKET, key, body=b"%d" % number).status == 200:
                seen.append(number)


def read(port, key, seen):
    gone = contextlib.suppress(NoAnswerError, NotSentError)
    with contextlib.closing(Client(port)) as client, gone:
        while True:
            if (answer := client.send("GET", BUCKET, key)).status == 200:
                seen.append(int(answer.body))


def keys_lost_in_power_cut(node, disk, shim):
    """Return the keys of which a client has seen a newer value than the node has afterwards."""

    def stored():
        with contextlib.closing(Client(node.port)) as client:
            answers = {key: client.ask("GET", BUCKET, key, expected=(200, 404)) for key in KEYS}
        return {key: int(a.body) if a.status == 200 else 0 for key, a in answers.items()}

    seen = {key: [number] for key, number in stored().items()}
    shim.rule("fsync", "delay", delay_ms=SYNC_MS)
    with ThreadPoolExecutor(2 * len(KEYS)) as pool:
        try:
            for key, work in itertools.product(KEYS, (write, read)):
                pool.submit(work, node.port, key, seen[key])
            wait_until(
                lambda: all(max(s) >= s[0] + WRITES_BEFORE_A_CUT for s in seen.values()),
                seconds=60,
                what="clients write",
            )
        finally:
            node.kill()
            disk.cut_power()
    node.wait_dead()
    shim.clear()
    disk.unmount()
    disk.mount()
    node.start()
    return [key for key, number in stored().items() if number < max(seen[key])]


@pytest.mark.parametrize("mutant", ["", "reads-before-the-sync", "never-syncs"])
def test_power_loss_drops_visible_writes_only_on_deliberately_broken_node(tmp_path, mutant):
    disk = Disk(tmp_path / "disk.img", tmp_path / "data")
    shim = Shim(tmp_path / "control", build(tmp_path))
    settings = shim.env() | {"RS3GW_WEB_PROCESSES": "2", "RS3GW_INIT_BUCKETS": BUCKET}
    node = CrashNode(disk.mount_point, mutant=mutant, settings=settings)
    try:
        disk.create()
        node.start()
        assert any(keys_lost_in_power_cut(node, disk, shim) for _ in range(CUTS)) == bool(mutant)
    finally:
        node.stop()
        disk.destroy()
        shim.close()


@pytest.mark.parametrize("mode", ["async", "quorum"])
def test_peers_never_get_ahead_of_node_that_loses_power(run, mode):
    with run(mode) as experiment:
        cluster = experiment.cluster
        cluster.shims[0].rule("fsync", "delay", delay_ms=SYNC_MS)
        experiment.work(5)
        cluster.power_loss(0)
        cluster.shims[0].clear()
        [(actor, kept)] = query(cluster, 0, "SELECT actor, seq FROM storage_clockshard")
        newest = "SELECT max(seq) FROM storage_objectversion WHERE actor = ?"
        assert all((query(cluster, peer, newest, actor)[0][0] or 0) <= kept for peer in (1, 2))
        cluster.start(0)
        experiment.converge()
    experiment.check()
