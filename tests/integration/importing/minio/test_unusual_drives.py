"""Drives of a MinIO with several sets and pools, another cipher, a tier, or its clients' keys."""

import pytest

from rs3gw.importing.minio.volume_survey import Refused
from tests.faults.crash.client import SECRET_KEY
from tests.helpers import minio_volumes
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.helpers.minio_volumes import BUCKETS, content, everything
from tests.helpers.servers import wait_until
from tests.integration.importing.minio.takeovers import takeover  # noqa: F401

# ruff: noqa: F811
RELEASES = pytest.mark.parametrize("is_oldest", [False, True], ids=["newest", "oldest"])


def assert_all_arrives(takeover, seen):
    takeover.start()
    assert everything(takeover.s3, seen) == seen
    assert {job.percent for job in takeover.copy().values()} == {100}
    assert everything(takeover.s3, seen) == seen


@RELEASES
def test_all_sets_and_pools_are_read_and_none_may_be_left_out(takeover, settings, is_oldest):
    with MinioServer(8, is_oldest=is_oldest, MINIO_ERASURE_SET_DRIVE_COUNT="4") as minio:
        minio_volumes.fill(minio)
        minio.shut_down()
        minio.further_pools = [f"{minio.directory}/data{{9...12}}"]
        minio.start()
        minio.s3.create_bucket(Bucket="later")
        for number in range(40):
            minio.s3.put_object(Bucket="later", Key=f"a/{number}", Body=content(number))
        seen = everything(minio.s3, [*BUCKETS, "later"])
        minio.shut_down()
        drives = takeover.use(minio).drives
    assert all(any(drive.glob("later/a/*")) for drive in drives)

    for pool in (drives[:8], drives[8:]):
        settings.RS3GW_MINIO_DRIVES = list(map(str, pool))
        with pytest.raises(Refused, match="Name all of them"):
            takeover.start()

    settings.RS3GW_MINIO_DRIVES = list(map(str, drives))
    assert_all_arrives(takeover, seen)


@RELEASES
def test_processor_without_aes_instructions_has_used_chacha20(takeover, is_oldest):
    with MinioServer(is_oldest=is_oldest, GODEBUG="cpu.aes=off") as minio:
        seen = minio_volumes.fill(minio)
        minio.shut_down()
        [drive] = takeover.use(minio).drives
    assert b"ChaCha20" in (drive / ".minio.sys/config/config.json/xl.meta").read_bytes()
    assert_all_arrives(takeover, seen)


@RELEASES
def test_object_in_a_remote_tier_is_refused(takeover, is_oldest):
    with MinioServer(is_oldest=is_oldest) as minio, MinioServer() as tier:
        tier.s3.create_bucket(Bucket="cold"), minio.s3.create_bucket(Bucket="files")
        keys = f"--access-key {ROOT_USER} --secret-key {SECRET_KEY}"
        minio.mc(f"ilm tier add minio old COLD --endpoint {tier.url} {keys} --bucket cold")
        minio.mc("ilm rule add --transition-days 0 --transition-tier COLD old/files")
        named = {"Bucket": "files", "Key": "far"}
        minio.s3.put_object(**named, Body=content(200_000))
        wait_until(
            lambda: minio.s3.head_object(**named).get("StorageClass") == "COLD",
            seconds=120,
            what="MinIO moves the object",
        )
        minio.shut_down()
        with pytest.raises(Refused, match="in a remote tier: files/far"):
            takeover.use(minio).start()


@RELEASES
def test_object_with_its_owners_key_is_refused(takeover, is_oldest):
    with MinioServer(is_oldest=is_oldest) as minio:
        minio.s3.create_bucket(Bucket="files")
        minio.shut_down(), minio.start_with_tls()
        key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
        minio.s3.put_object(Bucket="files", Key="own", Body=b"secret", **key)
        minio.shut_down()
        with pytest.raises(Refused, match=r"\(SSE-C\): files/own"):
            takeover.use(minio).start()
