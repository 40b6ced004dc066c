"""Nodes on a machine that has neither Redis nor Valkey."""

import os

from tests.helpers.nodes.cluster import wait_until


def test_writes_wake_the_worker_without_redis(clusters, tmp_path):
    # No program is on this PATH, and the sweep comes too late to help.
    settings = {"PATH": str(tmp_path), "RS3GW_SWEEP_INTERVAL": "300s"}
    cluster = clusters.get(topology="us-east-1:2", mode="async", settings=settings)
    cluster.wait_healthy()
    first, second = cluster.nodes
    assert "broker" not in first["pids"]
    here, there = cluster.s3(first), cluster.s3(second)
    here.create_bucket(Bucket="photos")
    for key, body in {"small": b"hello", "large": os.urandom(20 * 2**20)}.items():
        here.put_object(Bucket="photos", Key=key, Body=body)
        wait_until(lambda: cluster.waiting_events(first) == 0, 30, f"the {key} object is sent")
        assert there.get_object(Bucket="photos", Key=key)["Body"].read() == body
