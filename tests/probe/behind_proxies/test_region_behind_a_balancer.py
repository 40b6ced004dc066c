"""Another region has one address, and each connection to it ends at the next node."""

import os

from tests.probe.balancer import Balancer
from tests.probe.cluster import LightCluster, wait_until
from tests.probe.objects import read

BUCKET = "films"


def test_pieces_of_bodies_meet_at_one_node():
    with LightCluster(topology="us-east-1:1,eu-west-1:2", mode="async") as cluster:
        cluster.wait_healthy("eu-west-1")
        east, *west = cluster.nodes
        near, far = cluster.s3(east), cluster.s3(west[0])
        s3_port = int(west[0]["s3_url"].rpartition(":")[2])
        offset = int(west[0]["env"]["RS3GW_CLUSTER_PORT"]) - s3_port
        with Balancer(west, port_offset=offset) as balancer:
            cluster.api(east, "PATCH", "/api/regions/eu-west-1/", {"endpoints": [balancer.url]})
            near.create_bucket(Bucket=BUCKET)
            bodies = {str(size): os.urandom(size) for size in (100_000, 3_000_000, 40_000_000)}
            for key, body in bodies.items():
                near.put_object(Bucket=BUCKET, Key=key, Body=body)

            rule = {"name": "films", "bucket": BUCKET, "region": "eu-west-1"}
            cluster.api(east, "POST", "/api/rules/", rule)

            wait_until(lambda: far.list_buckets()["Buckets"], 90, "the bucket arrives")
            for key, body in bodies.items():
                assert wait_until(lambda key=key: read(far, BUCKET, key), 90, key) == body
            assert all(balancer.served.values())
            lanes = cluster.api(east, "GET", "/api/lanes/?destination=eu-west-1")["results"]
            assert sum(lane["bytes_delivered"] for lane in lanes) < 55_000_000
