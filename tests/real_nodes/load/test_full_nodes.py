"""Real nodes with small disks: a full one passes bodies on, and a full region says that it is."""

import io
import os
import tarfile
from itertools import count
from pathlib import Path

import pytest
import requests
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError

from tests.helpers.nodes.cluster import LightCluster, wait_until
from tests.helpers.nodes.objects import (
    different_keys,
    digest,
    list_all,
    put_many,
    read,
    wait_for_bodies,
)

MIB = 2**20
# The disks are small from the start: a node whose disk shrinks keeps its share of the objects.
SETTINGS = {
    "PYTHONPATH": str(Path(__file__).parents[2] / "helpers/nodes/full_disk"),
    "SMALL_DISK_BYTES": str(2000 * MIB),
}
MODES = ["async", "quorum", "sync"]
_numbers = count()


def folder(node):
    return Path(node["env"]["RS3GW_DATA_DIR"])


def leave_room(node, room_bytes):
    """Fill a node's disk until it has so much room besides its reserve of 5 %."""
    ballast = folder(node) / "ballast"
    ballast.write_bytes(b"")
    files = [*folder(node).glob("blobs/*/*"), *folder(node).glob("trash/*")]
    os.truncate(ballast, 1900 * MIB - sum(one.stat().st_size for one in files) - room_bytes)


def copies(nodes, body):
    name = digest(body)
    return sum((folder(node) / "blobs" / name[:2] / name).exists() for node in nodes)


def seen_with_room(cluster, node):
    members = cluster.api(node, "GET", "/api/cluster/nodes")["nodes"]
    return {one["node_id"] for one in members if (one["disk_free_bytes"] or 0) > 500 * MIB}


@pytest.fixture(scope="module")
def cluster():
    with LightCluster(words=["--replication-factor", "2"], settings=SETTINGS) as running:
        running.wait_healthy()
        yield running


@pytest.fixture
def nodes(cluster):
    """The three nodes of a region, of which the first is full."""
    found = cluster.in_region("us-east-1")
    for node, room_bytes in zip(found, [-MIB, 1000 * MIB, 1000 * MIB], strict=True):
        leave_room(node, room_bytes)
    # The test before may have filled the disks, and nodes go by the room that they last heard of.
    with_room = {node["node_id"] for node in found[1:]}
    wait_until(
        lambda: all(seen_with_room(cluster, node) >= with_room for node in found),
        60,
        "the news of the free disks",
    )
    return found


@pytest.fixture(params=MODES)
def bucket(request, cluster, nodes):
    name = f"room-{next(_numbers)}"
    cluster.s3(nodes[0]).create_bucket(Bucket=name)
    path = f"/api/buckets/{name}/consistency/"
    cluster.api(nodes[0], "PUT", path, {"write": request.param})
    return name


def archive_of(name, body):
    member, data = tarfile.TarInfo(name), io.BytesIO()
    member.size = len(body)
    with tarfile.open(fileobj=data, mode="w") as archive:
        archive.addfile(member, io.BytesIO(body))
    return data.getvalue()


def test_full_node_takes_every_kind_of_upload(cluster, nodes, bucket):
    s3 = cluster.s3(nodes[0])
    bodies = {str(size): os.urandom(size) for size in (50_000, MIB, 2 * MIB, 9 * MIB)}
    put_many(s3, bucket, bodies | {"small": b"small"})
    bodies |= {"form": os.urandom(3 * MIB), "packed": os.urandom(2 * MIB)}
    form = s3.generate_presigned_post(bucket, "form")
    requests.post(
        form["url"], form["fields"], files={"file": bodies["form"]}, timeout=90
    ).raise_for_status()
    archive, extract = archive_of("packed", bodies["packed"]), {"snowball-auto-extract": "true"}
    s3.put_object(Bucket=bucket, Key="tar", Body=archive, Metadata=extract)
    for key, options in {"copy": {}, "sealed": {"ServerSideEncryption": "AES256"}}.items():
        s3.copy_object(Bucket=bucket, Key=key, CopySource=f"{bucket}/form", **options)
        bodies[key] = bodies["form"]
    parts = [os.urandom(5 * MIB) for _ in range(6)]
    config = TransferConfig(multipart_threshold=5 * MIB, multipart_chunksize=5 * MIB)
    s3.upload_fileobj(io.BytesIO(b"".join(parts)), bucket, "parts", Config=config)

    files = [*bodies.values(), *parts]
    wait_until(lambda: all(copies(nodes[1:], one) == 2 for one in files), 60, "two copies")
    bodies |= {"small": b"small", "parts": b"".join(parts)}
    assert not different_keys(s3, bucket, bodies)
    assert requests.get(f"{nodes[0]['s3_url']}/healthz/ready", timeout=30).ok


def test_full_holder_gets_the_events_and_another_node_the_bodies(cluster, nodes, bucket):
    bodies = {str(n): os.urandom(size) for n, size in enumerate([50_000, 2 * MIB] * 6)}
    put_many(cluster.s3(nodes[1]), bucket, bodies)

    wait_until(lambda: not cluster.waiting_events(nodes[1]), 60, "empty lanes")
    wait_until(lambda: all(copies(nodes[1:], one) == 2 for one in bodies.values()), 90, "copies")
    assert not different_keys(cluster.s3(nodes[0]), bucket, bodies)


def test_another_region_delivers_through_a_full_node(cluster, nodes):
    [west] = cluster.in_region("eu-west-1")
    cluster.api(west, "PATCH", "/api/regions/us-east-1/", {"endpoints": [nodes[0]["cluster_url"]]})
    cluster.s3(west).create_bucket(Bucket="far")
    cluster.api(
        west, "POST", "/api/rules/", {"name": "far", "bucket": "far", "region": "us-east-1"}
    )
    bodies = {str(size): os.urandom(size) for size in (10, 50_000, 3 * MIB, 20 * MIB)}
    put_many(cluster.s3(west), "far", bodies)

    wait_for_bodies(cluster.s3(nodes[0]), "far", bodies, 90, "the full node")


def test_another_region_delivers_an_object_that_fits_on_no_single_node(cluster, nodes):
    [west] = cluster.in_region("eu-west-1")
    placed = cluster.api(nodes[0], "GET", "/api/cluster/placement/map/")["nodes"]
    assert [round(node["share_percent"]) for node in placed] == [67, 67, 67]
    for node in nodes:
        leave_room(node, 90 * MIB)
    cluster.s3(west).create_bucket(Bucket="films")
    rule = {"name": "films", "bucket": "films", "region": "us-east-1"}
    cluster.api(west, "POST", "/api/rules/", rule)
    parts = [os.urandom(5 * MIB) for _ in range(20)]
    config = TransferConfig(multipart_threshold=5 * MIB, multipart_chunksize=5 * MIB)
    cluster.s3(west).upload_fileobj(io.BytesIO(b"".join(parts)), "films", "long", Config=config)

    wait_for_bodies(cluster.s3(nodes[0]), "films", {"long": b"".join(parts)}, 90, "the small nodes")
    wait_until(lambda: all(copies(nodes, one) == 2 for one in parts), 90, "two copies")


def test_full_region_refuses_writes_until_it_has_room_again(cluster, nodes, bucket):
    clients, kept = [cluster.s3(node) for node in nodes], os.urandom(50_000)

    def refusal(s3, key, size_bytes=50_000):
        try:
            s3.put_object(Bucket=bucket, Key=key, Body=os.urandom(size_bytes))
        except ClientError as error:
            return error.response["Error"]["Message"]
        return ""

    put_many(clients[0], bucket, {"kept": kept, "old": kept})
    leave_room(nodes[1], -MIB)
    for s3 in clients:
        wait_until(lambda s3=s3: refusal(s3, "probe"), 60, "the news of the full disk")
        for size_bytes in (50_000, 5 * MIB):
            assert "This region is full" in refusal(s3, "kept", size_bytes)
        assert read(s3, bucket, "kept") == kept
    clients[0].delete_object(Bucket=bucket, Key="old")
    assert "old" not in list_all(clients[1], bucket)

    leave_room(nodes[1], 1000 * MIB)
    for s3 in clients:
        wait_until(lambda s3=s3: not refusal(s3, "new"), 60, "a write")
