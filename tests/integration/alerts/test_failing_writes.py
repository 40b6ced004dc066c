"""Writes that keep failing show in overview, health checks and alerts, and end by themselves."""

import errno
import json
import os
from contextlib import suppress

import pytest
from botocore.exceptions import ClientError
from django.db import DatabaseError, OperationalError, connection, transaction

from rs3gw.alerts import services, tasks
from rs3gw.common import cache, clock, write_failures
from rs3gw.storage import write_health
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.errors import StorageFull
from rs3gw.storage.tasks import check_data_directory
from tests.helpers import collector
from tests.helpers.webhooks import webhook
from tests.integration.s3.in_process import client_of_views

HEALTHY = ("all_clear", 200, 200)


def state(console):
    """Return the headline's condition, and the statuses of the checks for ready and writable."""
    cache.forget()
    paths = ("/healthz/ready", "/healthz/region?require=writable")
    return console.get("/api/overview").json()["id"], *(console.get(p).status_code for p in paths)


def test_node_without_inodes_stays_ready_and_frees_deleted_files_early(console, monkeypatch):
    body = blobs.stage([os.urandom(100_000)])
    body.install()
    real = os.statvfs
    with monkeypatch.context() as patch:
        patch.setattr(
            os, "statvfs", lambda path: os.statvfs_result((*real(path)[:5], 9000, 3, 3, 0, 255))
        )
        assert state(console) == ("writes_fail", 200, 503)
        with pytest.raises(StorageFull, match="no inodes"):
            blobs.stage([bytes(100_000)])
        for _ in range(2):
            collector.collect(now=clock.now() + 130, grace_seconds=3600)
        assert not body_locations.confirm(body.sha256_hex)
    assert state(console) == HEALTHY


def test_file_system_that_has_halted_without_a_flag_makes_node_unready(console, monkeypatch):
    real = os.open

    def refuse_writers(path, flags, *args, **named):
        if flags & os.O_WRONLY:
            raise OSError(errno.EROFS, "Read-only file system")
        return real(path, flags, *args, **named)

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", refuse_writers)
        assert state(console) == ("writes_fail", 503, 503)
    assert state(console) == HEALTHY


@pytest.mark.parametrize("refused", [("INSERT", "UPDATE"), ("INSERT", "UPDATE", "SELECT")])
def test_alert_is_sent_once_and_ends_although_the_database_fails(console, settings, refused):
    def refuse(execute, sql, *rest):
        if sql.startswith(refused):
            raise OperationalError("disk I/O error")
        return execute(sql, *rest)

    def run_worker():
        for task in (check_data_directory, tasks.watch, tasks.send) * 3:
            with suppress(DatabaseError), transaction.atomic():
                task()
        return [json.loads(body)["text"] for _, body in hook.messages]

    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    with webhook() as hook:
        services.save_webhook("ops", url=hook.url, author="olga")
        assert run_worker() == []
        with connection.execute_wrapper(refuse), pytest.MonkeyPatch.context() as patch:
            # The data path does not go through Django's cursors.
            patch.setattr("rs3gw.storage.rows.upsert_inline", lambda *_: refuse(None, "INSERT"))
            write_failures.suspect()
            assert run_worker() == ["node-1 cannot store writes"]
        assert state(console) == ("writes_fail", 503, 503)
        assert run_worker()[1:] == ["Resolved: node-1 cannot store writes"]
    assert state(console) == HEALTHY


def test_uploads_that_keep_failing_count_until_one_of_their_size_succeeds(console, monkeypatch):
    def fail(*_, **__):
        raise OSError(errno.EIO, "Input/output error")

    def put(size_bytes):
        s3.put_object(Bucket="photos", Key="a", Body=bytes(size_bytes))

    monkeypatch.setattr(write_failures, "FAILING_AFTER_SECONDS", 0)
    s3 = client_of_views()
    s3.create_bucket(Bucket="photos")
    with monkeypatch.context() as patch:
        patch.setattr(blobs, "install_file", fail)
        for _ in range(write_failures.FAILING_AFTER_WRITES):
            with pytest.raises(ClientError):
                put(100_000)
        put(10)
        check_data_directory()
        assert state(console) == ("writes_fail", 200, 503)
    put(100_000)
    assert state(console) == HEALTHY


def test_body_that_fits_on_no_disk_is_not_the_fault_of_the_node():
    error = StorageFull()
    error.__cause__ = OSError(errno.EFBIG, "too large")
    assert not write_health.is_fault_of_node(error)
