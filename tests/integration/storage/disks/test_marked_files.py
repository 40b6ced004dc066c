"""A file that a killed process has left without a row gets one, and is collected like any other."""

import hashlib
import os

import pytest

from replication.log.writes import object_writes
from replication.models import HealingItem
from rs3gw.bodies.steps import checks
from rs3gw.common import clock
from rs3gw.start.core.evidence import StartCommand
from rs3gw.storage import selectors
from rs3gw.storage.disks import (
    blind_periods,
    blobs,
    body_locations,
    disk_changes,
    file_marks,
    location_fill,
    marked_files,
    unknown_files,
)
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.models import UnknownFile
from tests.helpers import collector, starts
from tests.helpers.servers import wait_until
from tests.integration.storage.disks.disk_helpers import entry, files_on, put, read


class Killed(BaseException):
    """No handler of the product catches this error."""


def install_until_killed(data, mount, *, before):
    """Store bytes on a disk as a repair or a move does, but die before the named function."""

    def die(*_, **__):
        raise Killed

    folder = disk_folder(disk_changes.named(str(mount)))
    folder.make_directory(folder.incoming)
    (temporary := folder.incoming / "copy").write_bytes(data)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(body_locations, before, die)
        with pytest.raises(Killed):
            blobs.install_on_disk(folder, temporary, hashlib.sha256(data).hexdigest())


def file_count(mounts):
    return sum(len(files_on(mount)) for mount in mounts)


def collect():
    marked_files.record_abandoned()
    location_fill.finish()
    marked_files.record_abandoned()
    for _ in range(2):
        collector.collect(now=clock.now() + 5, grace_seconds=0)


@pytest.fixture
def old_marks(monkeypatch):
    monkeypatch.setattr(marked_files, "ABANDONED_SECONDS", 0.0)


@pytest.fixture
def orphan(mounts):
    """Leave a file without a row or an object, which is newer than the index's last change."""
    starts.start(StartCommand.WORK)
    location_fill.finish()
    put("other")
    # File systems round times down.
    clock.sleep(0.02)
    install_until_killed(os.urandom(20_000), mounts[0], before="record")


@pytest.mark.parametrize("has_later_change", [False, True])
def test_file_without_a_row_is_collected_after_a_restart(
    mounts, orphan, old_marks, has_later_change
):
    if has_later_change:
        clock.sleep(0.02)
        put("small", b"in the database")
    starts.start(StartCommand.WORK)
    collect()
    assert file_count(mounts) == 1 and read("other")
    assert not unknown_files.waiting().exists() and not file_marks.existing()


def test_file_is_collected_if_only_its_process_has_died(mounts, orphan, old_marks):
    collect()
    assert file_count(mounts) == 1 and not marked_files.record_abandoned()


def test_file_of_a_running_write_is_left_alone(mounts, orphan, monkeypatch):
    monkeypatch.setattr(marked_files, "ABANDONED_SECONDS", 3600.0)
    collect()
    assert file_count(mounts) == 2 and marked_files.record_abandoned()


def test_index_that_is_older_than_its_disk_keeps_a_marked_file(mounts, orphan, old_marks):
    blind_periods.record_used_disk(disk_changes.named(str(mounts[0])).id)
    collect()
    assert file_count(mounts) == 2 and unknown_files.waiting().count() == 1


@pytest.mark.parametrize("before", ["record", "delete_spare_copy"])
def test_interrupted_move_leaves_one_file(mounts, old_marks, before):
    data = put("a")
    target = next(mount for mount in mounts if not files_on(mount))
    install_until_killed(data, target, before=before)
    assert file_count(mounts) == 2
    collect()
    wait_until(lambda: file_count(mounts) == 1, seconds=10, what="the second file is deleted")
    assert read("a") == data


def test_unknown_file_goes_with_an_object_that_has_returned_only_briefly(mounts):
    put("a")
    sha256 = entry("a").sha256
    UnknownFile.objects.create(
        store=unknown_files.FOLDERS, name=sha256, size_bytes=20_000, written_at=clock.utcnow()
    )
    item = HealingItem.objects.create(
        sha256=sha256,
        size_bytes=20_000,
        kind="stat",
        next_attempt_at=clock.utcnow(),
        created_at=clock.utcnow(),
    )
    checks.stat([item])
    object_writes.delete_object(bucket=selectors.find_bucket("photos"), key="a")
    collect()
    assert file_count(mounts) == 0
