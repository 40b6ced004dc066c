"""Real nodes receive a large body while the client is still sending it."""

import hashlib
import os
import socket
from pathlib import Path
from urllib.parse import urlsplit

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import read
from tests.tools.bench.requests import request

MIB = 2**20
SECONDS = 30


def _arriving(nodes):
    """Return the nodes that have a temporary file."""
    return [node for node in nodes if any(Path(node["data_dir"], "incoming").glob("*"))]


def _has_file(node, data):
    return any(Path(node["data_dir"], "blobs").glob(f"*/{hashlib.sha256(data).hexdigest()}"))


def test_holders_receive_a_signed_body_while_it_arrives_and_drop_a_broken_one(
    cluster, east, bucket
):
    cluster.wait_healthy()
    port, others = urlsplit(east[0]["s3_url"]).port, east[1:]
    keys = cluster.report["access_key"], cluster.report["secret_key"]
    broken, whole = os.urandom(8 * MIB), os.urandom(8 * MIB)

    with socket.create_connection(("127.0.0.1", port), SECONDS) as client:
        put = request(port, "PUT", bucket, "broken", body=broken, keys=keys, signs_payload=True)
        client.sendall(put[:-1])
        wait_until(lambda: _arriving(others), SECONDS, "a holder receives the body")
    wait_until(lambda: not _arriving(east), SECONDS, "all nodes discard the body")

    with socket.create_connection(("127.0.0.1", port), SECONDS) as client:
        put = request(port, "PUT", bucket, "whole", body=whole, keys=keys, signs_payload=True)
        client.sendall(put[: 4 * MIB])
        holders = wait_until(lambda: _arriving(others), SECONDS, "a holder receives the body")
        client.sendall(put[4 * MIB :])
        assert client.recv(12, socket.MSG_WAITALL) == b"HTTP/1.1 200"

    assert any(_has_file(node, whole) for node in others)
    assert not any(_has_file(node, broken) for node in east)
    wait_until(lambda: read(cluster.s3(holders[0]), bucket, "whole") == whole, SECONDS, "a read")
