"""A body stays while its write may have been completed on another node."""

import os

import pytest

from replication.log.writes import object_writes
from rs3gw.bodies.placing import own_files
from rs3gw.common import clock
from rs3gw.storage.disks import blobs
from tests.helpers.collector import collect
from tests.integration.healing_rounds import skip_backoff


def is_kept(sha256):
    for _ in range(2):
        collect(now=clock.now() + 10, grace_seconds=0)
    return blobs.file_path(sha256).exists()


def test_body_that_no_object_had_waits_for_a_node_that_went_down_much_later(
    region, bucket, put, settings
):
    settings.RS3GW_BLOB_GRACE_SECONDS = 3600.0
    region.add("node-2", "node-3")
    deleted, part = put("deleted")[0], blobs.stage([bytes(50_000)])
    part.install()
    os.utime(blobs.file_path(part.sha256_hex), (1, 1))
    region.settle()
    object_writes.delete_object(bucket=bucket, key="deleted")
    region.change("node-3", liveness="failed")
    region.settle()
    assert (is_kept(part.sha256_hex), is_kept(deleted)) == (True, False)
    region.change("node-3", liveness="alive")
    assert not is_kept(part.sha256_hex)


@pytest.mark.parametrize("was_deleted", [False, True])
def test_body_waits_for_the_event_that_a_running_member_has(
    region, bucket, put, settings, was_deleted
):
    def stays():
        settings.RS3GW_BLOB_GRACE_SECONDS = 0.0
        for _ in range(2):
            skip_backoff()
            region.settle()
        return blobs.file_path(name).exists()

    settings.RS3GW_BLOB_GRACE_SECONDS = 3600.0
    (other,) = region.add("node-2")
    name = put("a")[0]
    if was_deleted:
        region.settle()
    object_writes.delete_object(bucket=bucket, key="a")
    region.settle()
    other.referenced = own_files.keep_reliable_files([name])
    assert stays()
    other.referenced, other.is_down = set(), True
    assert stays()
    other.is_down = False
    assert not stays()
