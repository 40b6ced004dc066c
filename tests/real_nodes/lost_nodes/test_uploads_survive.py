"""Unfinished uploads on three real nodes, of which one fails and returns, and another leaves."""

from collections import Counter
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import LightCluster, wait_until
from tests.helpers.nodes.objects import body_of, read

SECONDS = 90
BUCKET = "uploads"
PART_BYTES = 5 * 2**20


@pytest.fixture
def region(mode):
    words = ("--replication-factor", "2")
    with LightCluster(topology="us-east-1:3", mode=mode, words=words) as running:
        running.wait_healthy()
        running.s3(running.nodes[0]).create_bucket(Bucket=BUCKET)
        yield running


class Upload:
    """Three large parts and a small one, all sent to one node."""

    def __init__(self, s3, key, **options):
        self.at = {"Bucket": BUCKET, "Key": key}
        self.at["UploadId"] = s3.create_multipart_upload(**self.at, **options)["UploadId"]
        self.bodies = [*(body_of(f"{key} {n}", PART_BYTES) for n in range(3)), key.encode()]
        self.parts = [
            {"PartNumber": n, "ETag": s3.upload_part(**self.at, PartNumber=n, Body=body)["ETag"]}
            for n, body in enumerate(self.bodies, start=1)
        ]

    def complete_at(self, s3):
        assert len(s3.list_parts(**self.at)["Parts"]) == len(self.parts)
        s3.complete_multipart_upload(**self.at, MultipartUpload={"Parts": self.parts})
        assert read(s3, BUCKET, self.at["Key"]) == b"".join(self.bodies)


def _copies(nodes):
    return Counter(
        path.name for node in nodes for path in Path(node["data_dir"], "blobs").glob("*/*")
    )


def _wait_for_two_copies(nodes, count):
    wait_until(lambda: list(_copies(nodes).values()) == [2] * count, SECONDS, "two of each part")


@pytest.mark.parametrize("mode", ["quorum", "async"])
def test_parts_keep_their_copies_and_completing_moves_none(region, mode):
    nodes = first, second, third = region.nodes
    early = Upload(region.s3(third), "early", ServerSideEncryption="AES256")
    _wait_for_two_copies(nodes, 3)

    region.kill(third["node_id"])
    early.complete_at(region.s3(first))
    # In async mode one of the two may have been a spare, with a holder still fetching.
    assert mode == "async" or list(_copies(nodes).values()) == [2] * 3

    missed = Upload(region.s3(first), "missed")
    region.restart(third["node_id"])
    region.wait_healthy()
    _wait_for_two_copies(nodes, 6)

    last = Upload(region.s3(first), "last", ServerSideEncryption="AES256")
    region.api(first, "POST", f"/api/cluster/nodes/{first['node_id']}/leave", {})
    wait_until(lambda: len(region.members_seen(second)) == 2, SECONDS, "the node has left")
    region.kill(first["node_id"])
    missed.complete_at(region.s3(third))
    last.complete_at(region.s3(second))
    _wait_for_two_copies([second, third], 9)
    wait_until(
        lambda: "Uploads" not in region.s3(third).list_multipart_uploads(Bucket=BUCKET),
        SECONDS,
        "the node that was away learns of the completion",
    )
