"""Startup time, CPU and memory of an idle demo."""

import time

from tests.bench.processes import processor_seconds, taken_mib
from tests.probe.cluster import wait_until
from tests.servers import patience

READY_SECONDS_MAX = 25.0
SETTLE_SECONDS = 30.0
WINDOW_SECONDS = 10.0
IDLE_CORE_SHARE_MAX = 0.25
# Two web processes that have loaded the admin, and a separate worker.
NODE_MIB_MAX = 450
# Other work on the machine that runs the tests is not the product's fault.
GENEROSITY = 1.6


def _core_share(pids):
    def used_seconds():
        return processor_seconds(pids)

    before, started = used_seconds(), time.monotonic()
    time.sleep(WINDOW_SECONDS)
    return (used_seconds() - before) / (time.monotonic() - started)


def test_demo_starts_within_time_limit(cluster, record_property):
    record_property("ready_seconds", round(cluster.ready_seconds, 1))
    assert cluster.ready_seconds < READY_SECONDS_MAX * patience()


def test_idle_node_stays_within_memory_limit(cluster, record_property):
    for node in cluster.nodes:
        assert node["state"] == "running"
        pids = node["pids"].values()
        assert taken_mib(pids) < NODE_MIB_MAX
        record_property(f"taken_mib {node['node_id']}", round(taken_mib(pids)))


def test_idle_demo_uses_little_cpu(cluster, record_property):
    pids = [pid for node in cluster.nodes for pid in node["pids"].values()]
    shares = []

    def is_quiet():
        shares.append(_core_share(pids))
        return shares[-1] < IDLE_CORE_SHARE_MAX * GENEROSITY

    wait_until(is_quiet, SETTLE_SECONDS, "the demo idles")
    record_property("core_share", round(shares[-1], 3))
