"""Nodes are restarted, replaced, removed and restored without data loss."""

import os
import shutil
import signal
from pathlib import Path

import pytest
import requests
from botocore.exceptions import ClientError

from tests.helpers.nodes.balancer import Balancer
from tests.helpers.nodes.cluster import WITH_BALANCER, LightCluster, wait_until
from tests.helpers.nodes.objects import body_of, put_many, wait_for_bodies
from tests.helpers.nodes.writers import Writers
from tests.helpers.server_process import is_running

CLIENTS = 6
LARGE_BYTES = 40 * 1024


@pytest.fixture(scope="module")
def region():
    words = ("--replication-factor", "2")
    with LightCluster(topology="us-east-1:3", words=words, settings=WITH_BALANCER) as running:
        yield running


@pytest.fixture
def nodes(region):
    yield region.nodes
    stopped = [n for n in region.status()["nodes"] if n["state"] != "running"]
    for node in stopped:
        region.restart(node["node_id"])
    region.wait_healthy()


def test_rolling_restart_fails_no_request(region, nodes):
    region.s3(nodes[0]).create_bucket(Bucket="rolling")
    keys = region.report["access_key"], region.report["secret_key"]
    with Balancer(nodes) as balancer:
        front = {**nodes[0], "s3_url": balancer.url}
        clients = [region.client_with(front, *keys) for _ in range(CLIENTS)]
        with Writers(clients, "rolling") as writers:
            writers.write_more(CLIENTS * 5)
            region.command("restart")
            writers.write_more(CLIENTS * 5)
    assert writers.failures == []
    assert min(balancer.served.values()) > 0
    for node in nodes:
        wait_for_bodies(region.s3(node), "rolling", writers.acknowledged, 60, node["node_id"])


def test_stopping_node_is_unready_and_serves_until_a_second_signal(region, nodes):
    node = nodes[2]
    region.kill(node["node_id"])
    region.set_variables(node["node_id"], RS3GW_DRAIN_SECONDS="300")
    region.restart(node["node_id"])
    region.set_variables(node["node_id"], RS3GW_DRAIN_SECONDS="0")
    web = region.status_of(node["node_id"])["pids"]["web"]
    os.kill(web, signal.SIGTERM)

    answer = wait_until(lambda: _unready(node), 5, "the node is unready")
    assert answer == (503, "stopping")
    assert region.s3(node).list_buckets()["Buckets"] is not None
    wait_until(lambda: _is_shown_stopping(region, nodes[0], node), 15, "the others show it")
    os.kill(web, signal.SIGTERM)
    wait_until(lambda: not is_running(web), 10, "the web process ends")


def _is_shown_stopping(region, other, node):
    found = region.api(other, "GET", "/api/cluster/nodes")["nodes"]
    [shown] = [each for each in found if each["node_id"] == node["node_id"]]
    # Its worker, which sends the heartbeats, may have ended meanwhile.
    return shown["is_stopping"] and shown["state"] in {"leaving", "failed"} and shown["commit"]


def _unready(node):
    answer = requests.get(node["s3_url"] + "/healthz/ready", timeout=2)
    return (answer.status_code, answer.text) if answer.status_code == 503 else None


def test_node_with_replaced_disk_recovers_all_objects_and_rejoins(region, nodes):
    other, victim = nodes[0], nodes[2]
    region.s3(other).create_bucket(Bucket="replaced")
    bodies = {f"{i:02}": body_of(f"replaced {i}", LARGE_BYTES) for i in range(20)}
    put_many(region.s3(victim), "replaced", bodies)
    wait_for_bodies(region.s3(other), "replaced", bodies, 30, other["node_id"])

    region.kill(victim["node_id"])
    shutil.rmtree(victim["data_dir"])
    region.restart(victim["node_id"])

    bodies["first"] = b"the first write of the new disk"
    region.s3(victim).put_object(Bucket="replaced", Key="first", Body=bodies["first"])
    for node in nodes:
        wait_for_bodies(region.s3(node), "replaced", bodies, 30, node["node_id"])
    region.wait_healthy()
    assert _member_ids(region, other) == {node["node_id"] for node in nodes}


def test_stale_data_directory_is_detected_without_data_loss(region, nodes):
    other, victim = nodes[0], nodes[2]
    bucket, node_id, home = "restored", victim["node_id"], Path(victim["data_dir"])
    region.s3(victim).create_bucket(Bucket=bucket)
    bodies = {"before": b"in the copy"}
    region.s3(victim).put_object(Bucket=bucket, Key="before", Body=b"in the copy")
    region.command("down", "--node", node_id)
    copy = home.with_name("old-copy")
    shutil.copytree(home, copy, ignore=shutil.ignore_patterns("*.sock", "run"))
    region.restart(node_id)
    bodies |= {f"lost-{i}": body_of(f"lost {i}", LARGE_BYTES) for i in range(10)}
    put_many(region.s3(victim), bucket, {k: v for k, v in bodies.items() if k != "before"})

    region.command("down", "--node", node_id)
    shutil.rmtree(home)
    copy.rename(home)
    region.restart(node_id)

    for i in range(10):
        bodies[f"new-{i}"] = f"written after the old copy was put back {i}".encode()
        region.s3(victim).put_object(Bucket=bucket, Key=f"new-{i}", Body=bodies[f"new-{i}"])
    for node in nodes:
        wait_for_bodies(region.s3(node), bucket, bodies, 30, node["node_id"])
    steps = region.api(victim, "GET", f"/api/cluster/nodes/{node_id}")["transitions"]
    assert "was restored from an old copy of its data" in [step["reason"] for step in steps]
    assert region.api(other, "GET", "/api/cluster/replication")["stats"]["events_parked"] == 0


def test_node_restored_from_backup_rejoins_and_catches_up(region, nodes):
    other, victim = nodes[0], nodes[2]
    node_id, home = victim["node_id"], Path(victim["data_dir"])
    region.s3(victim).create_bucket(Bucket="backed-up")
    bodies = {"before": body_of("before", 10 * LARGE_BYTES)}
    put_many(region.s3(victim), "backed-up", bodies)
    key, file = home.with_name("backup.key"), home.with_name("backup")
    key.write_text("only for this test, and long enough")
    region.manage(node_id, "backup", "create", str(file), "--with-bodies", "--key-file", str(key))
    later = {f"later-{i}": body_of(f"later {i}", LARGE_BYTES) for i in range(10)}
    put_many(region.s3(victim), "backed-up", later)

    region.command("down", "--node", node_id)
    shutil.rmtree(home)
    home.mkdir()
    put_many(region.s3(other), "backed-up", {"away": b"written while it was away"})
    said = region.manage(node_id, "backup", "restore", str(file), "--key-file", str(key))
    assert "is restored" in said
    region.restart(node_id)

    bodies |= later | {"away": b"written while it was away", "new": b"under the new id"}
    region.s3(victim).put_object(Bucket="backed-up", Key="new", Body=bodies["new"])
    for node in nodes:
        wait_for_bodies(region.s3(node), "backed-up", bodies, 30, node["node_id"])
    region.wait_healthy()
    assert region.api(other, "GET", "/api/cluster/replication")["stats"]["events_parked"] == 0


def test_removed_node_refuses_writes_and_rejoins_with_its_data(region, nodes):
    other, victim = nodes[0], nodes[2]
    node_id = victim["node_id"]
    region.s3(other).create_bucket(Bucket="removed")
    wait_until(lambda: _knows_bucket(region, victim, "removed"), 10, "the bucket is known")
    region.api(victim, "PUT", "/api/buckets/removed/consistency/", {"write": "async"})
    wait_until(lambda: not region.waiting_events(victim), 30, "the others have the setting")
    for node in nodes[:2]:
        region.kill(node["node_id"])
    region.s3(victim).put_object(Bucket="removed", Key="unsent", Body=b"only here")
    region.kill(node_id)
    for node in nodes[:2]:
        region.restart(node["node_id"])
    wait_until(lambda: region.members_seen(other)[node_id][1] == "failed", 40, "the node is failed")
    region.api(other, "POST", f"/api/cluster/nodes/{node_id}/leave", {})
    region.start_alone(node_id)

    wait_until(lambda: _unready(victim) == (503, "removed"), 30, "the node knows it is out")
    with pytest.raises(ClientError) as caught:
        region.s3(victim).put_object(Bucket="removed", Key="refused", Body=b"x")
    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503
    assert "was removed from the cluster by admin" in caught.value.response["Error"]["Message"]

    region.manage(node_id, "join")
    region.wait_healthy()
    region.s3(victim).put_object(Bucket="removed", Key="back", Body=b"again")
    # Nobody else had it: it may be a write, or what everybody else has deleted. A person decides.
    [held] = region.api(victim, "GET", "/api/quarantine/?outcome=open")["results"]
    assert (held["bucket"], held["key"]) == ("removed", "unsent")
    region.api(victim, "POST", f"/api/quarantine/{held['id']}/accept/")
    bodies = {"back": b"again", "unsent": b"only here"}
    for node in nodes:
        wait_for_bodies(region.s3(node), "removed", bodies, 30, node["node_id"])


def test_no_write_is_lost_across_leave_rejoin_and_disk_replacement(region, nodes):
    others, mover = nodes[:2], nodes[2]
    node_id = mover["node_id"]
    region.s3(others[0]).create_bucket(Bucket="set")
    wait_until(lambda: _knows_bucket(region, others[1], "set"), 10, "the bucket is known")
    with Writers([region.s3(node) for node in others], "set") as writers:
        writers.write_more(20)
        region.s3(mover).create_bucket(Bucket="direct")
        with Writers([region.s3(mover)], "direct") as direct:
            direct.write_more(5)
            region.api(mover, "POST", f"/api/cluster/nodes/{node_id}/leave", {})
            wait_until(lambda: node_id not in region.members_seen(others[0]), 90, "it has left")
            writers.write_more(20)
        wait_for_bodies(region.s3(others[0]), "direct", direct.acknowledged, 30, "after the leave")
        region.manage(node_id, "join")
        region.wait_healthy()
        writers.write_more(20)
        region.kill(node_id)
        shutil.rmtree(mover["data_dir"])
        writers.write_more(20)
        region.restart(node_id)
        writers.write_more(20)
    for node in nodes:
        wait_for_bodies(region.s3(node), "set", writers.acknowledged, 60, node["node_id"])


def _knows_bucket(region, node, name):
    return name in [bucket["Name"] for bucket in region.s3(node).list_buckets()["Buckets"]]


def _member_ids(region, node):
    found = region.api(node, "GET", "/api/cluster/nodes")["nodes"]
    return {entry["node_id"] for entry in found if entry["is_member"]}
