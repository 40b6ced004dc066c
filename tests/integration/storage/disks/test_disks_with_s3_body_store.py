"""A disk hangs while its files are sent to an S3 body store."""

import os

import pytest

from rs3gw.common import process_state
from rs3gw.common.environment.body_endpoint import BodyEndpoint
from rs3gw.storage.disks import blobs, disk_list, move_bodies, s3_bodies, s3_body_client
from rs3gw.storage.errors import StorageFull
from tests.helpers.servers import wait_until
from tests.integration.replication.regions.s3_endpoints.standins import PROVIDERS, StandIn
from tests.integration.storage.disks.disk_helpers import checked, entry, files_on, put, read
from tests.integration.storage.disks.faulty_reads import FaultyReads

MIB = 2**20


@pytest.fixture
def reads(mounts, settings, monkeypatch):
    server, made = StandIn(PROVIDERS["amazon"]), FaultyReads(monkeypatch)
    server.buckets["bodies"] = {}
    settings.RS3GW_BODY_ENDPOINT = BodyEndpoint(
        bucket="bodies", url=server.url, access_key="RSKEY", secret_key="0" * 30
    )
    process_state.reset()
    yield made
    made.release()
    process_state.reset()
    server.close()


def write_only_to(mount, mounts):
    for other in mounts:
        disk_list.update_disk(checked(other).id, use="in_use" if other == mount else "draining")


@pytest.mark.parametrize("size_bytes", [2 * MIB, 6 * MIB])
def test_upload_from_hanging_disk_fails_and_blames_the_disk(
    mounts, reads, settings, monkeypatch, size_bytes
):
    monkeypatch.setattr(s3_body_client, "PART_BYTES", 5 * MIB)
    settings.RS3GW_BODY_STORE = "s3"
    body = blobs.stage([os.urandom(size_bytes)])
    reads.folder, reads.after_bytes = body.folder.root, size_bytes - 1
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 0.3
    with pytest.raises(StorageFull, match="the disk does not answer"):
        body.install()
    assert disk_list.find(body.folder.id).state == "hanging"
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 20.0
    assert put("next", os.urandom(size_bytes)) == read("next")


def test_move_to_body_store_skips_hanging_disk(mounts, reads, settings, monkeypatch):
    for mount in mounts[:2]:
        write_only_to(mount, mounts)
        put(mount.name)
    reads.folder, settings.RS3GW_BODY_STORE = mounts[0], "s3"
    upload = s3_bodies.upload

    def upload_with_timeout(sha256, *arguments):
        settings.RS3GW_DISK_TIMEOUT_SECONDS = 0.3 if sha256 == entry("a").sha256 else 20.0
        try:
            return upload(sha256, *arguments)
        finally:
            settings.RS3GW_DISK_TIMEOUT_SECONDS = 20.0

    monkeypatch.setattr(s3_bodies, "upload", upload_with_timeout)
    assert sorted(move_bodies.move_all()) == [0, entry("b").size_bytes]
    wait_until(lambda: not files_on(mounts[1]), seconds=20, what="the moved file is deleted")
    assert files_on(mounts[0]) and read("b")
