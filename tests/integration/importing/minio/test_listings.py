"""Listings of a bucket that is on its way from MinIO, over S3 or from its drives."""

import errno
import json
import os

import pytest
from botocore.exceptions import ClientError

from replication.jobs import controls
from rs3gw.importing.buckets import import_jobs, source_listings
from rs3gw.importing.drives import takeover_status
from rs3gw.importing.drives.takeover_status import Stage
from rs3gw.importing.minio.volume_survey import Refused
from tests.helpers.minio_server import MinioServer
from tests.integration.importing.listings import KEYS, all_listings, keys
from tests.integration.importing.minio.takeovers import takeover  # noqa: F401

# ruff: noqa: F811


@pytest.mark.parametrize("has_versions", [False, True])
def test_listings_follow_minio_and_the_clients_here(move, monkeypatch, has_versions):
    monkeypatch.setattr(source_listings, "LISTED_MAX", 3)
    move.mc(f"mb {move.path}")
    if has_versions:
        move.mc(f"version enable {move.path}")
    for key in [*KEYS, *["b/2"] * 4]:
        move.put(key)
    move.old.delete_object(**move.at("b/1"))
    move.start()
    assert all_listings(move.new, move.bucket, size=2) == all_listings(move.old, move.bucket)

    move.copy()
    move.put("a", b"changed"), move.put("late/1")
    if has_versions:
        move.old.delete_object(**move.at("z"))
    assert all_listings(move.new, move.bucket) == all_listings(move.old, move.bucket)

    move.new.delete_object(**move.at("late/1"))
    move.new.put_object(**move.at("mine"))
    wanted = sorted({*keys(move.old, move.bucket, Delimiter="/"), "mine"} - {"late/"})
    assert keys(move.new, move.bucket, Delimiter="/") == wanted


@pytest.fixture(scope="module")
def stopped():
    with MinioServer() as minio:
        for bucket in ("files", "other"):
            minio.s3.create_bucket(Bucket=bucket)
            for key in ("a", "deep/er/b"):
                minio.s3.put_object(Bucket=bucket, Key=key, Body=b"old")
        minio.shut_down()
        yield minio


def assert_refused(call, *arguments, **more):
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        call(*arguments, **more)


def test_cancelled_takeover_lists_what_the_next_start_will_copy(takeover, stopped):
    takeover.use(stopped).start()
    controls.cancel(import_jobs.find("files"), author="")

    assert takeover.keys("files") == ["a", "deep/er/b"]
    assert takeover.read("files", "a") == b"old"


@pytest.mark.parametrize("target", ["files", "not mounted"], ids=["error", "broken link"])
def test_bucket_whose_folder_cannot_be_read_is_named_and_found_after_its_repair(
    takeover, stopped, target
):
    [drive] = takeover.use(stopped).drives
    away = (drive / "files").rename(drive.with_name("away"))
    (drive / "files").symlink_to(target)

    takeover.start(), takeover.copy()

    status = takeover_status.current()
    assert (status.stage, "in files" in status.advice) == (Stage.INCOMPLETE, True)
    assert_refused(keys, takeover.s3, "files")
    assert_refused(keys, takeover.s3, "files", Prefix="deep/")
    assert_refused(takeover.read, "files", "a")
    assert takeover.keys("other") == ["a", "deep/er/b"]

    (drive / "files").unlink(), away.rename(drive / "files")
    takeover.start(), takeover.copy()
    assert takeover.keys("files") == ["a", "deep/er/b"]
    assert takeover_status.current().stage is Stage.DONE


@pytest.mark.parametrize(
    ("outer", "inner", "named"),
    [
        ({"keyEncoding": "base64"}, {}, "keyEncoding"),
        ({}, {"folders": "hashed"}, "xl.folders"),
        ({"version": "2"}, {}, "version=2"),
        ({}, {"version": "4"}, "xl.version=4"),
        ({}, {"distributionAlgo": "RING"}, "xl.distributionAlgo=RING"),
    ],
)
def test_drive_with_an_unknown_format_is_refused(takeover, stopped, outer, inner, named):
    [drive] = takeover.use(stopped).drives
    file = drive / ".minio.sys/format.json"
    values = json.loads(file.read_text())
    file.write_text(json.dumps(values | outer | {"xl": values["xl"] | inner}))

    with pytest.raises(Refused, match=f"does not know.*: {named}"):
        takeover.start()


def test_folder_of_users_that_cannot_be_listed_is_refused(takeover, stopped, monkeypatch):
    takeover.use(stopped)
    scandir = os.scandir

    def fail_for_users(path):
        if str(path).endswith("config/iam/"):
            raise OSError(errno.EIO, "Input/output error")
        return scandir(path)

    monkeypatch.setattr(os, "scandir", fail_for_users)
    with pytest.raises(Refused, match="config/iam/ cannot be listed"):
        takeover.start()


def test_damaged_object_is_not_listed_as_absent_until_it_is_given_up(takeover, stopped):
    [drive] = takeover.use(stopped).drives
    (drive / "files/a/xl.meta").write_bytes(b"damaged")
    takeover.start(), takeover.copy()

    assert_refused(keys, takeover.s3, "files")
    assert keys(takeover.s3, "files", Prefix="deep/") == ["deep/er/b"]

    import_jobs.finish(import_jobs.find("files"), author="")
    takeover.copy()
    assert takeover.keys("files") == ["deep/er/b"]
