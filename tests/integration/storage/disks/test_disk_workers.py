"""Each disk works by itself, behind clients, and within the room of the others."""

import dataclasses
import threading

import pytest

from replication.jobs import controls
from replication.models import HealingItem, HealingJob
from replication.repair.healing import disk_jobs, disk_workers, file_scrub, scrub_jobs
from rs3gw.bodies import body_queue
from rs3gw.common import clock
from rs3gw.storage.disks import body_upkeep, disk_list, disk_priority, disk_reserve
from rs3gw.storage.disks.body_folders import disk_folder
from rs3gw.storage.errors import DiskError
from tests.helpers.servers import wait_until
from tests.integration.storage.disks.disk_helpers import (
    SIZE_BYTES,
    checked,
    files_on,
    put_many,
    wait_for_workers,
    work_once,
)


def test_slow_disk_delays_neither_scrub_nor_checks_of_the_others(mounts, monkeypatch, settings):
    settings.RS3GW_SCRUB_TRANQUILITY = 0
    put_many(40)
    slow, released, verify = checked(mounts[0]).id, threading.Event(), body_upkeep.verify_in_folder

    def verify_slowly(folder, name):
        assert folder.id != slow or released.wait(120)
        return verify(folder, name)

    def is_only_slow_disk_left():
        unread = file_scrub.unread_disks(HealingJob.objects.get(kind="scrub"))
        return unread == list(HealingItem.objects.values_list("disk", flat=True)) == [slow]

    monkeypatch.setattr(body_upkeep, "verify_in_folder", verify_slowly)
    monkeypatch.setattr(scrub_jobs, "QUICK_SECONDS", 0)
    for mount in mounts:
        body_queue.report_damage(min(files_on(mount)), SIZE_BYTES, "a read has failed")
    try:
        scrub_jobs.scrub_round()
        disk_workers.start_due()
        wait_until(is_only_slow_disk_left, seconds=30, what="the other disks are done")
    finally:
        released.set()
        wait_for_workers()
    scrub_jobs.scrub_round()
    assert HealingJob.objects.get(kind="scrub", state="done").done_bodies == 40


def test_background_work_steps_back_only_from_disk_that_clients_wait_for(mounts, monkeypatch):
    busy, other = (disk_folder(checked(mount)) for mount in mounts[:2])
    times = [1000.51]
    for name in ("now", "monotonic"):
        monkeypatch.setattr(clock, name, lambda: sum(times))
    monkeypatch.setattr(clock, "sleep", times.append)
    busy.run(lambda: clock.sleep(0.1))
    assert busy.run(clock.now) < 1001
    with disk_priority.behind_clients():
        other.run(lambda: clock.sleep(0.1))
        assert other.run(clock.now) < 1001 < busy.run(clock.now, size_bytes=2**22) < 1001.1
        clock.sleep(disk_priority.MARK_SECONDS_MAX + 0.5)
        assert clock.now() == busy.run(clock.now)


def test_cancelled_spread_leaves_nothing_in_the_queue(mounts, tmp_path):
    put_many(20)
    (tmp_path / "d").mkdir()
    job = disk_jobs.add(str(tmp_path / "d"))
    disk_jobs.disk_round()
    controls.pause(job, author="ann")
    work_once()
    assert HealingItem.objects.exists()
    controls.cancel(job, author="ann")
    work_once()
    assert not HealingItem.objects.exists() and not files_on(tmp_path / "d")


def leave_room(room_bytes):
    """Make each disk a file system of 20 MiB, of which 1 is its reserve and 1 is for clients."""
    space = {"total_bytes": 20 * 2**20, "free_bytes": 2 * 2**20 + room_bytes}
    disk_list.update(
        lambda disks: [dataclasses.replace(d, device=n, **space) for n, d in enumerate(disks)]
    )


def test_drain_says_the_figures_and_leaves_room_for_clients(mounts, monkeypatch):
    def require_space(_, size_bytes):
        if size_bytes > 2**20 + 1024:
            raise disk_reserve.disk_full_error()

    put_many(40)
    before = files_on(mounts[0])
    leave_room(1024)
    with pytest.raises(DiskError, match=r"need .* KiB, and the other disks have room for 2"):
        disk_jobs.drain(str(mounts[0]))
    leave_room(2**20)
    job = disk_jobs.drain(str(mounts[0]))
    leave_room(1024)
    monkeypatch.setattr(disk_reserve, "require_space", require_space)
    work_once()
    job.refresh_from_db()
    assert job.is_open and "have room for 2" in job.last_error
    assert files_on(mounts[0]) == before
