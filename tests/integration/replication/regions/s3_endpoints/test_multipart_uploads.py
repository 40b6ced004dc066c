"""Replicating large objects: part boundaries are kept and no part is sent twice."""

import os

import pytest
from botocore.exceptions import EndpointConnectionError

from replication.models import ForeignUpload
from replication.regions.s3_endpoints import core
from tests.helpers.answers import watch_s3
from tests.helpers.servers import wait_until
from tests.integration.replication.multipart_objects import put_in_parts
from tests.integration.replication.regions.s3_endpoints.servers import rclone

MIB = 2**20


@pytest.fixture
def small_pieces(monkeypatch):
    monkeypatch.setattr(core, "SINGLE_BYTES_MAX", 6 * MIB)
    monkeypatch.setattr(core, "PIECE_BYTES", 5 * MIB)


def test_multipart_replica_keeps_part_boundaries_and_etag(far):
    parts = {2: os.urandom(5 * MIB + 7), 5: os.urandom(6 * MIB), 9: b"end"}
    entry = put_in_parts(far, "film", parts)
    single = put_in_parts(far, "short", {1: b"only"})
    far.send()
    assert far.waiting() == []
    found = far.head("film")
    assert found["ETag"].strip('"') == entry.etag
    assert found["ETag"].strip('"').endswith("-3")
    assert found["ContentType"] == "text/x"
    assert far.read("film") == b"".join(parts.values())
    assert far.head("short")["ETag"].strip('"') == single.etag


def test_rclone_reads_identical_bytes_from_destination(far, server):
    small, large = os.urandom(1000), os.urandom(6 * MIB)
    far.put("dir/small", small)
    put_in_parts(far, "dir/large", {1: large, 2: b"end"})
    far.send()
    listed = rclone(server, "lsf", "-R", f"far:{far.bucket.name}").decode().split()
    assert sorted(listed) == ["dir/", "dir/large", "dir/small"]
    assert rclone(server, "cat", f"far:{far.bucket.name}/dir/small") == small
    assert rclone(server, "cat", f"far:{far.bucket.name}/dir/large") == large + b"end"


@pytest.mark.usefixtures("small_pieces")
def test_upload_resumes_after_server_restart(far, server, monkeypatch):
    data = os.urandom(17 * MIB)
    far.put("big", data)
    sent, parts_max = [], 2

    def count(request):
        if len(sent) == parts_max:
            raise EndpointConnectionError(endpoint_url=server.url)
        sent.append(request["query_string"]["partNumber"])

    watch_s3(monkeypatch, "UploadPart", before=count)
    far.send()
    assert sent == [1, 2]
    assert far.head("big") is None
    server.stop()
    server.start()

    def arrives():
        # The region is left alone for a moment after it did not answer.
        far.send()
        return far.head("big") is not None

    parts_max = None
    wait_until(arrives, seconds=60, what="the rest arrives")
    assert sent == [1, 2, 3, 4]
    assert far.read("big") == data
    assert far.waiting() == []
    assert not ForeignUpload.objects.exists()


@pytest.mark.usefixtures("small_pieces")
def test_upload_superseded_by_later_write_is_aborted(far, monkeypatch):
    far.put("big", os.urandom(11 * MIB))
    later = [b"small now"]
    watch_s3(monkeypatch, "UploadPart", before=lambda _: later and far.put("big", later.pop()))
    far.send()
    far.retry()
    assert far.read("big") == b"small now"
    assert far.waiting() == []
    assert not ForeignUpload.objects.exists()
    listed = far.client.list_multipart_uploads(Bucket=far.bucket.name)
    assert not listed.get("Uploads")
