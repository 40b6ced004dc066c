"""Writes and reads objects on a node with disks, and looks at the disks from outside."""

import os
import re
from pathlib import Path

from replication.log.writes import object_writes
from replication.repair.healing import disk_jobs, disk_workers
from rs3gw.bodies import body_reads
from rs3gw.common.background_tasks import run_records
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, disk_changes, disk_probes, location_fill
from tests.helpers.servers import wait_until

SIZE_BYTES = 20_000


def put(key, data=None):
    data = os.urandom(SIZE_BYTES) if data is None else data
    bucket, body = selectors.find_bucket("photos"), blobs.stage([data])
    object_writes.put_object(bucket=bucket, key=key, body=body, headers=ObjectHeaders())
    return data


def put_many(count, prefix="k"):
    return {f"{prefix}{number}": put(f"{prefix}{number}") for number in range(count)}


def entry(key):
    return selectors.find_entry(selectors.find_bucket("photos"), key)


def read(key):
    return b"".join(body_reads.open_body(entry(key)))


def read_all(keys):
    return {key: read(key) for key in keys}


def files_on(mount):
    found = (Path(root, name) for root, _, names in os.walk(mount) for name in names)
    return {path.name: path for path in found if re.fullmatch("[0-9a-f]{64}", path.name)}


def keys_on(mount, keys):
    names = files_on(mount)
    return [key for key in keys if entry(key).sha256 in names]


def unmount(mount):
    """Leave an empty folder, as `umount` does; return where the contents are."""
    away = mount.rename(mount.with_name(f"{mount.name}-unmounted"))
    mount.mkdir()
    return away


def remount(mount):
    mount.rmdir()
    mount.with_name(f"{mount.name}-unmounted").rename(mount)


def checked(mount):
    disk_probes.check_all()
    return disk_changes.named(str(mount))


def work_once():
    """Run the tasks that keep and carry out the jobs of the disks."""
    location_fill.finish()
    disk_jobs.disk_round()
    disk_workers.work_on_all()
    disk_jobs.disk_round()


def wait_for_workers():
    def are_idle():
        return run_records.reports()[disk_workers.WORKERS.name].running_seconds is None

    wait_until(are_idle, seconds=30, what="the workers of the disks end")


def run_jobs():
    def is_done():
        disk_probes.check_all()
        work_once()
        return not disk_jobs.open_jobs().exists()

    wait_until(is_done, seconds=20, what="the jobs of the disks end")
