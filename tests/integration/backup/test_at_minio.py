"""Backups at a real MinIO, which refuses a key with two slashes in a row."""

from tests.crash.client import SECRET_KEY
from tests.integration.backup.schedules import schedule, work
from tests.minio_server import ROOT_USER, MinioServer


def test_backup_is_written_with_and_without_a_prefix(folder, settings):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    with MinioServer() as minio:
        minio.s3.create_bucket(Bucket="store")
        for place in ("s3://store/", "s3://store/b/c/"):
            schedule(place, endpoint=f"{minio.url}/", access_key=ROOT_USER, secret_key=SECRET_KEY)
            done = work()
            assert done.problem == "" and done.last_file.startswith(place)
