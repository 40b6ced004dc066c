"""One disk fails, is drained or is added; the node goes on."""

import errno
import os
import threading
from datetime import timedelta
from pathlib import Path

import pytest
from django.db import connections

from replication.jobs import controls
from replication.log.writes import object_writes
from replication.models import (
    Delivery,
    HealingItem,
    HealingJob,
    ItemKind,
    JobKind,
    Lane,
    ReplicationEventRecord,
)
from replication.repair.healing import (
    disk_jobs,
    disk_reports,
    disk_workers,
    lost_objects,
)
from rs3gw.bodies import body_queue, body_reads
from rs3gw.common import clock
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, body_locations, disk_changes, disk_list
from rs3gw.storage.errors import BodyMissing, DiskError, StorageFull
from rs3gw.storage.models import BodyLocation
from tests.helpers.servers import wait_until
from tests.integration.storage.disks.disk_helpers import (
    checked,
    entry,
    files_on,
    keys_on,
    put,
    put_many,
    read,
    read_all,
    remount,
    run_jobs,
    unmount,
    wait_for_workers,
    work_once,
)


@pytest.fixture
def on_sync(monkeypatch):
    """Call a function whenever a file below a folder is synced."""

    def install(mount, function):
        sync = os.fsync

        def faulty_sync(descriptor):
            if Path(f"/proc/self/fd/{descriptor}").readlink().is_relative_to(mount):
                function()
            sync(descriptor)

        monkeypatch.setattr(os, "fsync", faulty_sync)

    return install


def fail_with(code):
    def fail():
        raise OSError(code, os.strerror(code))

    return fail


@pytest.mark.parametrize(
    ("code", "state"), [(errno.EIO, "failing"), (errno.EROFS, "read_only"), (errno.ENOSPC, "full")]
)
def test_write_error_sends_uploads_to_other_disks(mounts, on_sync, code, state):
    on_sync(mounts[0], fail_with(code))
    written = put_many(30)
    assert disk_changes.named(str(mounts[0])).state == state
    assert read_all(written) == written and not files_on(mounts[0])


def test_node_alone_copies_bodies_from_read_only_disk(mounts, on_sync):
    written = put_many(30)
    on_sync(mounts[0], fail_with(errno.EROFS))
    written |= put_many(30, "later")
    assert checked(mounts[0]).state == "read_only" and read_all(written) == written
    run_jobs()
    unmount(mounts[0])
    assert read_all(written) == written


def test_hanging_disk_blocks_only_its_own_objects(mounts, on_sync, settings):
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 1.0
    written, released = put_many(30), threading.Event()
    affected = keys_on(mounts[0], written)
    on_sync(mounts[0], lambda: released.wait(30))
    try:
        written |= put_many(30, "later")
        wait_until(lambda: checked(mounts[0]).state == "hanging", seconds=10, what="it is noticed")
        assert not body_reads.has_body(entry(affected[0]).sha256)
        with pytest.raises(BodyMissing, match="on a disk that"):
            read(affected[0])
        assert all(read(key) == written[key] for key in written if key not in affected)
    finally:
        released.set()
    wait_until(lambda: checked(mounts[0]).state == "ok", seconds=10, what="it works again")
    assert read_all(written) == written


def test_node_without_working_disk_refuses_only_large_objects(mounts):
    for mount in mounts:
        unmount(mount)
    with pytest.raises(StorageFull):
        put("large")
    assert put("small", b"small") == read("small")


def test_node_alone_lists_lost_objects_until_disk_returns(mounts):
    written = put_many(30)
    affected = keys_on(mounts[0], written)
    unmount(mounts[0])
    checked(mounts[0])
    work_once()
    lost = lost_objects.page().results
    assert [(one.key, one.has_other_copy) for one in lost] == [(key, False) for key in affected]
    assert f": {len(affected)}." in disk_jobs.open_jobs().get().last_error
    remount(mounts[0])
    run_jobs()
    assert not lost_objects.page().results and read_all(written) == written


def test_drain_moves_everything_and_disk_can_be_removed(mounts, settings):
    written = put_many(30)
    count = len(files_on(mounts[0]))
    job = disk_jobs.drain(str(mounts[0]))
    written |= put_many(10, "meanwhile")
    run_jobs()
    job.refresh_from_db()
    assert (job.state, job.done_bodies, job.total_bodies) == ("done", count, count)
    wait_until(lambda: not files_on(mounts[0]), seconds=10, what="the old files are deleted")
    with pytest.raises(DiskError, match="out of RS3GW_BODY_DIRS"):
        disk_changes.remove(checked(mounts[0]))
    settings.RS3GW_BODY_DIRS = settings.RS3GW_BODY_DIRS[1:]
    disk_changes.remove(checked(mounts[0]))
    run_jobs()
    assert len(disk_list.all_disks()) == 2 and read_all(written) == written


def test_drain_does_not_copy_damaged_file(mounts):
    written = put_many(30)
    name = entry(keys_on(mounts[0], written)[0]).sha256
    blobs.file_path(name).write_bytes(bytes(body_locations.confirm(name)))
    job = disk_jobs.drain(str(mounts[0]))
    work_once()
    job.refresh_from_db()
    assert job.is_open and "could not be moved: 1." in job.last_error
    assert name not in files_on(mounts[1]) | files_on(mounts[2])


def test_cancelled_drain_puts_disk_back_in_use(mounts):
    controls.cancel(disk_jobs.drain(str(mounts[0])), author="ann")
    run_jobs()
    assert checked(mounts[0]).takes_writes


def test_last_disk_cannot_be_drained(mounts):
    for mount in mounts[:2]:
        disk_jobs.drain(str(mount))
    with pytest.raises(DiskError, match="no other disk"):
        disk_jobs.drain(str(mounts[2]))


def test_added_disk_gets_its_share(mounts, tmp_path):
    written = put_many(60)
    with pytest.raises(DiskError, match="does not exist"):
        disk_jobs.add(str(tmp_path / "d"))
    (tmp_path / "d").mkdir()
    disk_jobs.add(str(tmp_path / "d"))
    run_jobs()
    assert 12 <= len(files_on(tmp_path / "d")) <= 18 and read_all(written) == written
    assert HealingJob.objects.get(kind="spread").moved_bodies == len(files_on(tmp_path / "d"))


def test_hanging_disk_is_replaced_at_its_path_without_restart(mounts, on_sync, settings):
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 0.5
    old, released = checked(mounts[0]), threading.Event()
    on_sync(mounts[0] / f"disk-{old.id}", lambda: released.wait(30))
    try:
        put_many(30)
        wait_until(lambda: checked(mounts[0]).state == "hanging", seconds=10, what="it is noticed")
        settings.RS3GW_DISK_TIMEOUT_SECONDS = 20.0
        unmount(mounts[0])
        disk_list.update_disk(old.id, state="missing")
        disk_jobs.replace(old.id)
        assert checked(mounts[0]).state == "ok"
        put_many(30, "later")
        assert files_on(mounts[0])
    finally:
        released.set()


def test_upload_succeeds_if_its_disk_is_drained_meanwhile(mounts):
    data = os.urandom(50_000)
    body = blobs.stage([data])
    mount = Path(body.folder.disk.path)
    disk_jobs.drain(str(mount))
    run_jobs()
    bucket = selectors.find_bucket("photos")
    object_writes.put_object(bucket=bucket, key="k", body=body, headers=ObjectHeaders())
    assert checked(mount).use == "drained"
    unmount(mount)
    assert read("k") == data


def test_drain_copies_whole_file_if_recorded_size_is_wrong(mounts):
    written = put_many(30)
    BodyLocation.objects.update(size_bytes=100)
    disk_jobs.drain(str(mounts[0]))
    run_jobs()
    assert read_all(written) == written


@pytest.fixture
def slow_drain(mounts, monkeypatch):
    """The thread that drains the first disk, once it waits for its speed limit."""
    put_many(40)
    job = disk_jobs.drain(str(mounts[0]), limit_bytes_per_second=100)
    disk_jobs.disk_round()
    is_copying, copy_file = threading.Event(), blobs.copy_file
    monkeypatch.setattr(blobs, "copy_file", lambda *given: is_copying.set() or copy_file(*given))

    def work():
        disk_workers.work_on(job.disk, ItemKind.MOVE)
        connections.close_all()

    worker = threading.Thread(target=work, daemon=True)
    worker.start()
    assert is_copying.wait(30)
    yield worker
    controls.cancel(job, author="ann")
    worker.join(30)
    assert not worker.is_alive()


def test_slow_drain_stops_for_refill_of_another_disk(mounts, slow_drain):
    unmount(mounts[1])
    checked(mounts[1])
    disk_jobs.disk_round()
    slow_drain.join(30)
    assert not slow_drain.is_alive()
    assert [job.kind for job in disk_jobs.open_jobs()] == ["unload", "refill"]


def test_known_damage_is_taken_up_during_slow_drain_of_its_disk(mounts, slow_drain):
    name, path = files_on(mounts[0]).popitem()
    path.write_bytes(b"damaged")
    body_queue.report_damage(name, 20_000, "a read has failed")
    disk_workers.start_due()
    fetches = HealingItem.objects.filter(kind="fetch", sha256=name)
    wait_until(fetches.exists, seconds=20, what="it is set aside")
    assert slow_drain.is_alive() and not path.exists()
    wait_for_workers()


def test_event_parked_for_missing_body_is_sent_again_when_disk_returns(mounts):
    put_many(30)
    unmount(mounts[0])
    checked(mounts[0])
    now = clock.utcnow()
    event = ReplicationEventRecord.objects.create(
        shard=0, position=10_000, actor=77, seq=1, hlc=1, event_id="e", created_at=now
    )
    delivery = Delivery.objects.create(
        lane=Lane.objects.create(destination_kind="member", destination="node-2"),
        event=event,
        state="parked",
        cause="body_missing",
        created_at=now,
        settled_at=now,
    )
    disk_jobs.disk_round()
    assert Delivery.objects.get(pk=delivery.pk).state == "parked"
    remount(mounts[0])
    run_jobs()
    assert Delivery.objects.get(pk=delivery.pk).state == "retry"


def test_report_estimates_repair_only_while_it_moves_and_says_if_it_is_stopped(mounts):
    put_many(30)
    disk = checked(mounts[0])
    disk_list.update_disk(disk.id, state="read_only")
    fields = {"disk": disk.id, "total_bodies": 10, "total_bytes": 10**10}
    job = controls.start_local(JobKind.REFILL, "test", fields=fields)
    assert disk_reports.local_reports()[0].seconds_left is None
    body_queue.add_to_job(job.pk, "moved", 1, 10**9)
    assert 60 < disk_reports.local_reports()[0].seconds_left < 600
    HealingJob.objects.update(advanced_at=clock.utcnow() - timedelta(minutes=5))
    assert disk_reports.local_reports()[0].seconds_left is None
    body_queue.add_to_job(job.pk, "moved", 1, 10**9)
    HealingJob.objects.update(done_bodies=1, worked_seconds=1, last_error="Add a disk.")
    assert HealingJob.objects.get(pk=job.pk).seconds_left is None
    for stop, text in ((controls.pause, "is paused"), (controls.cancel, "was cancelled")):
        stop(job, author="ann")
        report = disk_reports.local_reports()[0]
        assert report.seconds_left is None and text in report.job_problem


def test_estimate_of_objects_counts_those_that_share_a_body(mounts):
    data = put("original")
    for number in range(4):
        put(f"copy-{number}", data)
    disk_id = BodyLocation.objects.get().disk
    assert lost_objects.estimate_versions(disk_id, 3, sample_size=1) == 15
