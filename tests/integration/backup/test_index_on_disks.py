"""A lone node with protection keeps a backup of its index on its disks."""

import os
import shutil
import threading
from itertools import combinations, count
from unittest import mock

import pytest
from django.core.management import CommandError, call_command

from replication.repair.protection import protection_goal
from rs3gw.backup import tasks
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.on_disks import copy_upkeep, disk_destination
from rs3gw.backup.packs import index_blocks
from rs3gw.backup_status import index_copies, node_backups
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock, commit_detection
from rs3gw.storage import selectors
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.disks import disk_changes, disk_list, disk_probes
from rs3gw.storage.errors import DiskError
from rs3gw.storage.models import DiskStamp, RowFollower
from tests.helpers.large_data import add_small_objects
from tests.integration.backup import schedules
from tests.integration.backup.index_disks import (
    FILE,
    back_up,
    conditions,
    files,
    found_on,
    recover,
)
from tests.integration.backup.schedules import SMALL, delete, flip, packs, put_some
from tests.integration.storage.disks.disk_helpers import read_all


def test_disk_with_a_backup_that_the_database_does_not_know_is_not_added(disks):
    put_some(small=SMALL)
    known, unknown = (disk_changes.named(str(path)) for path in back_up()[:2])
    disk_list.forget(known.id), disk_list.forget(unknown.id)
    DiskStamp.objects.filter(disk=unknown.id).delete()

    assert disk_changes.add(known.path).is_working
    with pytest.raises(DiskError, match="setup --recover"):
        disk_changes.add(unknown.path)


def test_any_two_disks_have_it_and_an_idle_node_writes_nothing(disks):
    put_some(small=SMALL), delete("small")
    assert len(back_up()) == 3
    assert all(found_on(pair) for pair in combinations(disks, 2))
    tasks.trim_row_changes()
    before = files(*disks), index_copies.load(), commit_detection.marker()
    back_up()
    assert (files(*disks), index_copies.load(), commit_detection.marker()) == before
    assert index_copies.status().is_current


def test_backups_write_the_changes_and_do_not_pile_up(disks):
    put_some(**{f"old{n}": 10_000 for n in range(50)}, large=2**21)
    disk = back_up()[0]
    first = files(disk)
    for _ in range(8):
        put_some(new=16_000), back_up(), tasks.trim_row_changes()
    assert 500_000 < sum(first.values()) < 600_000
    assert sum(size for path, size in files(disk).items() if path not in first) < 70_000


def test_backup_reads_no_more_beside_more_objects(disks):
    def read_bytes_beside(more):
        add_small_objects(selectors.find_bucket("photos"), [f"{more}/{n}" for n in range(more)])
        back_up()
        put_some(small=SMALL), delete(f"{more}/7")
        with mock.patch.object(index_blocks, "compress", wraps=index_blocks.compress) as compress:
            back_up()
        return sum(len(call.args[0]) for call in compress.call_args_list)

    assert 1.2 * read_bytes_beside(100) > read_bytes_beside(3000)


@pytest.mark.parametrize("fate", ["dies", "is drained"])
def test_backup_moves_to_another_disk(disks, fate):
    old = back_up()[0]
    if fate == "dies":
        shutil.rmtree(old), disk_probes.check_all()
    else:
        disk_list.update_disk(disk_changes.named(str(old)).id, use=DiskUse.DRAINING)
    assert back_up() == [disk for disk in disks if disk != old]
    tasks.trim_row_changes()
    assert not files(old) and RowFollower.objects.count() == 3


def test_new_disk_gets_its_backup_in_turns(disks, monkeypatch, tmp_path):
    shutil.rmtree(disks[0]), shutil.rmtree(disks[1]), disk_probes.check_all()
    assert back_up() == disks[2:]
    (tmp_path / "e").mkdir(), disk_changes.add(str(tmp_path / "e")), put_some(small=SMALL)
    with monkeypatch.context() as patch:
        patch.setattr(copy_upkeep, "TURN_SECONDS", -1)
        assert back_up() == disks[2:] and not conditions()
        assert found_on(disks[2:])[0].head.index.version_count == 1
        patch.setattr(clock, "now", lambda now=clock.now: now() + 700)
        assert conditions() == {"index_backup_behind"}
    assert len(back_up()) == 3


def test_hanging_disk_is_left_behind(disks, monkeypatch, settings):
    hanging, answers, real = back_up()[0], threading.Event(), os.scandir

    def scandir(path):
        if str(path).startswith(f"{hanging}/"):
            answers.wait(60)
        return real(path)

    put_some(small=SMALL)
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 2
    monkeypatch.setattr(disk_destination, "PACK_BYTES", 0)
    monkeypatch.setattr(os, "scandir", scandir)
    try:
        back_up()
        others = [disk for disk in disks if disk != hanging]
        assert back_up() == others
    finally:
        answers.set()
    assert [one.head.index.version_count for one in found_on(others)] == [1, 1, 1]


def test_failure_warns_until_another_disk_has_taken_over(disks):
    [folder] = back_up()[0].glob("*/index")
    [packs_folder] = folder.glob("packs-*")
    shutil.rmtree(packs_folder), packs_folder.touch(), put_some(small=SMALL), back_up()
    assert conditions() == {"index_backup_behind"}
    back_up()
    assert folder.parents[1] not in back_up() and not conditions()


def test_crash_at_any_write_leaves_a_whole_backup(disks, monkeypatch):
    class PowerLost(Exception):
        pass

    def until_crash(method):
        def call(*args, **named):
            if next(calls) >= 0:
                raise PowerLost
            return method(*args, **named)

        return call

    for disk in disks[1:]:
        shutil.rmtree(disk)
    disk_probes.check_all(), back_up()
    for last in count():
        objects, calls = put_some(small=SMALL), count(-last)
        with monkeypatch.context() as patch:
            for name in ("put", "delete"):
                patch.setattr(FolderDestination, name, until_crash(vars(FolderDestination)[name]))
            try:
                back_up()
                break
            except PowerLost:
                found_on(disks[:1])[0].verify()
        back_up()
    assert last > 5
    recover(disks[:1])
    assert read_all(objects) == objects


def test_damaged_backups_are_passed_over_and_mended(disks):
    objects = put_some(small=SMALL)
    for disk in sorted(back_up(), key=lambda disk: found_on([disk])[0].name)[1:]:
        list(map(flip, packs(disk)))
    recover(disks)
    assert read_all(objects) == objects
    back_up()
    assert len([one.verify() for one in found_on(disks)]) == 3


def test_recovery_says_what_is_wrong(disks, tmp_path):
    with pytest.raises(CommandError, match="no backup of the index"):
        recover(disks)
    [folder] = back_up()[0].glob("*/index")
    with pytest.raises(CommandError, match="leave it out if the disk is lost"):
        recover([*disks, tmp_path / "none"])
    with pytest.raises(CommandError, match="setup --recover"):
        schedules.command(disks[0], "restore", folder, "--replace")
    (tmp_path / "key").write_text("x" * 64)
    with pytest.raises(CommandError, match="too few shares"):
        recover(back_up()[:1])


def test_new_secret_key_replaces_the_backup(disks, settings):
    back_up()
    before = files(*disks)
    settings.SECRET_KEY_FALLBACKS, settings.SECRET_KEY = [settings.SECRET_KEY], "n" * 64
    back_up()
    assert len(found_on(disks)) == 3 and not before.keys() & files(*disks)
    assert not conditions()


def test_backup_ends_with_the_protection_and_returns_with_it(disks):
    back_up(), protection_goal.store(Goal(disks=0)), tasks.back_up_index(), tasks.trim_row_changes()
    assert not any(files(*disks).values()) and not RowFollower.objects.exists()
    protection_goal.store(Goal(disks=1)), back_up()
    assert len(found_on(disks)) == 2


def test_missing_goal_erases_no_backup(disks, monkeypatch):
    back_up()
    before = files(*disks)
    monkeypatch.setattr(protection_goal, "current", lambda: None)
    tasks.back_up_index()
    assert files(*disks) == before


def test_recovery_leaves_a_database_alone_that_is_up_to_date(disks):
    back_up()
    with pytest.raises(CommandError, match="no newer index than the database"):
        call_command("backup", "restore", "--from-disks")


def test_it_is_no_backup_of_the_region_and_leaves_schedules_alone(disks, folder):
    put_some(file=FILE), back_up()
    assert not node_backups.is_region_backed_up() and not node_backups.statuses()
    schedules.schedule(folder), schedules.work()
    delete("file"), back_up(), tasks.trim_row_changes()
    assert RowFollower.objects.count() == 4 and schedules.back_up().problem == ""


@pytest.mark.parametrize("is_older", [True, False])
def test_restore_says_if_the_disks_have_a_newer_index(disks, tmp_path, is_older):
    put_some(small=SMALL)
    index_copies.save(index_copies.State(serial=int(clock.now()) + 60 * is_older))
    back_up()
    with mock.patch.object(clock, "utcnow", return_value=clock.from_ms(clock.now_ms() + 10_000)):
        schedules.command(disks[0], "create", file := str(tmp_path / "node"), "--with-index")
    said = schedules.command(disks[0], "restore", file, "--replace")
    assert ("restore --from-disks" in said) == is_older
