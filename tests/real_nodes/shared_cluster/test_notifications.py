"""Real nodes send each event once and in order, also while some of them fail."""

import json
import os
import subprocess
import sys

import pytest
import requests
from aws_lambda_powertools.utilities.parser.models import S3RecordModel

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.notification_targets import API, sizes, wait_for
from tests.helpers.programs import program
from tests.helpers.webhooks import rule, subscribe, webhook


@pytest.fixture
def hook(cluster, east, bucket):
    """A webhook as a target with the name of the bucket."""
    cluster.wait_healthy()
    with webhook() as server:
        cluster.api(east[0], "PUT", f"{API}{bucket}/", {"endpoint": server.url})
        yield server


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
