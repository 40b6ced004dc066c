"""A full disk gets the space of deleted objects back early."""

import errno
import os
import shutil
from types import SimpleNamespace

import pytest

from rs3gw.common import clock
from rs3gw.storage import blobs, collector
from rs3gw.storage.errors import StorageFull


@pytest.mark.parametrize(
    ("free_bytes", "age_seconds", "stays"), [(0, 90, False), (0, 0, True), (2**31, 90, True)]
)
def test_an_unused_body_goes_early_only_there(db, monkeypatch, free_bytes, age_seconds, stays):
    body = blobs.stage([os.urandom(100_000)])
    body.install()
    disk = SimpleNamespace(free=free_bytes, total=2**40)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    for _ in range(2):
        collector.make_room(now=clock.now() + age_seconds)
    assert blobs.has_file(body.sha256_hex) == stays


def test_the_refusal_says_when_there_is_room_again(db, monkeypatch):
    def full(_):
        raise OSError(errno.ENOSPC, "No space left on device")

    blobs.incoming_directory()
    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(StorageFull, match="within 3 minutes"):
        blobs.stage([os.urandom(100_000)])
