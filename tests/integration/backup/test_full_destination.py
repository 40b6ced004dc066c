"""Deleting objects frees room at a full destination, which always keeps a whole backup."""

import errno
import shutil
import threading
from pathlib import Path

import pytest

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.packs import packer
from rs3gw.common import clock
from tests.helpers.servers import wait_until
from tests.integration.backup.schedules import (
    back_up,
    command,
    conditions,
    delete,
    put_some,
    schedule,
    work,
)
from tests.integration.storage.disks.disk_helpers import entry, read

SIZE = 100_000


def used_bytes(folder):
    return sum(size for _, size in FolderDestination(str(folder)).walk(""))


def limit_disk(folder, monkeypatch):
    """A disk for 40 objects, of which backups leave a fifth free."""
    usage = shutil.disk_usage

    def small_disk(path):
        if path != folder:
            return usage(path)
        return usage(path)._replace(total=40 * SIZE, free=40 * SIZE - used_bytes(folder))

    monkeypatch.setattr(shutil, "disk_usage", small_disk)


def limit_quota(folder, monkeypatch):
    """A quota for 34 objects, which shows only when it refuses a write, as that of a bucket."""
    real, lock = Path.replace, threading.Lock()

    def replace_within_quota(path, target):
        with lock:
            if path.is_relative_to(folder) and used_bytes(folder) > 34 * SIZE:
                raise OSError(errno.EDQUOT, "Quota exceeded")
            return real(path, target)

    monkeypatch.setattr(Path, "replace", replace_within_quota)


@pytest.fixture
def objects(folder, monkeypatch):
    """30 objects that are backed up, six to a pack, in the order of the packs."""
    monkeypatch.setattr(packer, "PACK_BYTES", 6 * SIZE)
    written = put_some(**{f"old{n}": SIZE for n in range(30)})
    schedule(folder), work()
    return {key: written[key] for key in sorted(written, key=lambda key: entry(key).sha256)}


def keep_a_third(objects):
    kept = dict(list(objects.items())[::3])
    for key in objects.keys() - kept:
        delete(key)
    return kept


def assert_restores(folder, objects):
    assert "is intact" in command(folder, "verify", folder)
    command(folder, "restore", folder, "--replace")
    assert {key: read(key) for key in objects} == objects


@pytest.mark.parametrize(
    ("limit", "new_count"), [(limit_disk, 0), (limit_disk, 4), (limit_quota, 1)]
)
def test_one_backup_frees_the_room_of_deleted_objects(
    folder, objects, monkeypatch, limit, new_count
):
    limit(folder, monkeypatch)
    put_some(huge=12 * SIZE)
    assert "Make room there" in back_up().problem
    delete("huge")
    kept = keep_a_third(objects) | put_some(**{f"new{n}": SIZE for n in range(new_count)})
    schedule(folder, keep=1)

    assert back_up().problem == "" and used_bytes(folder) < (len(kept) + 1) * SIZE
    kept |= put_some(huge=12 * SIZE)
    assert back_up().problem == "" and not conditions()
    assert_restores(folder, kept)


def test_backups_that_the_schedule_keeps_are_not_given_up_for_room(folder, objects, monkeypatch):
    limit_disk(folder, monkeypatch), keep_a_third(objects)
    [first] = folder.glob("*.rs3gw-region")
    assert back_up().problem == "" and used_bytes(folder) < 31 * SIZE
    put_some(new=4 * SIZE)
    assert "It needs room" in back_up().problem
    assert "is intact" in command(folder, "verify", first)


def test_only_backup_stays_if_the_next_does_not_fit(folder, objects, monkeypatch):
    limit_disk(folder, monkeypatch), keep_a_third(objects), put_some(huge=12 * SIZE)
    schedule(folder, keep=1)
    assert "It needs room" in back_up().problem
    assert_restores(folder, objects)


def test_backup_is_whole_after_each_deletion(folder, objects, monkeypatch):
    limit_disk(folder, monkeypatch), keep_a_third(objects), schedule(folder, keep=1)
    real, moments = FolderDestination.delete, []

    def delete_and_copy(self, name):
        real(self, name)
        moments.append(shutil.copytree(folder, folder.with_name(f"moment-{len(moments)}")))

    monkeypatch.setattr(FolderDestination, "delete", delete_and_copy)
    assert back_up().problem == "" and len(moments) > 10
    assert all("is intact" in command(folder, "verify", one) for one in moments)


def test_failed_backups_delete_no_pack_of_a_missing_one(folder, monkeypatch):
    put_some(cat=SIZE), schedule(folder)
    first = Path(work().last_file)
    wait_until(lambda: clock.now() > first.stat().st_mtime + 1, seconds=5, what="a second")
    delete("cat"), back_up()
    aside = first.rename(folder.with_name("aside"))

    def refuse(*_):
        raise BackupError("The line is dead.")

    with monkeypatch.context() as patch:
        patch.setattr(FolderDestination, "require_room", refuse)
        assert [back_up().state for _ in range(2)] == ["failed"] * 2
    assert "is intact" in command(folder, "verify", aside.rename(first))
