"""A real MinIO, and this process as the node that imports it."""

from itertools import count

import pytest

from rs3gw.importing.buckets import fetch_on_read, import_jobs
from rs3gw.importing.minio import services
from rs3gw.importing.minio.import_request import ImportRequest
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.fixtures.s3_endpoint import node  # noqa: F401
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.integration.replication.import_steps import run_import
from tests.integration.s3.in_process import client_with

_numbers = count()


class Move:
    """The move of one bucket; `old` and `new` are root's clients of MinIO and of this node."""

    def __init__(self, minio):
        self.minio, self.mc, self.old = minio, minio.mc, minio.s3
        self.new = client_with(ROOT_USER, SECRET_KEY)
        self.bucket = f"bucket-{next(_numbers)}"
        self.path = f"old/{self.bucket}"

    def at(self, key, version_id=None):
        return {"Bucket": self.bucket, "Key": key} | (
            {"VersionId": version_id} if version_id else {}
        )

    def put(self, key, data=b"old", **more):
        return self.old.put_object(**self.at(key), Body=data, **more).get("VersionId")

    def read(self, key, version_id=None):
        return self.new.get_object(**self.at(key, version_id))["Body"].read()

    def order(self):
        return {
            "endpoint": self.minio.url,
            "access_key": ROOT_USER,
            "secret_key": SECRET_KEY,
            "bucket_export": self.minio.export("bucket", self.path).read_bytes(),
            "iam_export": self.minio.export("iam").read_bytes(),
            "with_root_key": True,
        }

    def start(self, *, is_dry_run=False, **changes):
        """Import, and return the items of the report by kind and name."""
        report = services.run_import(ImportRequest(**self.order() | changes), is_dry_run=is_dry_run)
        fetch_on_read.forget()
        return {f"{item.kind} {item.name}": item for item in report.items}

    def copy(self):
        return run_import(import_jobs.find(self.bucket))

    def finish(self, deletes=None):
        import_jobs.finish(import_jobs.find(self.bucket), author="", deletes=deletes)
        job = self.copy()
        fetch_on_read.forget()
        assert job.state == "done"
        return job


@pytest.fixture(scope="module")
def minio():
    with MinioServer() as server:
        yield server


@pytest.fixture
def move(node, minio):  # noqa: F811
    return Move(minio)
