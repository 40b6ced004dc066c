"""The table has a row for each file, is filled in the background, and yields to the disk."""

import os

import pytest

from replication.log.writes import object_writes
from rs3gw.common import clock, process_state, stopping
from rs3gw.storage import commit, selectors
from rs3gw.storage.core.generations import Age
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import (
    blobs,
    body_locations,
    collector_lock,
    disk_comparison,
    disk_stamps,
    disk_totals,
    location_fill,
    unused_bodies,
)
from rs3gw.storage.errors import NoSuchBucket
from rs3gw.storage.models import BodyLocation, DiskTotal, LocationFill
from tests.integration.storage.disks.disk_helpers import (
    SIZE_BYTES,
    checked,
    entry,
    keys_on,
    put,
    put_many,
    read_all,
    remount,
    unmount,
)


@pytest.fixture(params=["node", "mounts"])
def any_layout(node, request):
    request.getfixturevalue(request.param)


@pytest.fixture
def compared(monkeypatch):
    prefixes, compare = [], disk_comparison.compare_prefix

    def record(disk_id, prefix, *rest):
        prefixes.append(prefix)
        return compare(disk_id, prefix, *rest)

    monkeypatch.setattr(disk_comparison, "compare_prefix", record)
    return prefixes


def counted():
    totals = list(map(body_locations.contents_of, body_locations.working_ids()))
    bodies = sum(one.bodies for one in totals)
    assert sum(one.size_bytes for one in totals) == bodies * SIZE_BYTES
    return bodies


def start_after_upgrade():
    BodyLocation.objects.filter(disk="data").delete()
    DiskTotal.objects.all().delete()
    LocationFill.objects.all().delete()
    location_fill.plan_after_gap()


def test_new_node_is_whole_at_once_and_counts_each_body_once(any_layout):
    location_fill.plan_after_gap()
    assert body_locations.is_whole()
    put("again", put_many(3)["k0"])
    disk_totals.merge_writers()
    assert counted() == 3


def test_row_costs_a_write_no_commit(any_layout, monkeypatch):
    commits, run = [], commit.run
    monkeypatch.setattr(commit, "run", lambda *a, **k: commits.append(a) or run(*a, **k))
    put("a")
    assert (len(commits), counted()) == (1, 1)


def test_file_of_a_refused_write_gets_a_row(any_layout):
    def refuse(_):
        raise NoSuchBucket

    bucket, body = selectors.find_bucket("photos"), blobs.stage([os.urandom(SIZE_BYTES)])
    with pytest.raises(NoSuchBucket):
        object_writes.put_object(
            bucket=bucket, key="a", body=body, headers=ObjectHeaders(), condition=refuse
        )
    assert body_locations.recorded_size(body.sha256_hex) == SIZE_BYTES


def test_confirm_corrects_the_table_both_ways(any_layout):
    put("a")
    name = entry("a").sha256
    BodyLocation.objects.all().delete()
    assert body_locations.recorded_size(name) is None
    assert body_locations.confirm(name) == body_locations.recorded_size(name) == SIZE_BYTES
    unused_bodies.move_to_trash(body_locations.locate(name), name)
    assert body_locations.confirm(name) == SIZE_BYTES
    blobs.file_path(name).unlink()
    assert body_locations.confirm(name) is None
    assert counted() == 0


def test_read_forgets_the_row_of_a_missing_file(any_layout):
    put("a")
    blobs.file_path(entry("a").sha256).unlink()
    assert blobs.open_local(entry("a").sha256) is None
    assert counted() == 0


def test_file_without_a_row_is_read(any_layout):
    objects = put_many(3)
    BodyLocation.objects.all().delete()
    assert read_all(objects) == objects


def test_unmounted_disk_keeps_its_rows(mounts):
    name = entry(keys_on(mounts[0], put_many(40))[0]).sha256
    unmount(mounts[0])
    with pytest.raises(OSError, match="not mounted"):
        body_locations.confirm(name)
    assert body_locations.confirm(name) is body_locations.recorded_size(name) is None
    assert BodyLocation.objects.count() == 40


def test_upgraded_node_serves_and_deletes_nothing_until_the_table_is_whole(any_layout):
    objects = put_many(6)
    start_after_upgrade()
    with collector_lock.try_collector_lock() as may_delete:
        assert not may_delete
    assert body_locations.recorded_size(entry("k0").sha256) == SIZE_BYTES
    assert read_all(objects) == objects
    put("meanwhile")
    while location_fill.take_turn():
        pass
    assert body_locations.is_whole()
    assert counted() == 7


def test_fill_goes_on_where_a_stop_has_left_it(node, compared, monkeypatch):
    put_many(12)
    start_after_upgrade()
    with monkeypatch.context() as patch:
        patch.setattr(stopping, "is_stopping", lambda: counted() >= 6)
        location_fill.take_turn()
    assert not body_locations.is_whole()
    process_state.reset()
    location_fill.plan_after_gap()
    location_fill.finish()
    assert counted() == 12
    assert len(compared) <= len(set(compared)) + 1


def test_missing_disk_is_counted_at_once_and_compared_when_it_is_back(mounts):
    on_disk = keys_on(mounts[0], put_many(40))
    unmount(mounts[0])
    disk = checked(mounts[0])
    start_after_upgrade()
    location_fill.finish()
    assert body_locations.is_whole()
    assert body_locations.contents_of(disk.id).bodies == len(on_disk)
    remount(mounts[0])
    checked(mounts[0])
    assert not body_locations.is_whole()
    location_fill.finish()
    assert body_locations.is_whole()


@pytest.fixture
def older_data_directory(node, settings, monkeypatch):
    """The index has three files, and the data directory is a copy from before the third."""
    monkeypatch.setattr(disk_stamps, "PAUSE_SECONDS", 0)
    stamp = settings.RS3GW_DATA_DIR / disk_stamps.FILE_NAME
    location_fill.plan_after_gap()
    put_many(2)
    location_fill.take_turn()
    earlier = stamp.read_bytes()
    put("third", os.urandom(SIZE_BYTES))
    location_fill.take_turn()
    stamp.unlink()
    stamp.write_bytes(earlier)
    third = blobs.file_path(entry("third").sha256)
    third.unlink()
    os.utime(third.parent, (0, 0))


@pytest.mark.parametrize("later_objects", [0, 250])
def test_start_notices_a_data_directory_that_is_older_than_the_database(
    older_data_directory, later_objects
):
    for number in range(later_objects):
        put(f"small-{number}", b"These bytes lie in the database.")
    location_fill.plan_after_gap()
    assert not body_locations.is_whole()
    location_fill.finish()
    assert counted() == 2


def test_older_data_directory_is_read_again_if_the_start_could_not_plan_that(older_data_directory):
    while location_fill.take_turn():
        pass
    assert counted() == 2
    assert disk_stamps.age_of_data_directory() is Age.SAME


def test_data_directory_is_stamped_after_its_last_change_and_then_left_alone(node, monkeypatch):
    location_fill.plan_after_gap()
    put_many(1)
    assert not location_fill.take_turn()
    put("soon after the stamp", os.urandom(SIZE_BYTES))
    assert location_fill.take_turn()
    before = disk_stamps.expectations()["data"]
    monkeypatch.setattr(disk_stamps, "PAUSE_SECONDS", 0)
    assert not location_fill.take_turn()
    after = disk_stamps.expectations()["data"]
    assert after.written > before.written
    assert not location_fill.take_turn()
    assert disk_stamps.expectations()["data"] == after


def test_start_after_a_crash_compares_only_the_directory_of_the_last_write(any_layout, compared):
    location_fill.plan_after_gap()
    put_many(5)
    for _ in range(5):
        # The database keeps times in milliseconds, and a fast disk fits several writes into one.
        clock.sleep(0.002)
        # Like repairs, these leave no event.
        blobs.stage([os.urandom(SIZE_BYTES)]).install()
    # File systems round times down.
    clock.sleep(0.02)
    (interrupted := blobs.stage([os.urandom(SIZE_BYTES)])).install(records_later=True)
    location_fill.plan_after_gap()
    location_fill.finish()
    assert interrupted.sha256_hex[:2] in compared
    # The last repair may fall into the millisecond of its row.
    assert len(compared) <= 2
    assert counted() == 11


@pytest.mark.parametrize("can_record", [True, False])
def test_new_file_stays_although_its_row_names_a_removed_disk(node, monkeypatch, can_record):
    def refuse(*_):
        raise body_locations.BodyLocked

    body = blobs.stage([os.urandom(SIZE_BYTES)])
    BodyLocation.objects.create(sha256=body.sha256_hex, disk="removed", size_bytes=SIZE_BYTES)
    if not can_record:
        monkeypatch.setattr(body_locations, "record_if_present", refuse)

    body.install(records_later=True)
    commit.run(body.record_disk)
    body.ensure_recorded()

    assert blobs.file_path(body.sha256_hex).exists()
    assert BodyLocation.objects.get().disk == ("data" if can_record else "removed")
