"""Celery's own commands do the background work of a node."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import ROOT, wait_until
from tests.helpers.server_process import is_running, without_settings


@pytest.fixture
def region(pair, clusters):
    yield pair
    clusters.end()  # One of its nodes has no worker now.


def test_celery_worker_and_beat_can_replace_builtin_worker(region):
    first, second = region.status()["nodes"]
    worker = first["pids"]["worker"]
    os.kill(worker, signal.SIGTERM)
    wait_until(lambda: not is_running(worker), 40, "the worker ends")
    inherited = without_settings()
    env = inherited | first["env"]
    words = [["worker", "-n", "a@%h"], ["worker", "-n", "b@%h"], ["beat"]]
    commands = [[Path(sys.executable).with_name("celery"), "-A", "rs3gw", *more] for more in words]
    processes = [subprocess.Popen(command, cwd=ROOT, env=env) for command in commands]
    try:
        region.s3(first).create_bucket(Bucket="photos")
        region.s3(first).put_object(Bucket="photos", Key="a", Body=b"x" * 100_000)
        there = region.s3(second)
        wait_until(lambda: region.waiting_events(first) == 0, 60, "the workers send everything")
        assert there.list_objects_v2(Bucket="photos")["KeyCount"] == 1
        assert there.get_object(Bucket="photos", Key="a")["Body"].read() == b"x" * 100_000

        def has_listed_runs():
            runs = {task["name"]: task["runs"] for task in region.api(first, "GET", "/api/tasks")}
            return runs["replication.tasks.drain_lane"] and runs["cluster.tasks.gossip"]

        wait_until(has_listed_runs, 30, "the runs of beat and of the workers are listed")
    finally:
        for process in processes:
            process.terminate()
        assert [process.wait(timeout=60) for process in processes] == [0, 0, 0]
