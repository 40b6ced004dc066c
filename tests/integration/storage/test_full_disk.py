"""A full disk gets the space of deleted objects back early."""

import os
import shutil
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from django.db import connection

from rs3gw.common import clock
from rs3gw.storage.disks import blobs, body_locations, disk_reserve
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import StorageFull
from tests.helpers import collector


@pytest.mark.parametrize(
    ("free_bytes", "age_seconds", "stays"), [(0, 90, False), (0, 0, True), (2**31, 90, True)]
)
def test_unreferenced_body_is_collected_early_only_on_full_disk(
    db, monkeypatch, free_bytes, age_seconds, stays
):
    body = blobs.stage([os.urandom(100_000)])
    body.install()
    disk = SimpleNamespace(free=free_bytes, total=2**40)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    for _ in range(2):
        collector.collect(now=clock.now() + age_seconds, grace_seconds=3600)
    assert bool(body_locations.recorded_size(body.sha256_hex)) == stays


@pytest.mark.parametrize("size_bytes", [1, 100_000])
def test_uploads_leave_disk_reserve_for_deletes(db, monkeypatch, request, size_bytes):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=2**20, total=2**40))
    disk_reserve.has_database_space.cache_clear()
    request.addfinalizer(disk_reserve.has_database_space.cache_clear)
    # PostgreSQL keeps small objects on a disk of its own.
    is_elsewhere = size_bytes == 1 and connection.vendor != "sqlite"
    with nullcontext() if is_elsewhere else pytest.raises(StorageFull, match="within 3 minutes"):
        blobs.stage([bytes(size_bytes)])
    assert list(data_folder().incoming.glob("*")) == []
