"""The bodies of a failed disk are read from other nodes, and only they are fetched again."""

import hashlib

import pytest

from replication.models import HealingJob
from replication.repair.healing import disk_jobs, lost_objects
from replication.repair.peer_views import body_inventory
from rs3gw.storage.disks import disk_list, disk_probes
from tests.integration.s3.in_process import client_of_views
from tests.integration.storage.disks import disk_helpers
from tests.integration.storage.disks.disk_helpers import checked, files_on, run_jobs, unmount


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("is_replaced", [False, True])
def test_only_bodies_of_failed_disk_are_fetched(region, bucket, settings, tmp_path, is_replaced):
    mounts = [tmp_path / name for name in "abc"]
    settings.RS3GW_BODY_DIRS = list(map(str, mounts))
    disk_probes.check_all()
    written = disk_helpers.put_many(30)
    [peer] = region.add("node-2")
    peer.take(*((disk_helpers.entry(key).sha256, data) for key, data in written.items()))
    sizes = dict.fromkeys(peer.bodies, disk_helpers.SIZE_BYTES)
    lost = set(files_on(mounts[0]))

    unmount(mounts[0])
    assert disk_helpers.read_all(written) == written
    assert checked(mounts[0]).state == "missing"
    assert set(body_inventory(sizes)["held"]) == sizes.keys() - lost

    if is_replaced:
        disk_jobs.replace(str(mounts[0]))
    run_jobs()
    job = HealingJob.objects.get(kind="refill")
    assert (job.moved_bodies, job.done_bodies, job.total_bodies) == (len(lost),) * 3
    peer.is_down = True
    assert disk_helpers.read_all(written) == written
    assert bool(files_on(mounts[0])) == is_replaced
    run_jobs()
    assert len(disk_list.all_disks()) == 3


@pytest.mark.django_db(transaction=True)
def test_noncurrent_versions_and_parts_are_fetched_too(region, settings, tmp_path):
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "a")]
    disk_probes.check_all()
    s3, location = client_of_views(), {"Bucket": "locked", "Key": "k"}
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    contents, upload = [b"p" * 20_000, b"w" * 20_000], s3.create_multipart_upload(**location)
    part = {**location, "UploadId": upload["UploadId"]}
    parts = [
        {"PartNumber": 1, "ETag": s3.upload_part(**part, PartNumber=1, Body=contents[0])["ETag"]}
    ]
    written = [
        s3.complete_multipart_upload(**part, MultipartUpload={"Parts": parts}),
        s3.put_object(**location, Body=contents[1], ObjectLockLegalHoldStatus="ON"),
    ]
    s3.delete_object(**location)
    versions = [one["VersionId"] for one in written]
    [peer] = region.add("node-2")
    peer.take(*((hashlib.sha256(data).hexdigest(), data) for data in contents))

    unmount(tmp_path / "a")
    checked(tmp_path / "a")
    lost = [(one.version_id, one.has_other_copy) for one in lost_objects.page().results]
    assert lost == [(version, True) for version in versions]
    disk_jobs.replace(str(tmp_path / "a"))
    run_jobs()
    assert set(files_on(tmp_path / "a")) == set(peer.bodies) and not lost_objects.page().results
