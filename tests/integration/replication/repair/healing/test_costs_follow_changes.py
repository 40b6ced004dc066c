"""The work on bodies costs as much beside many as beside few. Only the scrub reads them all."""

import hashlib
import os
import time
from collections import Counter
from functools import partial

import pytest

from replication import tasks
from replication.log.writes import object_writes
from replication.models import ReplicationEventRecord
from replication.repair.healing import audits
from rs3gw.bodies import copy_counts
from rs3gw.common import clock, database, hlc
from rs3gw.storage import rows
from rs3gw.storage import tasks as storage_tasks
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID, data_folder
from rs3gw.storage.models import BodyLocation
from tests.helpers.large_data import sqlite_steps

CHANGES = 100
HOLE = bytes(20_000)
TASKS = (
    tasks.update_map,
    tasks.trim_log,
    storage_tasks.record_files,
    storage_tasks.collect_unused_blobs,
    storage_tasks.free_disk_space,
)


def add_bodies(bucket, member, numbers):
    """Give both nodes objects whose files are only holes."""
    names = {number: hashlib.sha256(b"%d" % number).hexdigest() for number in numbers}
    stamp = hlc.pack(clock.now_ms() - 10_000)
    fields = {"bucket_id": bucket.pk, "actor": 7, "hlc": stamp, "size_bytes": len(HOLE)}
    entries = (Entry(key=name, sha256=name, seq=n + 1, **fields) for n, name in names.items())
    database.execute_many(
        rows.INSERT_ENTRY, [rows.entry_values(e, is_latest=True) for e in entries]
    )
    event = {"shard": 0, "actor": 7, "hlc": stamp, "created_at": clock.utcnow()}
    ReplicationEventRecord.objects.bulk_create(
        ReplicationEventRecord(position=10**6 + n, seq=n + 1, **event) for n in numbers
    )
    for path in map(data_folder().file_path, names.values()):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        os.truncate(path, len(HOLE))
    BodyLocation.objects.bulk_create(
        BodyLocation(sha256=name, disk=DATA_DIRECTORY_ID, size_bytes=len(HOLE))
        for name in names.values()
    )
    member.bodies |= dict.fromkeys(names.values(), HOLE)


@pytest.fixture
def file_calls(monkeypatch):
    """Count the calls that name the file of a body, or a directory of them."""
    calls = Counter()

    def counted(call, path=".", *args, **kwargs):
        calls[call] += "/blobs/" in str(path)
        return call(path, *args, **kwargs)

    for name in ("stat", "open", "listdir", "scandir"):
        monkeypatch.setattr(os, name, partial(counted, getattr(os, name)))
    return calls


def test_an_hour_costs_the_same_beside_twenty_times_the_bodies(
    region, bucket, put, monkeypatch, file_calls
):
    monkeypatch.setattr(audits, "SAMPLE_BODIES", 100)
    (member,) = region.add("node-2")
    ahead = Counter()
    monkeypatch.setattr(clock, "now", lambda: time.time() + ahead["seconds"])
    monkeypatch.setattr(clock, "utcnow", lambda: clock.from_ms(int(clock.now() * 1000)))

    def hour_beside(numbers):
        add_bodies(bucket, member, numbers)
        doomed = [put(f"old-{number}")[:2] for number in range(CHANGES)]
        member.take(*doomed)
        region.settle()
        for number in range(CHANGES):
            member.take(put(f"new-{numbers.stop}-{number}")[:2])
            object_writes.delete_object(bucket=bucket, key=f"old-{number}")
        file_calls.clear()
        with sqlite_steps() as steps:
            for _ in range(12):
                ahead["seconds"] += 301
                region.settle()
                for task in TASKS:
                    task.run()
                copy_counts.tally()
        calls = file_calls.total()
        assert not any(data_folder().file_path(name).exists() for name, _ in doomed)
        return steps.count, calls

    few, many = hour_beside(range(500)), hour_beside(range(500, 10_000))
    assert copy_counts.total().bodies == 10_000 + 2 * CHANGES
    assert min(few) > CHANGES
    assert many == pytest.approx(few, rel=0.1)
