"""Unused bodies are deleted by items of the queue, and what interrupted writes leave by a task."""

import hashlib
import os
import shutil
from types import SimpleNamespace

import pytest

from replication.log.writes import object_writes
from replication.models import HealingItem
from replication.repair.healing import disk_workers, healing_jobs
from rs3gw.bodies.transfers import span_streams
from rs3gw.common import clock, hlc, node_confirmation
from rs3gw.storage import rows, selectors, tasks
from rs3gw.storage.core import body_name_set
from rs3gw.storage.disks import (
    abandoned_files,
    backup_holds,
    blind_periods,
    blobs,
    collector_lock,
    partial_bodies,
    unknown_files,
    unused_bodies,
)
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.models import BodyLocation, InlineBody, UnknownFile
from tests.integration.storage.disks.disk_helpers import (
    SIZE_BYTES,
    entry,
    files_on,
    put,
    put_many,
    read,
)

HOUR_SECONDS = 3600


@pytest.fixture
def files_after(node, settings, monkeypatch):
    """A function that lets time pass in these steps, and counts the files."""
    settings.RS3GW_BLOB_GRACE_SECONDS = HOUR_SECONDS
    passed, now = [], clock.now
    monkeypatch.setattr(clock, "now", lambda: now() + sum(passed))
    monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(int(clock.now() * 1000)))

    def run(*steps_seconds):
        for seconds in steps_seconds:
            healing_jobs.count_round()
            passed.append(seconds)
            tasks.free_disk_space()
            disk_workers.work_on_all()
        return len(files_on(settings.RS3GW_DATA_DIR))

    run(0)
    return run


def delete(key):
    name = entry(key).sha256
    object_writes.delete_object(bucket=selectors.find_bucket("photos"), key=key)
    return name


def put_and_delete(key="a"):
    data = put(key)
    os.utime(blobs.file_path(name := delete(key)), (1, 1))
    return name, data


def put_and_delete_next_year():
    put("a")
    next_year = clock.now() + 365 * 24 * HOUR_SECONDS
    os.utime(path := blobs.file_path(delete("a")), (next_year, next_year))
    return path


def test_file_from_a_clock_that_was_ahead_goes_like_a_new_one(files_after):
    put_and_delete_next_year()
    assert files_after(15, *[2 * HOUR_SECONDS] * 4) == 0


def test_clock_that_is_behind_leaves_the_dates_of_files_alone(files_after):
    path = put_and_delete_next_year()
    written_at = path.stat().st_mtime
    rows.observe_all_clocks(hlc.pack(int(written_at * 1000)))
    assert files_after(15, *[2 * HOUR_SECONDS] * 4) == 1
    assert path.stat().st_mtime == written_at


def test_new_index_with_a_clock_that_is_behind_keeps_a_file_and_its_date(files_after):
    path = put_and_delete_next_year()
    written_at = path.stat().st_mtime
    blind_periods.record_used_disk(data_folder().id)
    disk_id, now = data_folder().id, clock.now()
    unused_bodies.delete_due(disk_id, [path.name], now=now, grace_seconds=HOUR_SECONDS)
    assert files_after(15, *[2 * HOUR_SECONDS] * 4) == 1
    assert unknown_files.waiting().get().name == path.name
    assert path.stat().st_mtime == written_at


def test_begun_transfer_from_a_clock_that_was_ahead_is_deleted(files_after):
    old, new = ("a" * 64, SIZE_BYTES), ("b" * 64, SIZE_BYTES)
    partial_bodies.write_span(old, 0, [b"begun"])
    next_year = clock.now() + 365 * 24 * HOUR_SECONDS
    for path in data_folder().incoming.iterdir():
        os.utime(path, (next_year, next_year))
    partial_bodies.write_span(new, 0, [b"begun"])
    tasks.collect_unused_blobs()
    assert list(partial_bodies.missing_ranges([old, new])) == [new[0]]


def test_file_outlasts_its_object_by_the_grace_period(files_after):
    put_and_delete()
    assert files_after(15, HOUR_SECONDS / 2) == 1
    assert files_after(HOUR_SECONDS, 0) == 0
    assert not BodyLocation.objects.exists()
    assert not HealingItem.objects.exists()


def test_bytes_that_are_uploaded_again_stay_as_one_file(files_after):
    name, data = put_and_delete()
    files_after(15)
    put("b", data)
    files_after(2 * HOUR_SECONDS)
    tasks.collect_unused_blobs()
    assert read("b") == data
    assert not data_folder().trash_path(name).exists()


def test_small_bodies_go_also_if_nothing_ever_referred_to_them(files_after):
    put("kept", b"kept")
    put("gone", b"gone")
    delete("gone")
    span_streams.store_whole(hashlib.sha256(b"no event").hexdigest(), [b"no event"])
    files_after(15)
    assert InlineBody.objects.count() == 3
    files_after(HOUR_SECONDS + 5)
    assert bytes(InlineBody.objects.get().data) == b"kept"


def test_disk_that_fills_up_frees_what_waits_or_is_held(files_after, monkeypatch, request):
    request.addfinalizer(lambda: backup_holds.release_except(()))
    put_and_delete("a")
    backup_holds.hold("nightly", body_name_set.pack([put_and_delete("b")[0]]))
    assert files_after(15) == 2
    monkeypatch.setattr(
        shutil, "disk_usage", lambda _: SimpleNamespace(free=0, used=2**40, total=2**40)
    )
    assert files_after(15, 65) == 0


def test_file_goes_when_its_backup_releases_it(files_after):
    backup_holds.hold("nightly", body_name_set.pack([put_and_delete()[0]]))
    kept = files_after(15, 2 * HOUR_SECONDS)
    backup_holds.release_except(())
    assert (kept, files_after(0, HOUR_SECONDS)) == (1, 0)


def test_unknown_file_goes_when_a_person_releases_it(files_after):
    name, _ = put_and_delete()
    UnknownFile.objects.create(store="folders", name=name, size_bytes=1, written_at=clock.utcnow())
    assert files_after(15, 2 * HOUR_SECONDS) == 1
    unknown_files.release_all()
    assert files_after(0, HOUR_SECONDS) == 0


def test_pause_keeps_deletes_away_but_another_delete_does_not(files_after):
    put_and_delete()
    with collector_lock.pause_collection(), collector_lock.pause_collection():
        assert files_after(15, 2 * HOUR_SECONDS) == 1
    with collector_lock.try_collector_lock():
        assert files_after(65, HOUR_SECONDS) == 0


def test_trash_of_an_earlier_release_is_emptied_or_restored(files_after):
    for key in put_many(2):
        unused_bodies.move_to_trash(data_folder(), entry(key).sha256)
    delete("k0")
    BodyLocation.objects.all().delete()
    tasks.collect_unused_blobs()
    assert files_after(2 * HOUR_SECONDS) == 1
    assert blobs.file_path(entry("k1").sha256).exists()


@pytest.mark.parametrize("is_confirmed", [True, False])
def test_start_deletes_only_the_temporary_files_of_dead_processes(node, is_confirmed):
    live, resumable = blobs.stage([os.urandom(SIZE_BYTES)]), ("a" * 64, SIZE_BYTES)
    partial_bodies.write_span(resumable, 0, [b"begun"])
    (dead := data_folder().incoming / "new-0123-4567").touch()
    if not is_confirmed:
        node_confirmation.mark_unconfirmed()
    abandoned_files.delete_at_start()
    assert dead.exists() != is_confirmed
    assert live.temporary.exists()
    assert partial_bodies.missing_ranges([resumable])
