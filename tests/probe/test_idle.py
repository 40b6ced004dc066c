"""Startup time, CPU and memory of an idle demo."""

import time

import psutil

from tests.probe.cluster import wait_until
from tests.servers import patience

READY_SECONDS_MAX = 25.0
SETTLE_SECONDS = 30.0
WINDOW_SECONDS = 10.0
IDLE_CORE_SHARE_MAX = 0.25
NODE_BYTES_MAX = 300 * 2**20
FURTHER_WEB_PROCESS_BYTES_MAX = 40 * 2**20
# Other work on the machine that runs the tests is not the product's fault.
GENEROSITY = 1.6


def _processes(node, names=("web", "worker", "broker")):
    found = [psutil.Process(node["pids"][name]) for name in names if name in node["pids"]]
    return {*found, *(child for process in found for child in process.children())}


def _core_share(processes):
    def used_seconds():
        return sum(sum(process.cpu_times()[:2]) for process in processes)

    before, started = used_seconds(), time.monotonic()
    time.sleep(WINDOW_SECONDS)
    return (used_seconds() - before) / (time.monotonic() - started)


def test_demo_starts_within_time_limit(cluster, record_property):
    record_property("ready_seconds", round(cluster.ready_seconds, 1))
    assert cluster.ready_seconds < READY_SECONDS_MAX * patience()


def test_idle_node_stays_within_memory_limit(cluster, record_property):
    for node in cluster.nodes:
        assert node["state"] == "running"
        # Memory that several processes share counts for each with its part.
        taken = sum(process.memory_full_info().pss for process in _processes(node))
        record_property(f"taken_mib {node['node_id']}", taken >> 20)
        further = len(psutil.Process(node["pids"]["web"]).children()) - 1
        assert taken < NODE_BYTES_MAX + further * FURTHER_WEB_PROCESS_BYTES_MAX


def test_idle_demo_uses_little_cpu(cluster, record_property):
    processes = [process for node in cluster.nodes for process in _processes(node)]
    shares = []

    def is_quiet():
        shares.append(_core_share(processes))
        return shares[-1] < IDLE_CORE_SHARE_MAX * GENEROSITY

    wait_until(is_quiet, SETTLE_SECONDS, "the demo idles")
    record_property("core_share", round(shares[-1], 3))
