"""Bodies are spread over the disks, found there, and deleted there."""

import contextlib
import hashlib
import io
import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from django.db import connections

from replication.jobs.turns import run_time_slice
from replication.log.writes import object_writes
from replication.models import DamagedBody, HealingItem, StorageClass
from replication.repair.healing import disk_jobs, scrub_jobs
from rs3gw.backup import services as backup
from rs3gw.backup import tables
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.common import clock, identity
from rs3gw.storage import selectors
from rs3gw.storage.core.pieces import Piece
from rs3gw.storage.disks import blobs, body_locations, disk_probes, partial_bodies, unused_bodies
from rs3gw.storage.disks.incoming_files import folders_for_writing
from rs3gw.storage.models import BodyLocation, ObjectVersion
from tests.helpers import collector
from tests.helpers.servers import free_port, wait_until
from tests.integration.storage.disks.disk_helpers import (
    checked,
    entry,
    files_on,
    put,
    put_many,
    read,
    read_all,
    run_jobs,
    unmount,
    work_once,
)

KEY = BackupKey("k" * 64, is_passphrase=False)


def count_files(mounts):
    return sum(len(files_on(mount)) for mount in mounts)


def collect():
    collector.compare_all()
    for _ in range(2):
        collector.collect(now=clock.now() + 5, grace_seconds=0)


def test_bodies_are_spread_and_leave_data_directory_alone(mounts, settings):
    written = put_many(40) | {"large": put("large", os.urandom(5_000_000))}
    assert all(files_on(mount) for mount in mounts) and count_files(mounts) == 41
    assert not files_on(settings.RS3GW_DATA_DIR)
    assert read_all(written) == written


def test_node_that_gets_disks_later_keeps_and_can_drain_its_bodies(node, settings, tmp_path):
    written = put_many(5)
    settings.RS3GW_BODY_DIRS = [str(tmp_path / "a")]
    disk_probes.check_all()
    collect()
    assert read_all(written) == written and len(files_on(settings.RS3GW_DATA_DIR)) == 5
    disk_jobs.drain("data")
    run_jobs()
    assert read_all(written) == written and not files_on(settings.RS3GW_DATA_DIR)


def test_same_bytes_from_many_writers_end_as_one_file(mounts):
    data = os.urandom(30_000)

    def write_and_read(number):
        try:
            return put(f"k{number}", data) == read(f"k{number}")
        finally:
            connections.close_all()

    with ThreadPoolExecutor(6) as pool:
        assert all(pool.map(write_and_read, range(60)))
    collect()
    wait_until(lambda: count_files(mounts) == 1, seconds=10, what="spare copies are deleted")
    assert read("k0") == data


@pytest.mark.parametrize("first_copy", ["in place", "in the trash", "lost"])
def test_bytes_that_arrive_on_the_disk_of_the_second_copy_can_be_used(mounts, first_copy):
    def staged_in(folder):
        with mock.patch.object(blobs, "folders_for_writing", lambda: [folder]):
            return blobs.stage_raw([data])

    data, (first, second, _) = os.urandom(30_000), folders_for_writing()
    name = hashlib.sha256(data).hexdigest()
    for number, folder in enumerate((first, second)):
        copy = staged_in(folder)
        blobs.install_on_disk(folder, copy.temporary, Piece(1, number).file_name(name))
    if first_copy == "in the trash":
        unused_bodies.move_to_trash(first, name)
    elif first_copy == "lost":
        first.file_path(name).unlink()

    staged_in(second).install()

    assert blobs.file_path(name).read_bytes() == data
    assert first_copy != "in place" or body_locations.locate(name).id == first.id


def test_deleted_object_leaves_no_file_and_no_location(mounts):
    kept = put("kept")
    put("deleted")
    object_writes.delete_object(bucket=selectors.find_bucket("photos"), key="deleted")
    collect()
    assert (count_files(mounts), BodyLocation.objects.count(), read("kept")) == (1, 1, kept)


def test_comparison_records_file_whose_location_was_lost(mounts):
    data = put("k")
    BodyLocation.objects.all().delete()
    collect()
    assert read("k") == data


@pytest.mark.parametrize("size_bytes", [0, 20_000])
def test_comparison_keeps_spare_copy_if_recorded_one_is_damaged(mounts, size_bytes):
    data, name = put("k"), entry("k").sha256
    recorded = blobs.file_path(name)
    [root] = next(mount for mount in mounts if not files_on(mount)).glob("disk-*")
    (root / "blobs" / name[:2]).mkdir(parents=True)
    shutil.copy(recorded, root / "blobs" / name[:2])
    recorded.write_bytes(bytes(size_bytes))
    collect()
    assert read("k") == data


def test_scrub_reads_all_disks_and_sets_damage_aside_on_its_disk(mounts, settings):
    settings.RS3GW_SCRUB_TRANQUILITY = 0
    put_many(20)
    damaged = blobs.file_path(entry("k3").sha256)
    damaged.write_bytes(b"x" * damaged.stat().st_size)
    job = scrub_jobs.start_scrub("test")
    run_time_slice(job)
    assert (job.state, job.done_bodies, job.damaged_bodies) == ("done", 20, 1)
    assert DamagedBody.objects.get().path.startswith(str(damaged.parents[2]))
    assert not body_locations.confirm(damaged.name)


@pytest.mark.parametrize("target", ["same disks", "other disks", "no disks", "new data directory"])
def test_backup_is_restored_onto(mounts, settings, tmp_path, target):
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    written, file = put_many(12), io.BytesIO()
    backup.create(file, KEY, has_bodies=True)
    if target != "same disks":
        (settings.RS3GW_DATA_DIR / "disks.json").unlink()
    if target.endswith(" disks") and target != "same disks":
        for mount in mounts:
            shutil.rmtree(mount)
        mounts = [tmp_path / "x", tmp_path / "y"] if target == "other disks" else []
        settings.RS3GW_BODY_DIRS = list(map(str, mounts))
    backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    assert read_all(written) == written
    assert count_files(mounts or [settings.RS3GW_DATA_DIR]) == 12
    assert BodyLocation.objects.count() == 12


@pytest.fixture
def backup_bytes(mounts, settings):
    """A backup of 80 objects."""
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    put_many(80)
    file = io.BytesIO()
    backup.create(file, KEY, has_bodies=True)
    return file.getvalue()


def limit_free_space(monkeypatch, free_bytes_by_mount):
    """Make these disks 20 MiB large, with so many bytes free; their reserve is 1 MiB."""
    disk_usage = shutil.disk_usage

    def limited(path):
        usage, total = disk_usage(path), 20 * 2**20
        for mount, free in free_bytes_by_mount.items():
            if str(path).startswith(str(mount)):
                return usage._replace(total=total, used=total - free, free=free)
        return usage

    monkeypatch.setattr(shutil, "disk_usage", limited)
    disk_probes.check_all()


def test_failed_restore_leaves_the_disks_of_a_lost_node_untouched(mounts, backup_bytes, settings):
    (settings.RS3GW_DATA_DIR / "disks.json").unlink()
    ObjectVersion.objects.all().delete()
    BodyLocation.objects.all().delete()
    with pytest.raises(BackupError):
        backup.restore(io.BytesIO(backup_bytes[:-1000]), KEY, is_replacing=True)
    assert [disk.state for disk in disk_probes.check_all()] == ["refused"] * 3
    collect()
    assert count_files(mounts) == 80
    backup.restore(io.BytesIO(backup_bytes), KEY, is_replacing=True)
    assert BodyLocation.objects.count() == count_files(mounts) == 80


def test_restore_needs_no_room_for_files_that_the_disks_have(mounts, backup_bytes, monkeypatch):
    data = read("k0")
    limit_free_space(monkeypatch, dict.fromkeys(mounts, 1000))
    backup.restore(io.BytesIO(backup_bytes), KEY, is_replacing=True)
    assert read("k0") == data


def test_restore_repairs_damaged_files_and_the_name_in_markers(mounts, backup_bytes):
    data, marker = read("k0"), mounts[0] / disk_probes.MARKER_NAME
    blobs.file_path(entry("k0").sha256).write_bytes(bytes(len(data)))
    marker.write_text(json.dumps(json.loads(marker.read_text()) | {"node_id": "replaced"}))
    backup.restore(io.BytesIO(backup_bytes), KEY, is_replacing=True)
    assert read("k0") == data
    assert json.loads(marker.read_text())["node_id"] == identity.load().node_id


def test_transfer_begins_and_resumes_on_a_disk_that_has_room(mounts, monkeypatch):
    limit_free_space(monkeypatch, dict(zip(mounts, [3 * 2**20, 6 * 2**20, 6 * 2**20], strict=True)))
    data, sha256 = b"", ""
    while not data or folders_for_writing(sha256)[0].disk.path != str(mounts[0]):
        data = os.urandom(3 * 2**20)
        sha256 = hashlib.sha256(data).hexdigest()

    def interrupted():
        yield data[:1000]
        raise ConnectionResetError

    with pytest.raises(ConnectionResetError):
        partial_bodies.write_span(body := (sha256, len(data)), 0, interrupted())
    assert partial_bodies.missing_ranges([body]) == {sha256: [(1000, len(data))]}
    partial_bodies.write_span(body, 1000, [data[1000:]])
    assert partial_bodies.finish(body)
    assert (count_files(mounts[:1]), count_files(mounts)) == (0, 1)


def test_refill_stops_searching_storage_classes_for_what_was_never_moved(mounts):
    StorageClass.objects.create(uid="u", name="COLD", endpoint="gone", bucket="cold", actor=1)
    put_many(40)
    unmount(mounts[0])
    checked(mounts[0])
    work_once()
    assert HealingItem.objects.update(attempts=9)
    work_once()
    assert not HealingItem.objects.filter(attempts__lt=9).exists()


def test_backup_fails_while_disk_with_bodies_is_missing(mounts):
    put_many(30)
    unmount(mounts[0])
    checked(mounts[0])
    with pytest.raises(BackupError, match="its disk is missing"):
        backup.create(io.BytesIO(), KEY, has_bodies=True)
    disk_jobs.replace(str(mounts[0]))
    assert 0 < backup.create(io.BytesIO(), KEY, has_bodies=True).totals.bodies < 30


def test_backup_has_body_of_object_that_is_deleted_meanwhile(mounts, settings, monkeypatch):
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    data, file, snapshot = put("k"), io.BytesIO(), tables.snapshot

    @contextlib.contextmanager
    def snapshot_and_delete():
        with snapshot():
            yield
        object_writes.delete_object(bucket=selectors.find_bucket("photos"), key="k")

    monkeypatch.setattr(tables, "snapshot", snapshot_and_delete)
    backup.create(file, KEY, has_bodies=True)
    collect()
    backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    assert read("k") == data
