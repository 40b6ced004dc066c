"""Real nodes send each event once and in order, also while some of them fail."""

import json
import os
import subprocess
import sys
from contextlib import suppress

import pytest
import requests
from aws_lambda_powertools.utilities.parser.models import S3RecordModel
from botocore.exceptions import EndpointConnectionError

from tests.probe.cluster import wait_until
from tests.programs import program
from tests.webhooks import rule, subscribe, webhook

API = "/api/notification-targets/"


@pytest.fixture
def hook(cluster, east, bucket):
    """A webhook as a target with the name of the bucket."""
    cluster.wait_healthy()
    with webhook() as server:
        cluster.api(east[0], "PUT", f"{API}{bucket}/", {"endpoint": server.url})
        yield server


def wait_for(cluster, nodes, name, **wanted):
    def is_so(node):
        found = cluster.api(node, "GET", API)["results"]
        return any((wanted | {"name": name}).items() <= one.items() for one in found)

    wait_until(lambda: all(map(is_so, nodes)), 90, f"the target has {wanted}")


def sizes(hook):
    return [record["s3"]["object"]["size"] for record in hook.records]


def test_mc_adds_lists_and_removes_notification_rules(cluster, east, bucket, hook, tmp_path):
    alias = {"url": east[0]["s3_url"], "api": "s3v4", "path": "on"}
    alias |= {"accessKey": cluster.report["access_key"], "secretKey": cluster.report["secret_key"]}
    (tmp_path / "config.json").write_text(json.dumps({"version": "10", "aliases": {"n": alias}}))

    def mc(action, *words):
        command = [program("mc"), "--config-dir", tmp_path, "event", action, f"n/{bucket}", *words]
        return subprocess.check_output(command, text=True, timeout=60)

    arn, s3 = f"arn:minio:sqs::{bucket}:webhook", cluster.s3(east[0])
    mc("add", arn, "--suffix", ".jpg")
    mc("add", arn, "--suffix", ".jpg", "--ignore-existing")
    assert 'suffix=".jpg"' in mc("ls")
    form = s3.generate_presigned_post(bucket, "a.jpg")
    requests.post(form["url"], form["fields"], files={"file": b"x"}, timeout=60).raise_for_status()
    s3.get_object(Bucket=bucket, Key="a.jpg")["Body"].read()
    wait_until(lambda: len(hook.records) == 2, 30, "both events arrive")
    found = [(one["eventName"], one["userIdentity"]["principalId"]) for one in hook.records]
    assert found == [("ObjectCreated:Post", "root"), ("ObjectAccessed:Get", "root")]
    S3RecordModel.model_validate(hook.records[0])
    mc("rm", arn, "--event", "put,delete,get", "--suffix", ".jpg")
    assert arn not in mc("ls")


def test_cli_updates_notification_target(cluster, east, bucket, hook):
    login = {"username": cluster.report["admin_user"], "password": cluster.report["admin_password"]}
    token = requests.post(f"{east[0]['s3_url']}/api/token/", json=login, timeout=60).json()["token"]
    env = os.environ | {"RS3GW_URL": east[0]["s3_url"], "RS3GW_TOKEN": token}
    for words in (["set", bucket, "--accounts", "*", "--is-enabled", "false"], []):
        command = [sys.executable, "-m", "rs3gw", "targets", *words]
        assert "paused" in subprocess.check_output(command, env=env, text=True, timeout=60)


def test_replicated_object_causes_one_notification_per_region(cluster, east, west, bucket, hook):
    copying = {"name": bucket, "bucket": bucket, "region": "eu-west-1"}
    cluster.api(east[0], "POST", "/api/rules/", copying)
    here, there = cluster.s3(east[0]), cluster.s3(west)
    subscribe(here, rule(bucket, prefix="k"), bucket=bucket)
    here.put_object(Bucket=bucket, Key="first")
    there.get_waiter("object_exists").wait(
        Bucket=bucket, Key="first", WaiterConfig={"Delay": 1, "MaxAttempts": 120}
    )
    assert "QueueConfigurations" not in there.get_bucket_notification_configuration(Bucket=bucket)
    cluster.api(west, "PUT", f"{API}{bucket}/", {"endpoint": hook.url})
    subscribe(there, rule(bucket, prefix="k"), bucket=bucket)
    here.put_object(Bucket=bucket, Key="k")
    wait_for(cluster, [*east, west], bucket, delivered=1, waiting=0)
    cluster.api(east[0], "DELETE", f"/api/rules/{bucket}/")
    found = sorted((one["awsRegion"], one["userIdentity"]["principalId"]) for one in hook.records)
    assert found == [("eu-west-1", "rs3gw:replication"), ("us-east-1", "root")]
    for record in hook.records:
        S3RecordModel.model_validate(record)


def test_events_arrive_once_in_order_despite_node_crash(cluster, east, bucket, hook):
    clients = [cluster.s3(node) for node in east]
    subscribe(clients[0], rule(bucket), bucket=bucket)

    def write(numbers):
        for size in numbers:
            clients[size % 3].put_object(Bucket=bucket, Key="k", Body=b"x" * size)

    write(range(60))
    wait_for(cluster, east, bucket, delivered=60, waiting=0)
    hook.status = 503
    write(range(60, 75))
    wait_for(cluster, east, bucket, state="failing")
    cluster.kill(east[0]["node_id"])
    try:
        hook.status = 200
        wait_for(cluster, east[1:], bucket, delivered=75)
    finally:
        cluster.restart(east[0]["node_id"])
    wait_for(cluster, east, bucket, waiting=0, state="ok")
    assert sizes(hook) == list(range(75))


def test_events_of_unreplicated_writes_keep_order_and_survive_leave(clusters):
    cluster = clusters.get(topology="us-east-1:2", mode="async")
    cluster.wait_healthy()
    nodes = first, second = cluster.in_region("us-east-1")
    clients = [cluster.s3(node) for node in nodes]
    with webhook() as hook:
        cluster.api(first, "PUT", f"{API}hook/", {"endpoint": hook.url})
        clients[0].create_bucket(Bucket="photos")
        subscribe(clients[0], rule("hook", "s3:ObjectCreated:*", "s3:ObjectAccessed:*"))
        wait_for(cluster, nodes, "hook", buckets=["photos"])
        for node in nodes:
            cluster.steer_lanes(node, "pause")
        for size in range(500):
            clients[size % 2].put_object(Bucket="photos", Key="k", Body=b"x" * size)
        wait_for(cluster, nodes, "hook", delivered=500)
        for node in nodes:
            cluster.steer_lanes(node, "resume")
        wait_until(lambda: not any(map(cluster.waiting_events, nodes)), 60, "all is copied")
        hook.status = 503
        # Only the node that answers has the event of a read.
        clients[1].head_object(Bucket="photos", Key="k")
        cluster.manage(second["node_id"], "leave")
        cluster.kill(second["node_id"])
        hook.status = 200
        wait_for(cluster, [first], "hook", delivered=501, waiting=0)
    clusters.end()
    assert sizes(hook) == [*range(500), 499]


def test_async_object_is_readable_on_every_node_when_its_event_arrives(pair):
    nodes = pair.in_region("us-east-1")
    clients = [pair.s3(node) for node in nodes]
    clients[0].create_bucket(Bucket="announced")
    clients[1].get_waiter("bucket_exists").wait(Bucket="announced", WaiterConfig={"Delay": 1})
    with webhook() as hook:
        pair.api(nodes[0], "PUT", f"{API}announced/", {"endpoint": hook.url})
        pair.steer_lanes(nodes[0], "pause")
        try:
            # With the lanes paused, only the acknowledgement can carry the rule to the other node.
            subscribe(clients[0], rule("announced"), bucket="announced")
            clients[1].put_object(Bucket="announced", Key="copied")
            clients[0].put_object(Bucket="announced", Key="held")
            wait_for(pair, nodes[:1], "announced", delivered=1, waiting=1)
        finally:
            pair.steer_lanes(nodes[0], "resume")
        wait_until(lambda: len(hook.records) == 2, 30, "the held event arrives")
        clients[1].head_object(Bucket="announced", Key="held")
        wait_for(pair, nodes, "announced", waiting=0, recovered=0, sent_early=0)


def test_node_that_gets_notification_rule_late_still_notifies_of_its_writes(pair):
    nodes = first, second = pair.in_region("us-east-1")
    clients = [pair.s3(node) for node in nodes]
    clients[0].create_bucket(Bucket="missed")
    # Otherwise the node would fetch the rule before the write.
    pair.api(first, "PUT", "/api/buckets/missed/consistency/", {"read": "local"})
    clients[1].get_waiter("bucket_exists").wait(Bucket="missed", WaiterConfig={"Delay": 1})

    def write():
        with suppress(EndpointConnectionError):
            return clients[1].put_object(Bucket="missed", Key="k", Body=b"x")

    with webhook() as hook:
        pair.steer_lanes(first, "pause")
        pair.kill(second["node_id"])
        try:
            pair.api(first, "PUT", f"{API}missed/", {"endpoint": hook.url})
            subscribe(clients[0], rule("missed"), bucket="missed")
            # It does not get ready while it lacks the rule, but it takes writes.
            pair.start_alone(second["node_id"])
            wait_until(write, 60, "the restarted node takes a write")
        finally:
            pair.steer_lanes(first, "resume")
        wait_for(pair, [second], "missed", recovered=1, delivered=1)
        clients[0].head_object(Bucket="missed", Key="k")
    assert sizes(hook) == [1]
