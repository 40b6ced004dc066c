"""Nodes, workers and brokers that are killed lose nothing and catch up by themselves."""

import contextlib
import sqlite3
import sys
import time
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.objects import body_of, put_many, read, wait_for_bodies
from tests.helpers.nodes.writers import OBJECT_BYTES, Writers
from tests.helpers.server_process import ServerProcess, without_settings

CLIENTS = 8
DETECTION_SECONDS = 30.0


def sizes_on(node, keys, *, further_bytes=0):
    """Return the sizes in a node's index, after they were changed behind its back."""
    path = Path(node["env"]["RS3GW_DATA_DIR"]) / "rs3gw.sqlite3"
    marks = ", ".join("?" * len(keys))
    with contextlib.closing(sqlite3.connect(path, timeout=20)) as index, index:
        change = "UPDATE storage_objectversion SET size_bytes = size_bytes + ? WHERE key IN"
        index.execute(f"{change} ({marks})", [further_bytes, *keys])
        found = f"SELECT size_bytes FROM storage_objectversion WHERE key IN ({marks})"
        return [size for (size,) in index.execute(found, keys)]


def test_corrupt_entry_is_never_served_and_is_repaired_from_peer(cluster, east, bucket):
    bodies = {f"rotten/{number}": body_of(number, OBJECT_BYTES) for number in range(3)}
    put_many(cluster.s3(east[0]), bucket, bodies)
    s3, keys = cluster.s3(east[1]), sorted(bodies)
    wait_for_bodies(s3, bucket, bodies, DETECTION_SECONDS, "the second node")
    # A scrub that is under way may have passed these entries already.
    done_scrubs = "/api/cluster/healing/jobs/?kind=scrub&state=done"
    wait_until(lambda: cluster.api(east[1], "GET", done_scrubs)["results"], 90, "the first scrub")
    assert sizes_on(east[1], keys, further_bytes=-5) == [OBJECT_BYTES - 5] * 3

    assert s3.head_object(Bucket=bucket, Key=keys[0])["ContentLength"] == OBJECT_BYTES
    assert read(s3, bucket, keys[0]) == bodies[keys[0]]
    listed = s3.list_objects_v2(Bucket=bucket, Prefix=keys[1])["Contents"]
    assert [found["Size"] for found in listed] == [OBJECT_BYTES]
    cluster.manage(east[1]["node_id"], "scrub", "--now")
    assert sizes_on(east[1], keys) == [OBJECT_BYTES] * 3


def test_killed_node_fails_no_write_and_catches_up(cluster, east, bucket):
    victim, others = east[2], east[:2]
    clients = [cluster.s3(others[number % 2]) for number in range(CLIENTS)]
    with Writers(clients, bucket) as writers:
        writers.write_more(CLIENTS * 5)
        cluster.kill(victim["node_id"])
        for node in others:
            wait_until(
                lambda node=node: cluster.members_seen(node)[victim["node_id"]][1] != "alive",
                DETECTION_SECONDS,
                f"{node['node_id']} notices",
            )
        noticed = time.monotonic()
        writers.write_more(CLIENTS * 20)
        assert writers.failures_after(noticed) == []
        cluster.restart(victim["node_id"])
        writers.write_more(CLIENTS * 5)
    assert writers.failures_after(noticed) == []
    wait_for_bodies(cluster.s3(victim), bucket, writers.acknowledged, 60, victim["node_id"])


def test_killed_broker_comes_back_and_nothing_is_lost(cluster, east, bucket):
    node_id = east[0]["node_id"]
    clients = [cluster.s3(east[0]) for _ in range(4)]
    with Writers(clients, bucket) as writers:
        writers.write_more(20)
        old = cluster.kill_process(node_id, "broker")
        writers.write_more(40)
        wait_until(
            lambda: cluster.status_of(node_id)["pids"].get("broker", old) != old,
            30,
            "the worker starts another broker",
        )
        writers.write_more(20)
    assert writers.failures == []
    for node in east[1:]:
        wait_for_bodies(cluster.s3(node), bucket, writers.acknowledged, 60, node["node_id"])


def test_killed_worker_delays_but_loses_nothing(cluster, east, west, bucket):
    node_id = east[0]["node_id"]
    rule = {"name": f"{bucket}-west", "bucket": bucket, "region": "eu-west-1"}
    cluster.api(east[0], "POST", "/api/rules/", rule)
    s3 = cluster.s3(east[0])
    bodies = {f"{i:03}": body_of(f"{bucket} {i}", OBJECT_BYTES) for i in range(100)}
    first, second = dict(list(bodies.items())[:50]), dict(list(bodies.items())[50:])
    put_many(s3, bucket, first)
    cluster.kill_process(node_id, "worker")
    put_many(s3, bucket, second)
    assert read(s3, bucket, "099") == bodies["099"]

    cluster.restart(node_id)

    for node in (*east, west):
        wait_for_bodies(cluster.s3(node), bucket, bodies, 60, node["node_id"])


def test_two_workers_on_one_node_do_not_duplicate_work(cluster, east, west, bucket):
    node = east[0]
    s3 = cluster.s3(node)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {"name": f"{bucket}-west", "bucket": bucket, "region": "eu-west-1"}
    cluster.api(node, "POST", "/api/rules/", rule)
    bodies = {f"{i:03}": body_of(f"{bucket} {i}", OBJECT_BYTES) for i in range(60)}
    # Both have a schedule and send ticks; a restart that overlaps looks like this too.
    second = start_worker(cluster, node["node_id"])
    try:
        put_many(s3, bucket, bodies)
        for other in (*east, west):
            wait_for_bodies(cluster.s3(other), bucket, bodies, 60, other["node_id"])
    finally:
        second.stop()
    for other in (*east, west):
        pages = cluster.s3(other).get_paginator("list_object_versions").paginate(Bucket=bucket)
        assert sum(len(page.get("Versions", [])) for page in pages) == len(bodies)
    cluster.wait_healthy()
    s3.put_object(Bucket=bucket, Key="after", Body=b"after")
    wait_for_bodies(cluster.s3(west), bucket, {"after": b"after"}, 60, west["node_id"])


def start_worker(cluster, node_id):
    """Start one more worker process of a node, and wait until it works."""
    env = without_settings()
    log = cluster.directory / "second-worker.log"
    env |= cluster.node(node_id)["env"]
    process = ServerProcess([sys.executable, MANAGE, "worker"], env=env, log_file=log)
    wait_until(lambda: "working" in log.read_text(), 60, "the second worker works")
    return process


def test_without_majority_writes_are_refused_and_reads_served(cluster, east, bucket):
    s3 = cluster.s3(east[0])
    s3.put_object(Bucket=bucket, Key="before", Body=b"kept")
    for node in east[1:]:
        cluster.kill(node["node_id"])
    with pytest.raises(ClientError) as caught:
        s3.put_object(Bucket=bucket, Key="refused", Body=b"lost")
    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503
    assert read(s3, bucket, "before") == b"kept"


def test_quorum_write_reaches_all_nodes_after_origin_dies(cluster, east, bucket):
    origin, _, third = east
    cluster.command("pause", "--node", third["node_id"])
    cluster.s3(origin).put_object(Bucket=bucket, Key="confirmed", Body=b"by two of three")
    cluster.kill(origin["node_id"])
    cluster.command("resume", "--node", third["node_id"])
    s3 = cluster.s3(third)
    wait_until(
        lambda: [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])],
        90,
        "the third node has it",
    )
    assert read(s3, bucket, "confirmed") == b"by two of three"
