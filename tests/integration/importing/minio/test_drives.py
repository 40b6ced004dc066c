"""A node serves and copies what a real MinIO has left on its drives."""

import itertools
import random
import shutil
from contextlib import ExitStack, suppress
from functools import cache

import pytest
from botocore.exceptions import ClientError

from replication.jobs import controls
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.core import xl_meta
from rs3gw.importing.drives import minio_catalog, scan, takeover_status
from rs3gw.importing.drives.core import agreed_versions, stored_objects
from rs3gw.importing.drives.takeover_status import Stage
from rs3gw.importing.drives.version_reads import VersionReader
from rs3gw.importing.drives.volume import Found, open_volume
from rs3gw.importing.minio.volume_survey import Refused
from rs3gw.notifications.models import NotificationTarget
from rs3gw.storage.core.checksums import crt
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_volumes import MIB, PART_SIZES, content, everything, files_of
from tests.integration.importing.minio.takeovers import filled, takeover  # noqa: F401
from tests.integration.replication.import_steps import run_import
from tests.integration.s3.in_process import client_with

# ruff: noqa: F811


@pytest.fixture(scope="module")
def volume():
    """Return a function that gives a filled volume with so many drives."""
    with ExitStack() as stack:
        yield cache(lambda drives, **more: stack.enter_context(filled(drives, **more)))


def status_of(key, operation, **named):
    try:
        getattr(client_with(key, SECRET_KEY), operation)(**named)
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]
    return 200


@pytest.mark.parametrize("release", [{}, {"is_oldest": True}], ids=["newest", "oldest"])
@pytest.mark.parametrize("drives", [1, 4])
def test_everything_is_there_before_and_after_the_copy(takeover, volume, settings, drives, release):
    old = volume(drives, **release)
    files = files_of(takeover.use(old.minio).drives)
    settings.RS3GW_LOCAL_TARGETS = []
    takeover.start()

    def check():
        assert everything(takeover.s3) == old.seen
        for key in ("parts", "parts-secret"):
            assert takeover.read("plain", key, PartNumber=2) == content(PART_SIZES[1])
        for key in ("large", "large-secret"):
            span = takeover.read("plain", key, Range=f"bytes={MIB - 3}-{2 * MIB + 1}")
            assert span == content(2 * MIB + 5)[MIB - 3 : 2 * MIB + 2]

    check()
    assert takeover_status.current().stage is Stage.COPYING
    assert {job.percent for job in takeover.copy().values()} == {100}
    assert files_of(takeover.drives) == files
    assert takeover_status.current().stage is Stage.DONE
    for drive in takeover.drives:
        shutil.rmtree(drive)
    takeover.start()
    check()
    assert takeover_status.current() is None and not minio_catalog.path().exists()

    photo, other = {"Bucket": "photos", "Key": "a.jpg"}, {"Bucket": "plain", "Key": "a0"}
    rights = {
        key: (status_of(key, "get_object", **photo), status_of(key, "get_object", **other))
        for key in ("reader", "narrow", "writer", "whole", "former")
    }
    assert list(rights.values()) == [(200, 403), (200, 403), (200, 200), (200, 200), (403, 403)]
    s3 = takeover.s3
    assert s3.get_bucket_tagging(Bucket="plain")["TagSet"] == [{"Key": "owner", "Value": "us"}]
    [rule] = s3.get_bucket_lifecycle_configuration(Bucket="plain")["Rules"]
    assert rule["Expiration"] == {"Days": 300}
    assert "s3:GetObject" in s3.get_bucket_policy(Bucket="empty")["Policy"]
    assert NotificationTarget.objects.get().endpoint == old.minio.hook.url
    assert s3.get_bucket_notification_configuration(Bucket="empty")["QueueConfigurations"]


@pytest.mark.parametrize(("bucket", "percent"), [("photos", 0), ("plain", 64)])
def test_progress_is_the_lower_share_of_all_bytes_and_all_keys(takeover, volume, bucket, percent):
    takeover.use(volume(1).minio).start()
    run_import(import_jobs.find(bucket))
    assert takeover_status.current().headline == f"MinIO's objects are being copied: {percent} %"


def pages(s3, operation, bucket, **named):
    found = s3.get_paginator(operation).paginate(Bucket=bucket, **named)
    kinds = ("Contents", "Versions", "DeleteMarkers", "CommonPrefixes")
    return [[page.get(kind) for kind in kinds] for page in found]


def all_listings(s3):
    return {
        (operation, bucket, size, prefix, delimiter): pages(
            s3, operation, bucket, Prefix=prefix, Delimiter=delimiter, MaxKeys=size
        )
        for operation, bucket, size, (prefix, delimiter) in itertools.product(
            ("list_objects_v2", "list_object_versions"),
            ("photos", "plain"),
            (2, 1000),
            (("", ""), ("", "/"), ("a", "/"), ("secret/", "/")),
        )
    }


def test_listings_with_new_writes_are_the_same_before_and_after_the_copy(takeover, volume):
    old, s3 = volume(1), takeover.s3
    takeover.use(old.minio).start()
    newest, _, older, _ = (v for v in old.seen["photos"]["Versions"] if v["Key"] == "a.jpg")
    for bucket, key in itertools.product(("photos", "plain"), ("a/new", "a0", "gone/ä b+c")):
        s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    for key in ("a/c/d", "folder/"):
        s3.delete_object(Bucket="plain", Key=key)
    for version in (newest, older):
        s3.delete_object(Bucket="photos", Key="a.jpg", VersionId=version["VersionId"])
    s3.delete_object(Bucket="photos", Key="secret/named")
    s3.copy_object(Bucket="plain", Key="copy", CopySource="plain/large-secret")

    before = all_listings(s3)
    takeover.copy()

    assert all_listings(s3) == before
    assert takeover.keys("plain")[:5] == ["a-b", "a/b", "a/new", "a0", "copy"]
    assert (takeover.read("plain", "a0"), takeover.read("photos", "a.jpg")) == (b"new", content(17))


def test_objects_that_are_not_copied_yet_count_for_conditions_and_locks(takeover, volume):
    old, s3 = volume(1), takeover.s3
    takeover.use(old.minio).start()
    [locked] = (one for one in old.seen["locked"]["Versions"] if one["Key"] == "kept")
    with pytest.raises(ClientError, match="BucketNotEmpty"):
        s3.delete_bucket(Bucket="plain")
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.put_object(Bucket="plain", Key="a0", IfNoneMatch="*")
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.delete_object(Bucket="plain", Key="a/b", IfMatch='"other"')
    with pytest.raises(ClientError, match="object lock"):
        s3.delete_object(Bucket="locked", Key="kept", VersionId=locked["VersionId"])


def lose_two(takeover):
    shutil.rmtree(takeover.drives[0]), shutil.rmtree(takeover.drives[2] / ".minio.sys")


def damage_two(takeover):
    takeover.damage(1, "p*/**/xl.meta"), takeover.damage(3, "plain/large*/*/part.*")


def lose_one_and_damage_one(takeover):
    shutil.rmtree(takeover.drives[3]), takeover.damage(0, "plain/large*/*/part.*")
    takeover.damage(1, "photos/**/xl.meta", at=40)


@pytest.mark.parametrize("accident", [lose_two, damage_two, lose_one_and_damage_one])
def test_missing_and_damaged_drives_are_read_around(takeover, volume, monkeypatch, accident):
    monkeypatch.setattr(scan, "FOLDERS_PER_PROCESS_MIN", 1)
    old = volume(4)
    accident(takeover.use(old.minio))
    takeover.start()
    assert everything(takeover.s3) == old.seen
    assert {job.percent for job in takeover.copy().values()} == {100}
    assert everything(takeover.s3) == old.seen


def test_object_that_is_damaged_beyond_repair_is_named_and_never_served(takeover, volume):
    takeover.use(volume(1).minio)
    (
        takeover.damage(0, "plain/large/*/part.1", at=100),
        takeover.damage(0, "plain/a0/xl.meta", at=40),
    )
    takeover.damage(0, "plain/a/b/xl.meta")
    takeover.start()
    assert any("damaged" in line and "plain/a0" in line for line in takeover.log)
    for key in ("large", "a0", "a/b"):
        with pytest.raises(ClientError, match="ServiceUnavailable"):
            takeover.read("plain", key, Range="bytes=0-99")

    job = takeover.copy()["plain"]

    assert (job.state, {one["key"] for one in job.sample}) == ("running", {"large", "a0", "a/b"})
    status = takeover_status.current()
    assert (status.stage, status.may_remove) == (Stage.INCOMPLETE, False)
    takeover.damage(0, "plain/large/*/part.1", at=100)
    takeover.start()
    assert takeover.copy()["plain"].left == 2
    import_jobs.finish(import_jobs.find("plain"), author="")
    assert takeover.copy()["plain"].state == "done"
    assert takeover.read("plain", "large") == content(2 * MIB + 5)
    assert takeover_status.current().may_remove


def test_scan_goes_on_after_a_kill(takeover, volume, monkeypatch):
    old, read, paths = volume(1), scan.read_folder, []

    def read_until_killed(path):
        paths.append(path)
        if path.endswith("plain/parts") and paths.count(path) == 1:
            raise KeyboardInterrupt
        return read(path)

    monkeypatch.setattr(scan, "FOLDERS_PER_BATCH", 2)
    monkeypatch.setattr(scan, "read_folder", read_until_killed)
    with pytest.raises(KeyboardInterrupt):
        takeover.use(old.minio).start()
    takeover.start()

    assert everything(takeover.s3) == old.seen
    assert sum(path.endswith("photos/a.jpg") for path in paths) == 1


def test_lost_catalog_and_cancelled_copy_come_back_at_the_next_start(takeover, volume):
    old = volume(1)
    takeover.use(old.minio).start()
    minio_catalog.path().write_bytes(b"damaged")
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        takeover.keys("plain")
    takeover.start()
    controls.cancel(import_jobs.find("plain"), author="")
    assert takeover_status.current().stage is Stage.INCOMPLETE
    takeover.start()
    assert everything(takeover.s3) == old.seen


def test_drives_and_keys_that_are_missing_are_refused(takeover, volume, settings, monkeypatch):
    takeover.use(volume(4).minio)
    all_drives = settings.RS3GW_MINIO_DRIVES

    def assert_refused(text):
        with pytest.raises(Refused, match=f"(?s){text}.*over S3"):
            takeover.start()

    settings.RS3GW_MINIO_DRIVES = all_drives[:2]
    assert_refused("MinIO had 4 drives, and the command names 2.*several machines")
    settings.RS3GW_MINIO_DRIVES = [all_drives[0], *(f"{one}-absent" for one in all_drives[1:])]
    assert_refused("More drives are missing.*data2-absent")
    settings.RS3GW_MINIO_DRIVES = all_drives
    monkeypatch.setenv("MINIO_KMS_SECRET_KEY", "other:" + "A" * 43 + "=")
    assert_refused("another key has encrypted it")
    monkeypatch.delenv("MINIO_KMS_SECRET_KEY")
    assert_refused("KES, or MINIO_KMS_SECRET_KEY is not set")
    (takeover.drives[0] / ".minio.sys/format.json").write_text('{"format": "fs"}')
    assert_refused("older format fs")
    assert not takeover_status.jobs()


def mutated(data, draw, *, is_forged):
    """Change a file. A forged one gets a checksum that fits, so that the change is parsed."""
    end, changed = xl_meta.index_end(data), bytearray(data)
    for _ in range(draw.randint(1, 3)):
        at = draw.randrange(end if is_forged else len(data))
        changed[at] = draw.choice([0, 1, 0x7F, 0xC0, 0xCF, 0xDD, 0xFF, draw.randrange(256)])
    if is_forged:
        checksum = crt().XXHash.compute_xxhash64(bytes(changed[xl_meta.START_BYTES : end - 5]))
        changed[end - 4 : end] = checksum[4:]
    return bytes(changed[: draw.randrange(len(data))] if draw.random() < 0.05 else changed)


def bodies_in(data, path, drive, master):
    bucket, _, folder = str(path.parent.relative_to(drive)).partition("/")
    for held in agreed_versions.agree([xl_meta.parse_records(data)]).versions:
        if held.version.stored:
            opened = stored_objects.open_object(
                bucket, xl_meta.key_of(folder), held.version, master
            )
            reader = VersionReader(opened, Found(held, (str(drive),), [str(path.parent)], [data]))
            yield b"".join(reader.read(0, opened.describe().listed.size_bytes, is_strict=True))


@pytest.mark.parametrize("release", [{}, {"is_oldest": True}], ids=["newest", "oldest"])
def test_fuzzed_metadata_gives_the_right_bytes_or_a_known_error(takeover, volume, release):
    [drive] = takeover.use(volume(1, **release).minio).drives
    master, draw = open_volume([str(drive)]).master_key, random.Random(1)
    files = sorted(path for path in drive.glob("[!.]*/**/xl.meta") if path.stat().st_size < 9000)
    files = [path for path in files if not any(path.parent.glob("*/part.*"))]
    right = {path: set(bodies_in(path.read_bytes(), path, drive, master)) for path in files}
    parsed = 0
    for number in range(5000):
        path, is_forged = draw.choice(files), number % 4 > 0
        data = mutated(path.read_bytes(), draw, is_forged=is_forged)
        with suppress(ValueError, stored_objects.Unreadable):
            assert set(bodies_in(data, path, drive, master)) <= right[path] or is_forged
            parsed += 1
    assert parsed > 100
