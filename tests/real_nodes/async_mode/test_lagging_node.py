"""A node that knows it lags queries its peers before reporting a key as missing."""

import re

import pytest
import requests
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import body_of, list_all, read

BODY = body_of("behind", 200_000)
SETTLE_SECONDS = 60
ASKED = re.compile(r'^rs3gw_missing_asked_total\{.*what="key"\} (\S+)', re.MULTILINE)


def peer_lookup_count(cluster, node):
    """Return how often a node has asked others for a key."""
    page = cluster.request(node, "GET", "/metrics")
    return sum(float(count) for count in ASKED.findall(page.text))


def queries_peers(cluster, node):
    """Return whether a node asks others for a key that nobody has."""
    before = peer_lookup_count(cluster, node)
    assert read(cluster.s3(node), "late", "none") is None
    return peer_lookup_count(cluster, node) > before


def test_lagging_node_reads_missed_writes_from_peers(pair):
    first, second = pair.nodes
    pair.kill(second["node_id"])
    writer = pair.s3(first)
    writer.create_bucket(Bucket="late")
    pair.api(first, "PUT", "/api/buckets/late/consistency/", {"read": "local"})
    writer.put_object(Bucket="late", Key="away", Body=BODY)
    pair.steer_lanes(first, "pause")
    pair.start_alone(second["node_id"])
    reader = pair.s3(second)
    live = second["s3_url"] + "/healthz/live"
    wait_until(lambda: requests.get(live, timeout=5).ok, SETTLE_SECONDS, "the second node answers")

    assert read(reader, "late", "away") == BODY
    with pytest.raises(ClientError) as caught:
        reader.get_object(Bucket="nowhere", Key="away")
    assert caught.value.response["Error"]["Code"] == "NoSuchBucket"

    pair.steer_lanes(first, "resume")
    wait_until(
        lambda: not queries_peers(pair, second), SETTLE_SECONDS, "the second node lacks nothing"
    )

    pair.steer_lanes(first, "pause")
    writer.put_object(Bucket="late", Key="cut-off", Body=b"small")
    assert set(list_all(reader, "late")) == {"away"}
    wait_until(
        lambda: read(reader, "late", "cut-off") == b"small",
        SETTLE_SECONDS,
        "the second node knows that it is behind",
    )
    assert queries_peers(pair, second)
    pair.steer_lanes(first, "resume")
    wait_until(
        lambda: not queries_peers(pair, second), SETTLE_SECONDS, "the second node lacks nothing"
    )
