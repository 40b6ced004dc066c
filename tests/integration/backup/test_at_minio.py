"""Backups at a real MinIO: it refuses a key with two slashes in a row, and has Object Lock."""

from datetime import timedelta

from rs3gw.backup_status import kept_backups
from rs3gw.common import clock
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.integration.backup.schedules import (
    LARGE,
    SMALL,
    back_up,
    collect,
    command,
    conditions,
    delete,
    put_some,
    schedule,
    work,
)
from tests.integration.storage.disks.disk_helpers import read_all


def test_backup_is_written_with_and_without_a_prefix(folder, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="store")
        for place in ("s3://store/", "s3://store/b/c/"):
            schedule(place, endpoint=f"{minio.url}/", access_key=ROOT_USER, secret_key=SECRET_KEY)
            done = work()
            assert done.problem == "" and done.last_file.startswith(place)


def lock_new_files(s3, days):
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": days}}
    setting = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket="store", ObjectLockConfiguration=setting)


def files(s3):
    return [
        {"Bucket": "store", "Key": one["Key"]}
        for one in s3.list_objects_v2(Bucket="store")["Contents"]
    ]


def delete_all(s3):
    for file in files(s3):
        s3.delete_object(**file)


def test_locks_cover_reused_packs_and_deleted_files_still_restore(folder, settings, monkeypatch):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    with MinioServer() as minio:
        s3, there = minio.s3, ("--endpoint", minio.url, "--access-key", ROOT_USER)
        s3.create_bucket(Bucket="store", ObjectLockEnabledForBucket=True), lock_new_files(s3, 1)
        objects = put_some(large=LARGE, small=SMALL)
        schedule("s3://store/a", endpoint=minio.url, access_key=ROOT_USER, secret_key=SECRET_KEY)
        work(), lock_new_files(s3, 10)

        assert back_up().problem == ""
        ends = [s3.head_object(**file)["ObjectLockRetainUntilDate"] for file in files(s3)]
        assert min(ends) > clock.utcnow() + timedelta(days=9)

        delete_all(s3)
        assert back_up().problem == "" and conditions() == {"backup_mended"}
        assert [one.health for one in kept_backups.of_region()] == ["whole"] * 3

        delete_all(s3), delete("large"), delete("small"), collect()
        assert command(folder, "list", "s3://store/a", *there).count("delete marker") == 3
        command(folder, "restore", "s3://store/a", "--replace", *there)
        assert read_all(objects) == objects
