"""A returning node serves no stale data, and becomes ready once it has caught up."""

import os
import signal
import time

import pytest
import requests
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import list_all, put_many, read
from tests.helpers.server_process import is_running

SETTLE_SECONDS = 60
PAUSE_SECONDS = 3.0
BEFORE = {f"before-{number:02}": b"old" for number in range(10)}
MEANWHILE = {f"meanwhile-{number:02}": b"new" for number in range(60)}


def readiness(node):
    """Return what a load balancer hears from a node."""
    answer = requests.get(node["s3_url"] + "/healthz/ready", timeout=10)
    return answer.status_code, answer.text


def is_up(node):
    """Return whether the web process answers."""
    return requests.get(node["s3_url"] + "/healthz/live", timeout=5).ok


def refusal(call, **arguments):
    """Return the error that an answer must be."""
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response


def two_buckets(pair, name):
    """Make two buckets with objects that both nodes have; reads of the second ask a majority."""
    buckets = [f"{name}-local", f"{name}-careful"]
    writer = pair.s3(pair.nodes[0])
    for bucket in buckets:
        writer.create_bucket(Bucket=bucket)
        put_many(writer, bucket, BEFORE)
    path = f"/api/buckets/{buckets[1]}/consistency/"
    pair.api(pair.nodes[0], "PUT", path, {"read": "quorum"})
    wait_until(
        lambda: pair.waiting_events(pair.nodes[0]) == 0,
        SETTLE_SECONDS,
        "the second node has both buckets",
    )
    return buckets


@pytest.mark.parametrize("absence", ["restart", "pause"])
def test_returning_node_serves_no_stale_data(pair, absence):
    first, second = pair.nodes
    buckets = two_buckets(pair, absence)
    writer, reader = pair.s3(first), pair.s3(second)
    pair.command("kill" if absence == "restart" else "pause", "--node", second["node_id"])
    gone_at = time.monotonic()
    # What is lacking comes when the test says so.
    pair.steer_lanes(first, "pause")
    for bucket in buckets:
        put_many(writer, bucket, {**MEANWHILE, "before-00": b"newer"})
    if absence == "restart":
        pair.start_alone(second["node_id"])
    else:
        wait_until(
            lambda: time.monotonic() - gone_at > PAUSE_SECONDS,
            SETTLE_SECONDS,
            "the pause is long enough to be noticed",
        )
        pair.command("resume", "--node", second["node_id"])
    wait_until(lambda: is_up(second), SETTLE_SECONDS, "the second node answers")

    for bucket in buckets:
        for call in (reader.list_objects_v2, reader.list_object_versions):
            refused = refusal(call, Bucket=bucket)
            assert refused["Error"]["Code"] == "ServiceUnavailable"
            assert refused["ResponseMetadata"]["HTTPHeaders"]["retry-after"] == "1"
        assert read(reader, bucket, "before-00") == b"newer"
        assert reader.head_object(Bucket=bucket, Key="before-00")["ContentLength"] == 5
        assert read(reader, bucket, "meanwhile-01") == b"new"
    wait_until(
        lambda: "changes that us-east-1-1 has" in readiness(second)[1],
        SETTLE_SECONDS,
        "the second node says what it waits for",
    )
    assert readiness(second)[0] == 503

    pair.steer_lanes(first, "resume")
    wait_until(lambda: readiness(second) == (200, "ok"), SETTLE_SECONDS, "the second node is ready")
    for bucket in buckets:
        assert set(list_all(reader, bucket)) == {*BEFORE, *MEANWHILE}
        assert read(reader, bucket, "before-00") == b"newer"


def test_node_keeps_serving_when_peer_stops_with_unsent_changes(pair):
    first, second = pair.nodes
    bucket, _ = two_buckets(pair, "stop")
    pair.steer_lanes(second, "pause")
    put_many(pair.s3(second), bucket, {"unsent": b"new"})
    web = pair.status_of(second["node_id"])["pids"]["web"]
    os.kill(web, signal.SIGTERM)
    wait_until(lambda: not is_running(web), SETTLE_SECONDS, "the second node has stopped")
    try:
        wait_until(lambda: read(pair.s3(first), bucket, "before-00") == b"old", 10, "reads go on")
    finally:
        pair.restart(second["node_id"])
        pair.steer_lanes(second, "resume")
    wait_until(lambda: read(pair.s3(first), bucket, "unsent"), SETTLE_SECONDS, "the change arrives")
