"""Another region has one address, and each connection to it ends at the next node."""

import os

import pytest

from tests.helpers.nodes.balancer import Balancer
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read

BUCKET = "films"
REGION = "/api/regions/us-east-1/"


@pytest.fixture
def balancer(cluster, east, west):
    """It stands before the cluster ports of us-east-1, for eu-west-1."""
    with Balancer(east, port_offset=1) as running:
        cluster.api(west, "PATCH", REGION, {"endpoints": [running.url]})
        yield running
        cluster.api(west, "PATCH", REGION, {"endpoints": [node["cluster_url"] for node in east]})


def test_pieces_of_bodies_meet_at_one_node(cluster, east, west, balancer):
    def delivered_bytes():
        lanes = cluster.api(west, "GET", "/api/lanes/?destination=us-east-1")["results"]
        return sum(lane["bytes_delivered"] for lane in lanes)

    near, far, before_bytes = cluster.s3(west), cluster.s3(east[0]), delivered_bytes()
    near.create_bucket(Bucket=BUCKET)
    bodies = {str(size): os.urandom(size) for size in (100_000, 3_000_000, 40_000_000)}
    for key, body in bodies.items():
        near.put_object(Bucket=BUCKET, Key=key, Body=body)
    rule = {"name": "films", "bucket": BUCKET, "region": "us-east-1"}
    cluster.api(west, "POST", "/api/rules/", rule)

    for key, body in bodies.items():
        assert wait_until(lambda key=key: read(far, BUCKET, key), 90, key) == body
    assert sum(served > 0 for served in balancer.served.values()) > 1
    assert delivered_bytes() - before_bytes < 55_000_000
