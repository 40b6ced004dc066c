"""A region with fewer copies than nodes is upgraded, and nothing moves.

From 0.6.0 that happens node by node under load, and from older ones while all nodes are stopped.
"""

import hashlib
from collections import defaultdict
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import MANAGE, LightCluster, wait_until
from tests.helpers.nodes.objects import body_of, put_many, wait_for_bodies
from tests.helpers.nodes.released_code import FORMAT_5, FORMAT_6, FORMAT_7, FORMAT_8, code_of
from tests.helpers.nodes.writers import Writers

BUCKET, BODY_BYTES = "photos", 40_000


def places(region, bodies):
    """Return the nodes that have the file of each of these objects, by its key."""
    nodes = defaultdict(set)
    for node in region.nodes:
        for path in Path(node["data_dir"]).glob("blobs/*/*"):
            nodes[path.name].add(node["node_id"])
    return {key: nodes[hashlib.sha256(body).hexdigest()] for key, body in bodies.items()}


def copies(region, bodies):
    return set(map(len, places(region, bodies).values()))


def upgrade_under_load(region, node):
    """Return what the other nodes have acknowledged meanwhile, in a bucket named after this one."""
    clients = [region.s3(other) for other in region.nodes if other["node_id"] != node["node_id"]]
    with Writers(clients, node["node_id"], size_bytes=BODY_BYTES) as writers:
        writers.write_more(5)
        region.restart(node["node_id"])
        writers.write_more(10)
    assert writers.failures == []
    return writers.acknowledged


def upgrade_node_by_node(region):
    return {node["node_id"]: upgrade_under_load(region, node) for node in region.nodes}


def upgrade_at_once(region):
    region.kill()
    region.command("up", "--detach")
    return {}


@pytest.mark.parametrize(
    ("commit", "old_copies", "upgrade"),
    [
        (FORMAT_5, {2, 3}, upgrade_at_once),
        (FORMAT_6, {2}, upgrade_at_once),
        (FORMAT_7, {2}, upgrade_at_once),
        (FORMAT_8, {2}, upgrade_node_by_node),
    ],
    ids=["0.3.0", "0.4.0", "0.5.0", "0.6.0"],
)
def test_upgrade_moves_nothing_and_drops_only_spare_copies(
    clusters, tmp_path, commit, old_copies, upgrade
):
    clusters.end()
    words, manage = ("--replication-factor", "2"), code_of(commit, tmp_path / "code")
    with LightCluster(topology="us-east-1:3", mode="quorum", words=words, manage=manage) as region:
        first, second = map(region.s3, region.nodes[:2])
        for name in (BUCKET, *(node["node_id"] for node in region.nodes)):
            first.create_bucket(Bucket=name)
        old = {f"old/{n}": body_of(f"old {n}", BODY_BYTES) for n in range(60)}
        put_many(first, BUCKET, old)
        upload = {"Bucket": BUCKET, "Key": "upload"}
        upload["UploadId"] = first.create_multipart_upload(**upload)["UploadId"]
        part = body_of("part", BODY_BYTES)
        tag = first.upload_part(**upload, PartNumber=1, Body=part)["ETag"]
        wait_until(lambda: not region.waiting_events(region.nodes[0]), 30, "all is sent")
        wait_until(lambda: copies(region, old) == old_copies, 90, "the copies are in place")
        before = places(region, old)

        region.manage_file = MANAGE
        written = upgrade(region)
        listed = {"Parts": [{"PartNumber": 1, "ETag": tag}]}
        second.complete_multipart_upload(**upload, MultipartUpload=listed)

        for bucket, bodies in (written | {BUCKET: old | {"upload": part}}).items():
            wait_until(lambda b=bodies: copies(region, b) == {2}, 90, f"two copies in {bucket}")
            for node in region.nodes:
                wait_for_bodies(region.s3(node), bucket, bodies, 30, node["node_id"])
        assert all(nodes <= before[key] for key, nodes in places(region, old).items())
