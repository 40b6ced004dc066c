"""Large bodies at every provider: only verified uploads count as stored."""

import hashlib
import os

import pytest

from replication.log.writes import bucket_writes, object_writes
from rs3gw.bodies import body_reads
from rs3gw.common import process_state
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.storage import checks, endpoint_features
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, body_locations, s3_bodies, s3_body_client
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import BodyStoreRefused
from tests.integration.replication.regions.s3_endpoints.standins import PROVIDERS, StandIn

MIB = 2**20
DATA = os.urandom(300_000)


@pytest.fixture
def keep(node, settings):
    """Let this node keep its bodies at a stand-in of a provider."""
    servers = []

    def at(name):
        server = StandIn(PROVIDERS[name])
        server.buckets["bodies"] = {}
        servers.append(server)
        settings.RS3GW_BODY_STORE = "s3"
        settings.RS3GW_BODY_ENDPOINT = BodyEndpoint(
            bucket="bodies", url=server.url, access_key="RSKEY", secret_key="0" * 30
        )
        process_state.reset()
        return server

    yield at
    process_state.reset()
    for server in servers:
        server.close()


def put(key, data):
    bucket = bucket_writes.create_bucket(name=f"b-{key}")
    body = blobs.stage([data])
    return object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())


def read(entry):
    return b"".join(body_reads.open_body(entry))


def stored_bodies(server):
    found = server.buckets["bodies"].items()
    return {key.rpartition("/")[2]: rows[-1].body for key, rows in found if rows and "/b" in key}


@pytest.mark.parametrize("name", PROVIDERS)
def test_bodies_of_any_size_are_stored_at_every_provider(keep, monkeypatch, name):
    server = keep(name)
    monkeypatch.setattr(s3_body_client, "PART_BYTES", 5 * MIB)
    large = os.urandom(11 * MIB)
    server.lost_answers = ["CompleteMultipartUpload"]
    entries = {data: put(key, data) for key, data in (("small", DATA), ("large", large))}
    assert [read(entry) == data for data, entry in entries.items()] == [True, True]
    assert set(stored_bodies(server)) == {
        entry.sha256 or hashlib.sha256(large).hexdigest() for entry in entries.values()
    }
    assert not any(blobs.file_path(entry.sha256).exists() for entry in entries.values())
    assert endpoint_features.read(server.url).sha256 == (name != "B2")
    asked = server.asked.count("PutObject")
    put("next", DATA[1:])
    assert server.asked.count("PutObject") == asked + 1
    monkeypatch.setattr("sys.argv", ["manage.py", "check"])
    assert checks.check_body_endpoint(None) == []


@pytest.mark.parametrize("size_bytes", [300_000, 11 * MIB])
def test_corrupt_file_is_not_uploaded(keep, monkeypatch, tmp_path, size_bytes):
    server = keep("B2")
    monkeypatch.setattr(s3_body_client, "PART_BYTES", 5 * MIB)
    data = os.urandom(size_bytes)
    sha256 = hashlib.sha256(data).hexdigest()
    rotten = tmp_path / "rotten"
    rotten.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
    with pytest.raises(BodyStoreRefused):
        s3_bodies.upload(sha256, data_folder(), rotten)
    assert stored_bodies(server) == {}
    rotten.unlink()


@pytest.mark.parametrize("name", ["amazon", "amazon with KMS", "B2"])
def test_body_corrupted_by_endpoint_stays_local(keep, name):
    server = keep(name)
    put("first", DATA[2:])
    server.damage = lambda _, body: bytes([body[0] ^ 1]) + body[1:]
    entry = put("damaged", DATA)
    assert read(entry) == DATA
    assert body_locations.confirm(entry.sha256)
    assert entry.sha256 not in stored_bodies(server)
