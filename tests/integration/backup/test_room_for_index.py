"""A node whose index lies on one of its drives keeps room for that index on the others."""

import shutil
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from django.db import connection

from rs3gw.bodies import member_room
from rs3gw.common import clock, identity
from rs3gw.common.sqlite import direct_writes
from rs3gw.common.sqlite.base import DatabaseWrapper
from rs3gw.storage.core import room_for_index
from rs3gw.storage.core.disk_states import MARKER_NAME, DiskState
from rs3gw.storage.disks import (
    blind_periods,
    disk_changes,
    disk_list,
    disk_probes,
    disk_reserve,
    unused_bodies,
)
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.errors import StorageFull
from tests.integration.backup.index_disks import FILE, back_up, recover
from tests.integration.backup.schedules import delete, put_some
from tests.integration.storage.disks.disk_helpers import read_all

MIB = 2**20
TOTAL_BYTES, RESERVE_BYTES = 1000 * MIB, 50 * MIB


@pytest.fixture
def free_bytes(disks, settings, monkeypatch):
    """The data directory is a disk too. Returns the free space of each other disk, to change it."""
    free, measure = dict.fromkeys(disks, 900 * MIB), shutil.disk_usage

    def disk_usage(path):
        found = next((size for disk, size in free.items() if Path(path).is_relative_to(disk)), None)
        if found is None:
            return measure(path)
        return measure(path)._replace(total=TOTAL_BYTES, used=TOTAL_BYTES - found, free=found)

    monkeypatch.setattr(shutil, "disk_usage", disk_usage)
    (marker := settings.RS3GW_DATA_DIR / MARKER_NAME).touch()
    disk_probes.check_all()
    yield free
    marker.unlink()


def kept():
    return {Path(disk.path): disk.kept_bytes for disk in disk_list.all_disks() if disk.kept_bytes}


def probe():
    disk_probes.check_all()
    disk_reserve.has_database_space.cache_clear()


def test_room_is_kept_beside_the_backups_and_follows_the_index(free_bytes):
    holders = back_up()
    before = kept()
    assert sorted(before) == holders
    put_some(**{f"small{n}": 16_000 for n in range(100)}), back_up()
    assert all(kept()[disk] > before[disk] + 1_600_000 for disk in holders)
    assert min(kept().values()) > disk_reserve.index_bytes()


def test_no_room_is_kept_if_the_index_has_a_disk_of_its_own(disks):
    assert back_up() and not kept()


def test_bodies_leave_the_room_and_reports_count_it_as_used(free_bytes):
    path = back_up()[0]
    free_bytes[path] = kept()[path] + RESERVE_BYTES + 10 * MIB
    probe()
    disk = disk_changes.named(str(path))
    assert member_room.room_on(disk).free_bytes == 10 * MIB
    disk_reserve.require_space(disk_folder(disk).root, 10 * MIB)
    with pytest.raises(OSError, match="room"):
        disk_reserve.require_space(disk_folder(disk).root, 10 * MIB + 1)
    free_bytes[path] -= 11 * MIB
    probe()
    assert disk_changes.named(str(path)).state == DiskState.FULL


def test_small_objects_wait_until_some_drive_has_room_for_the_index(free_bytes):
    holders = back_up()
    free_bytes.update(kept())
    probe()
    with pytest.raises(StorageFull):
        put_some(small=1000)
    [roomy] = set(free_bytes) - set(holders)
    assert roomy in back_up() and roomy in back_up() and roomy in kept()
    probe()
    put_some(small=1000)


def test_small_objects_cannot_outgrow_the_room_between_two_checks(free_bytes):
    back_up()
    free_bytes.update({disk: size + RESERVE_BYTES // 2 + MIB for disk, size in kept().items()})
    probe()
    with pytest.raises(StorageFull):
        for number in range(100):
            disk_reserve.has_database_space.cache_clear()
            put_some(**{f"small{number}": 16_000})
    assert number > 10


def test_mount_point_of_the_index_does_not_become_a_new_disk(folder, settings, tmp_path):
    identity.load()
    settings.RS3GW_DATA_DIR, data_dir = tmp_path / "unmounted", settings.RS3GW_DATA_DIR
    settings.RS3GW_DATA_DIR.mkdir()
    settings.RS3GW_BODY_DIRS = [str(settings.RS3GW_DATA_DIR), *settings.RS3GW_BODY_DIRS]
    disk_probes.check_all()
    settings.RS3GW_DATA_DIR = data_dir
    assert not list((tmp_path / "unmounted").iterdir())


def test_drive_that_could_never_hold_the_index_keeps_no_room():
    assert room_for_index.next_kept_bytes(MIB, 600 * MIB, 700 * MIB) == 0


def test_room_is_not_stored_again_for_each_small_change():
    kept_bytes = room_for_index.next_kept_bytes(0, 1000 * MIB, 10**12)
    sizes = (room_for_index.next_kept_bytes(kept_bytes, n * MIB, 10**12) for n in (500, 990, 1010))
    assert [size == kept_bytes for size in sizes] == [False, True, True]


def test_recovery_may_use_the_reserve_of_the_data_directory(disks, settings, monkeypatch):
    stored = put_some(small=1000)
    back_up()
    measure = shutil.disk_usage

    def disk_usage(path):
        is_full = Path(path) == settings.RS3GW_DATA_DIR
        return measure(path)._replace(free=4 * MIB) if is_full else measure(path)

    monkeypatch.setattr(shutil, "disk_usage", disk_usage)
    recover(disks)
    assert read_all(stored) == stored


def test_full_disk_moves_files_from_before_a_recovery_to_the_trash_at_once(disks, monkeypatch):
    def collect_new_file():
        put_some(large=FILE), delete("large")
        disk_list.update(lambda all_disks: [replace(d, state=DiskState.FULL) for d in all_disks])
        for disk in disk_list.all_disks():
            names = [file.name for file in Path(disk.path).glob("*/blobs/*/*")]
            unused_bodies.delete_due(disk.id, names, now=clock.now(), grace_seconds=3600)
        disk_probes.check_all()
        return [len(list(disks[0].parent.glob(f"*/*/{one}"))) for one in ("blobs/*/*", "trash/*")]

    copies, trashed = collect_new_file()
    assert copies and not trashed
    monkeypatch.setattr(blind_periods, "known_until", clock.now)
    assert collect_new_file() == [0, 2 * copies]


def test_direct_writes_need_the_room_once_and_return_to_the_log(db, tmp_path):
    file = tmp_path / "index" / "new.sqlite3"
    file.parent.mkdir()
    other = DatabaseWrapper({**connection.settings_dict, "OPTIONS": {}, "NAME": str(file)})
    with closing(other), other.cursor() as cursor:
        with direct_writes.without_log(other):
            cursor.execute("CREATE TABLE large AS SELECT zeroblob(20000000)")
            assert sum(one.stat().st_size for one in file.parent.iterdir()) < 21_000_000
        assert cursor.execute("PRAGMA journal_mode").fetchone() == ("wal",)
        assert file.stat().st_size > 20_000_000
