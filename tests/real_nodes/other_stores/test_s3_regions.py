"""Real nodes that all send one bucket to an S3 endpoint, which knows nothing of them.

The endpoint is the S3 port of a node of another region: to the senders any S3 server.
"""

import random
import threading

from botocore.exceptions import BotoCoreError, ClientError

from tests.helpers.nodes.cluster import wait_until

KEYS = [f"k{number}" for number in range(12)]
WRITES = 40


def shown(client):
    """Return what a bucket shows: {key: bytes}."""
    found = client.list_objects_v2(Bucket="photos").get("Contents", [])
    return {
        entry["Key"]: client.get_object(Bucket="photos", Key=entry["Key"])["Body"].read()
        for entry in found
    }


def write(client, name, rng):
    """Write and delete the same few keys as everybody else."""
    for number in range(WRITES):
        key = rng.choice(KEYS)
        if rng.random() < 0.3:
            client.delete_object(Bucket="photos", Key=key)
        else:
            client.put_object(Bucket="photos", Key=key, Body=f"{name} {number}".encode())


def write_everywhere(cluster, nodes):
    threads = [
        threading.Thread(target=write, args=(cluster.s3(node), node["node_id"], random.Random(n)))
        for n, node in enumerate(nodes)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def test_concurrent_writers_leave_newest_state_at_s3_endpoint(clusters):
    cluster = clusters.get(mode="async", topology="us-east-1:2,eu-west-1:1")
    nodes = cluster.in_region("us-east-1")
    [other] = cluster.in_region("eu-west-1")
    there = cluster.s3(other)
    cluster.s3(nodes[0]).create_bucket(Bucket="photos")
    region = {
        "name": "archive",
        "kind": "s3",
        "endpoints": [other["s3_url"]],
        "access_key": cluster.report["access_key"],
        "secret_key": cluster.report["secret_key"],
        "signing_region": "eu-west-1",
    }
    cluster.api(nodes[0], "POST", "/api/regions/", region)
    rule = {"name": "out", "bucket": "photos", "region": "archive"}
    cluster.api(nodes[0], "POST", "/api/rules/", rule)
    for node in nodes:
        wait_until(
            lambda node=node: cluster.api(node, "GET", "/api/rules/")["results"],
            30,
            f"{node['node_id']} knows the rule",
        )

    def is_same():
        try:
            states = [shown(cluster.s3(node)) for node in (*nodes, other)]
        except BotoCoreError, ClientError:
            return False
        return all(state == states[0] for state in states)

    write_everywhere(cluster, nodes)
    wait_until(is_same, 90, "the endpoint shows what the region holds")

    # One node alone goes on sending, without another one that could tell it what is new.
    for node in nodes[1:]:
        cluster.command("pause", "--node", node["node_id"])
    write(cluster.s3(nodes[0]), "alone", random.Random(7))
    cluster.s3(nodes[0]).put_object(Bucket="photos", Key="only", Body=b"copied at once")

    def is_there():
        found = there.list_objects_v2(Bucket="photos").get("Contents", [])
        return "only" in {entry["Key"] for entry in found}

    wait_until(is_there, 60, "a node that is alone copies what it is given")
    for node in nodes[1:]:
        cluster.command("resume", "--node", node["node_id"])
    write_everywhere(cluster, nodes)
    wait_until(is_same, 150, "the endpoint shows what the region holds after all")
