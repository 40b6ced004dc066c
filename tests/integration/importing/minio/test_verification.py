"""A copy from MinIO's drives is verified only by what MinIO recorded at the write."""

import http.client
import os
import shutil
from urllib.parse import urlsplit

import msgspec
import pytest
from botocore.exceptions import ClientError

from rs3gw.importing.drives import drive_source, scan, takeover_status
from rs3gw.importing.drives.takeover_status import Stage
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.helpers.minio_volumes import MIB, content, everything
from tests.integration.importing.minio.takeovers import takeover  # noqa: F401

# ruff: noqa: F811
MISMATCH = "do not match their entity tags there"


def without_checksums(minio):
    return minio.client(ROOT_USER, request_checksum_calculation="when_required")


def with_etag(s3, etag):
    """Return the client, whose uploads then name their entity tag, as MinIO's replication does."""

    def add(request, **_):
        request.headers["x-minio-source-etag"] = etag

    s3.meta.events.register("before-sign.s3.PutObject", add)
    return s3


def swap_shards(drive, one, other):
    """Give two objects each other's files, whose own checksums stay right."""
    [first], [second] = (drive.glob(f"files/{key}/*/part.1") for key in (one, other))
    data = first.read_bytes()
    first.write_bytes(second.read_bytes()), second.write_bytes(data)


def assert_refused(takeover, key, **more):
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        takeover.read("files", key, **more)


@pytest.mark.parametrize("drives", [1, 4])
def test_intact_shards_of_other_bytes_are_never_served(takeover, monkeypatch, drives):
    with MinioServer(drives) as minio:
        minio.s3.create_bucket(Bucket="files")
        for key in ("a", "b", "right"):
            minio.s3.put_object(Bucket="files", Key=key, Body=os.urandom(2 * MIB))
        minio.shut_down()
        for drive in takeover.use(minio).drives:
            swap_shards(drive, "a", "b")
    takeover.start()
    assert_refused(takeover, "a"), assert_refused(takeover, "b", Range="bytes=0-9")

    job = takeover.copy()["files"]

    assert (job.state, job.causes) == ("running", {MISMATCH: 2})
    status = takeover_status.current()
    assert status.stage is Stage.INCOMPLETE and "files/a, files/b" in status.advice
    # The range of an object that is too large to verify first relies on what the import found.
    monkeypatch.setattr(drive_source, "VERIFIED_FIRST_BYTES_MAX", 0)
    assert_refused(takeover, "a", Range="bytes=0-9")
    assert len(takeover.read("files", "right", Range="bytes=0-9")) == 10


def test_block_that_rots_after_a_verified_read_is_not_served(takeover):
    data = os.urandom(3 * MIB + 7)
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="files")
        minio.s3.put_object(Bucket="files", Key="a", Body=data)
        minio.shut_down()
        takeover.use(minio).start()
    assert takeover.read("files", "a", Range=f"bytes={MIB - 2}-") == data[MIB - 2 :]

    takeover.damage(0, "files/a/*/part.1")

    assert_refused(takeover, "a", Range="bytes=-3")
    assert takeover.read("files", "a", Range=f"bytes=5-{MIB}") == data[5 : MIB + 1]


def test_foreign_entity_tag_needs_a_checksum_or_a_decision(takeover, settings):
    data = content(200_021)
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="files")
        put = with_etag(minio.s3, "f" * 32).put_object
        for algorithm in ("CRC32", "CRC32C", "SHA1", "SHA256"):
            put(Bucket="files", Key=algorithm, Body=data, ChecksumAlgorithm=algorithm)
        put = with_etag(without_checksums(minio), "f" * 32).put_object
        for key in ("bare", "damaged"):
            put(Bucket="files", Key=key, Body=data)
        put = with_etag(without_checksums(minio), "f" * 32 + "-7").put_object
        put(Bucket="files", Key="other parts", Body=data)
        minio.shut_down()
        takeover.use(minio).damage(0, "files/damaged/*/part.1")
    takeover.start()
    served = ["CRC32", "CRC32C", "SHA1", "SHA256", "other parts"]
    assert [takeover.read("files", key) for key in served] == [data] * 5
    assert_refused(takeover, "bare"), assert_refused(takeover, "damaged")
    assert takeover.copy()["files"].causes == {MISMATCH: 2, "copied, but not verified": 1}

    settings.RS3GW_MINIO_RANDOM_ETAGS = True
    takeover.start()
    takeover.s3.delete_object(Bucket="files", Key="CRC32")
    assert_refused(takeover, "damaged")
    takeover.s3.delete_object(Bucket="files", Key="damaged")
    takeover.copy()

    assert takeover.read("files", "bare") == data
    assert takeover.s3.head_object(Bucket="files", Key="bare")["ETag"] == f'"{"f" * 32}"'
    status = takeover_status.current()
    assert status.stage is Stage.DONE and "Each was verified" not in status.advice
    assert "can verify: 2 (files/bare, files/other parts)" in status.advice
    takeover.remove_files()
    assert {path.name for path in takeover.drives[0].glob("files/*")} == {"bare", "other parts"}


def test_header_that_is_not_utf_8_arrives(takeover):
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="files")
        minio.mc("version enable old/files")
        minio.s3.put_object(Bucket="files", Key="letter", Body=b"first")
        minio.mc("anonymous set public old/files")
        server = http.client.HTTPConnection(urlsplit(minio.url).netloc, timeout=60)
        disposition = 'attachment; filename="Grüße.txt"'
        headers = {"Content-Disposition": disposition.encode("latin-1"), "X-Amz-Meta-A": "b"}
        server.request("PUT", "/files/letter", b"second", headers)
        assert server.getresponse().status == 200
        server.close(), minio.shut_down()
        takeover.use(minio).start()

    for _ in ("before the copy", "after it"):
        versions = takeover.s3.list_object_versions(Bucket="files")["Versions"]
        bodies = [takeover.read("files", "letter", VersionId=one["VersionId"]) for one in versions]
        head = takeover.s3.head_object(Bucket="files", Key="letter")
        assert (bodies, head["Metadata"]) == ([b"second", b"first"], {"a": "b"})
        assert head["ContentDisposition"].encode("latin-1").decode() == disposition
        assert takeover.copy()["files"].left == 0


@pytest.fixture(scope="module")
def four_drives():
    with MinioServer(4) as minio:
        minio.s3.create_bucket(Bucket="files")
        for number in range(6):
            minio.s3.put_object(Bucket="files", Key=f"{number}", Body=content(100_000 * number))
        seen = everything(minio.s3, ["files"])
        minio.shut_down()
        yield minio, seen


def begin_healing(drive, keys):
    """Leave a drive as MinIO does that is stopped before it has healed these keys."""
    (drive / ".minio.sys/buckets/.healing.bin").write_bytes(msgspec.msgpack.encode({"ID": "a"}))
    for key in keys:
        shutil.rmtree(drive / "files" / key)


@pytest.mark.parametrize("missing", [1, 2])
def test_objects_that_a_missing_drive_may_have_arrive_when_it_returns(
    takeover, four_drives, missing
):
    minio, seen = four_drives
    drives = takeover.use(minio).drives
    for drive in drives[:2]:
        begin_healing(drive, "2345")
    away = {drive: drive.rename(f"{drive}-away") for drive in drives[-missing:]}
    takeover.start(), takeover.copy()
    assert takeover_status.current().stage is Stage.INCOMPLETE
    takeover.s3.delete_object(Bucket="files", Key="0")
    takeover.start(), takeover.copy(), takeover.forget_deletes()

    for drive, place in away.items():
        place.rename(drive)
    takeover.start(), takeover.copy()

    seen = {"files": seen["files"] | {"Versions": seen["files"]["Versions"][1:]}}
    assert everything(takeover.s3, ["files"]) == seen
    assert takeover_status.current().stage is Stage.DONE


def test_older_version_does_not_stand_in_for_one_that_cannot_be_read(takeover):
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="files"), minio.mc("version enable old/files")
        older = minio.s3.put_object(Bucket="files", Key="a", Body=b"older")["VersionId"]
        minio.s3.put_object(Bucket="files", Key="a", Body=content(MIB))
        minio.shut_down()
        takeover.use(minio).damage(0, "files/a/*/part.1")
    takeover.start(), takeover.copy()
    assert takeover.read("files", "a", VersionId=older) == b"older"
    assert_refused(takeover, "a")


@pytest.mark.parametrize("file", [".minio.sys/format.json", "files/3/xl.meta"])
def test_drive_that_hangs_counts_as_missing(takeover, four_drives, settings, monkeypatch, file):
    monkeypatch.setattr(scan, "FOLDERS_PER_PROCESS_MIN", 3)
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 2
    minio, seen = four_drives
    hanging = takeover.use(minio).drives[0]
    # Opening a named pipe waits for a writer.
    (pipe := hanging / file).unlink(), os.mkfifo(pipe)
    try:
        takeover.start()
        assert any(str(hanging) in line and "does not answer" in line for line in takeover.log)
        assert everything(takeover.s3, ["files"]) == seen
        assert takeover.copy()["files"].state == "done"
    finally:
        os.close(os.open(pipe, os.O_RDWR))
