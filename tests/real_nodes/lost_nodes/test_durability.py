"""Five real nodes with factor 3 in quorum mode keep what their status promises."""

import hashlib
import io
import signal
from pathlib import Path

from boto3.s3.transfer import TransferConfig

from rs3gw.server.devcluster import control, state
from tests.helpers.nodes.cluster import LightCluster
from tests.helpers.nodes.objects import body_of, read

PART_BYTES = 5 * 2**20
# The failure detector stays out of it: the writes themselves must get around a holder.
SETTINGS = {"RS3GW_HEARTBEAT_TIMEOUT": "120s", "RS3GW_WRITE_TIMEOUT": "60s"}


def copies(nodes, body):
    name = hashlib.sha256(body).hexdigest()
    return sum(any(Path(n["env"]["RS3GW_DATA_DIR"]).glob(f"blobs/*/{name}")) for n in nodes)


def write_each_kind(five, nodes, label):
    """Put and upload in parts; check that these nodes have three copies at each answer."""
    first, second = five.s3(nodes[0]), five.s3(nodes[1])
    written = {}
    for number, size in enumerate([50_000] * 4 + [PART_BYTES]):
        key = f"{label}-{number}"
        body = written[key] = body_of(key, size)
        first.put_object(Bucket="safe", Key=key, Body=body)
        assert copies(nodes, body) >= 3
    body = written[label] = body_of(label, PART_BYTES + 50_000)
    parts = TransferConfig(multipart_threshold=PART_BYTES, multipart_chunksize=PART_BYTES)
    second.upload_fileobj(io.BytesIO(body), "safe", label, Config=parts)
    assert min(copies(nodes, body[:PART_BYTES]), copies(nodes, body[PART_BYTES:])) >= 3
    return written


def test_five_nodes_with_factor_three_lose_no_write_and_accept_more_without_two():
    words = ["--replication-factor", "3"]
    with LightCluster(topology="us-east-1:5", words=words, settings=SETTINGS) as five:
        five.wait_healthy()
        killed, frozen, *left = five.nodes
        promised = five.api(killed, "GET", "/api/cluster/status")["durability"]
        assert promised["nodes_without_data_loss"] == promised["nodes_without_refusing_writes"] == 2
        five.s3(killed).create_bucket(Bucket="safe")
        before = write_each_kind(five, five.nodes, "before")

        five.kill(killed["node_id"])
        control.send_signal(state.load(five.directory)["nodes"][1], signal.SIGSTOP)
        after = write_each_kind(five, left, "after")
        five.kill(frozen["node_id"])

        for number in range(5):
            source = {"Bucket": "safe", "Key": f"before-{number}"}
            body = after[f"copy-{number}"] = before[source["Key"]]
            node = min(left, key=lambda one, body=body: copies([one], body))
            five.s3(node).copy_object(Bucket="safe", Key=f"copy-{number}", CopySource=source)
            assert copies(left, body) == 3
        for s3 in map(five.s3, left):
            assert all(read(s3, "safe", key) == body for key, body in (before | after).items())
