"""A region's backup beside `rclone copy` and restic, and its restore: `make bench WHAT=backup`."""

import argparse
import hashlib
import os
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from unittest import mock

import psutil
from botocore.exceptions import BotoCoreError
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from rs3gw.common.units import format_bytes
from tests.helpers.nodes.cluster import MANAGE, DevCluster, free_base_port, wait_until
from tests.tools.bench import in_process_node, report

SMALL_BYTES, LARGE_BYTES = 256, 2**20
BATCH = 10_000
KEY = os.urandom(32).hex()
S3_KEY = ("BENCHMARKKEY00000000", os.urandom(20).hex())
TEXT = """\
| {objects:,} objects, {large:,} of them large | Time | Processor | Written |
|---|---:|---:|---:|
{rows}

The backups raised the worker's memory by at most {memory}. From the start of
`rs3gw setup --restore` until a client had read a large object, it took **{restore:.0f} s**."""


def noise(size_bytes):
    """Faster than the system's random bytes."""
    return AESGCM(os.urandom(16)).encrypt(bytes(12), bytes(size_bytes - 16), None)


def put(number, size_bytes):
    from replication.log.writes import object_writes
    from rs3gw.storage import selectors
    from rs3gw.storage.core.objects import ObjectHeaders
    from rs3gw.storage.disks import blobs

    where = {"bucket": selectors.get_bucket("photos"), "key": f"2027/{number:08}"}
    body = blobs.stage([noise(size_bytes)])
    return object_writes.put_object(**where, body=body, headers=ObjectHeaders())


def change(numbers, count, size_bytes):
    """Overwrite half of so many objects, which are spread evenly, and delete or tag the others."""
    from replication.log.writes import object_writes
    from rs3gw.storage import selectors

    for turn, number in enumerate(random.sample(numbers, count)):
        where = {"bucket": selectors.get_bucket("photos"), "key": f"2027/{number:08}"}
        if turn % 2:
            put(number, size_bytes)
        elif turn % 4:
            object_writes.delete_object(**where)
        else:
            tags = {"name": "tagging", "value": lambda _: {"seen": "yes"}}
            object_writes.set_attribute(**where, version_id=None, **tags)


def fill(objects, large):
    """Write the rows directly: a million requests would take an hour."""
    from django.core.management import call_command
    from django.db import connection, transaction

    from cluster.services import joining
    from replication.log.writes import bucket_writes
    from rs3gw.common import database
    from rs3gw.storage import rows
    from rs3gw.storage.disks import blobs
    from rs3gw.storage.models import ClockShard

    call_command("init_node", verbosity=0)
    joining.start()
    bucket_writes.create_bucket(name="photos")
    first = put(0, LARGE_BYTES)
    connection.cursor().execute("PRAGMA cache_size = -1000000")

    def row(number):
        data = noise(LARGE_BYTES if number < large else SMALL_BYTES)
        if number < large:
            (body := blobs.stage_raw([data])).install()
            name = body.sha256_hex
        else:
            rows.upsert_inline(name := hashlib.sha256(data).hexdigest(), data)
        own = {"key": f"2027/{number:08}", "seq": first.seq + number, "etag": os.urandom(16).hex()}
        return rows.entry_values(
            replace(first, sha256=name, size_bytes=len(data), **own), is_latest=True
        )

    with transaction.atomic():
        for start in range(1, objects, BATCH):
            numbers = range(start, min(objects, start + BATCH))
            database.execute_many(rows.INSERT_ENTRY, list(map(row, numbers)))
        ClockShard.objects.filter(actor=first.actor).update(seq=first.seq + objects)
        connection.cursor().execute("DELETE FROM replication_indexchange")
    connection.cursor().execute("PRAGMA wal_checkpoint(TRUNCATE)")
    connection.close()


def size_of(folder):
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def timed(label, folder, work):
    os.sync()
    before, began, used = size_of(folder), time.monotonic(), sum(os.times()[:4])
    work()
    os.sync()
    seconds, used = time.monotonic() - began, sum(os.times()[:4]) - used
    written = format_bytes(size_of(folder) - before)
    row = f"| {label} | {seconds:.1f} s | {used:.2f} s | {written} |"
    sys.stderr.write(f"{row}\n")
    return row


def back_up(folder, growths):
    from rs3gw.backup import scheduling, tasks
    from rs3gw.backup.region import trial_restore
    from rs3gw.backup_status import node_backups

    scheduling.save("default", {"destination": str(folder), "key": KEY}, author="")
    scheduling.order(is_stop=False)
    process, worker = psutil.Process(), threading.Thread(target=tasks.back_up)
    before = process.memory_info().rss - process.memory_info().shared
    # It follows the backup, and the restore is measured by itself.
    with mock.patch.object(trial_restore, "run", return_value=False):
        worker.start()
        while worker.is_alive():
            memory = process.memory_info()
            growths.append(memory.rss - memory.shared - before)
            worker.join(0.2)
    [status] = node_backups.statuses()
    assert (status.state, status.problem) == ("done", ""), status


def run(*words, **options):
    subprocess.run(
        words, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, **options
    )


def seconds_until_first_read(home, backups):
    port, began = free_base_port(1), time.monotonic()
    home.mkdir()
    (home / "key").write_text(KEY)
    there = {"cwd": home, "env": {"PATH": os.environ["PATH"]}}
    words = "--restore", backups, "--key-file", "key", "--address", f"127.0.0.1:{port}"
    run(sys.executable, MANAGE, "setup", *words, **there)
    s3 = DevCluster.client_with(
        {"region": "us-east-1", "s3_url": f"http://127.0.0.1:{port}"}, *S3_KEY
    )
    with subprocess.Popen(
        [sys.executable, MANAGE, "serve"], stdout=subprocess.DEVNULL, **there
    ) as node:

        def is_read():
            with suppress(BotoCoreError):
                return s3.get_object(Bucket="photos", Key="2027/00000001")["Body"].read()

        try:
            wait_until(is_read, 600, "the first read")
            return time.monotonic() - began
        finally:
            node.terminate()


def measure(home, objects, large, changes):
    data, target, growths = home / "data", home / "target", []
    os.environ |= {"RS3GW_INIT_ACCESS_KEY": S3_KEY[0], "RS3GW_INIT_SECRET_KEY": S3_KEY[1]}
    os.environ |= {
        "RESTIC_PASSWORD": KEY,
        "RESTIC_REPOSITORY": str(target),
        "RESTIC_COMPRESSION": "off",
    }
    data.mkdir()
    in_process_node.prepare(data)
    fill(objects, large)
    rows = [timed("`rclone copy`", target, lambda: run("rclone", "-q", "copy", data, target))]
    shutil.rmtree(target)
    run("restic", "init")
    rows.append(
        timed(
            "restic, without compression",
            target,
            lambda: run("restic", "--no-cache", "backup", data),
        )
    )
    shutil.rmtree(target)
    rows.append(timed("rs3gw", target, lambda: back_up(target, growths)))
    change(range(2, large), large * changes // objects, LARGE_BYTES)
    change(range(max(2, large), objects), changes - large * changes // objects, SMALL_BYTES)
    rows.append(
        timed(f"rs3gw, after {changes:,} changes", target, lambda: back_up(target, growths))
    )
    return TEXT.format(
        objects=objects,
        large=large,
        rows="\n".join(rows),
        memory=format_bytes(max(growths)),
        restore=seconds_until_first_read(home / "restored", target),
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--gibibytes", type=float, default=1)
    parser.add_argument("--changes", type=int, help="by default, a hundredth of the objects")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    facts, changes = report.facts(), options.changes or options.objects // 100
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as name:
        text = measure(Path(name), options.objects, int(1024 * options.gibibytes), changes)
    report.publish("backup", f"{facts}\n\n{text}", options.write_docs)


if __name__ == "__main__":
    main()
