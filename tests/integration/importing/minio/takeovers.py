"""This process as a node on the drives that a real MinIO has filled."""

import os
import shutil
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import pytest

from replication.jobs import turns
from replication.models import JobKind
from replication.repair import log_and_tombstone_cleanup
from replication.repair.healing import healing_jobs
from rs3gw.common import clock, process_state
from rs3gw.importing.buckets import fetch_on_read
from rs3gw.importing.drives import minio_catalog, takeover_status, traces
from rs3gw.importing.minio import volume_import
from rs3gw.importing.takeover import file_removal
from rs3gw.storage.models import ObjectState, ObjectVersion
from tests.faults.crash.client import SECRET_KEY
from tests.helpers import minio_volumes
from tests.helpers.minio_server import ROOT_USER, MinioServer
from tests.integration.replication.import_steps import run_import
from tests.integration.s3.in_process import client_with


@dataclass
class Filled:
    minio: MinioServer
    seen: dict


@contextmanager
def filled(drives, *, is_oldest=False):
    with MinioServer(drives, is_oldest=is_oldest) as minio:
        seen = minio_volumes.fill(minio)
        minio.shut_down()
        yield Filled(minio, seen)


def _run_to_end(job):
    """Give a job turns until it has ended, or says what it waits for."""
    for _ in range(100):
        turns.run_time_slice(job)
        if not job.is_open or job.last_error:
            break
    return job


class Takeover:
    def __init__(self, settings, monkeypatch, folder):
        self._settings, self._monkeypatch, self._folder = settings, monkeypatch, folder
        self.s3, self.log, self.drives = client_with(ROOT_USER, SECRET_KEY), [], []
        monkeypatch.setattr(traces, "QUIET_SECONDS", 0)
        monkeypatch.setattr(takeover_status._traces, "seconds", 0)

    def use(self, minio, *, is_copy=True):
        """Take MinIO's variables, and its drives or a copy of them."""
        self.drives = [
            Path(shutil.copytree(one, self._folder / one.name)) if is_copy else one
            for one in minio.drives
        ]
        self._settings.RS3GW_MINIO_DRIVES = list(map(os.fspath, self.drives))
        for name, value in minio.variables.items():
            self._monkeypatch.setenv(name, value)
        return self

    def start(self):
        process_state.reset()
        volume_import.take_over(self.log.append, lambda _: None)
        fetch_on_read.forget()

    def copy(self):
        jobs = {job.bucket: run_import(job) for job in takeover_status.jobs()}
        fetch_on_read.forget()
        healing_jobs.count_round()
        return jobs

    def check(self):
        """Run the check that a start has begun, and return its job."""
        job = _run_to_end(takeover_status.open_job(JobKind.RECHECK))
        healing_jobs.count_round()
        return job

    def remove_files(self):
        return _run_to_end(file_removal.start(author="admin"))

    def forget_deletes(self):
        ObjectVersion.objects.filter(state=ObjectState.TOMBSTONE).delete()

    def clean_up_tombstones(self):
        """Run the worker's cleanup as if all deletes were old."""
        self._settings.RS3GW_TOMBSTONE_MIN_AGE_SECONDS = 0
        log_and_tombstone_cleanup.trim_log(before=clock.utcnow() + timedelta(seconds=1))
        return log_and_tombstone_cleanup.purge_tombstones()

    def read(self, bucket, key, **more):
        return self.s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read()

    def keys(self, bucket):
        return [row["Key"] for row in self.s3.list_objects_v2(Bucket=bucket).get("Contents", [])]

    def damage(self, drive, pattern, at=-1):
        """Change one bit in each of these files."""
        files = [path for path in self.drives[drive].glob(pattern) if path.is_file()]
        assert files
        for path in files:
            data = bytearray(path.read_bytes())
            data[at] ^= 1
            path.write_bytes(data)


@pytest.fixture
def takeover(node, settings, monkeypatch, tmp_path):
    minio_catalog.delete()
    (settings.RS3GW_DATA_DIR / volume_import.UNSERVED_MARK).unlink(missing_ok=True)
    return Takeover(settings, monkeypatch, tmp_path / "drives")
