"""Makes scheduled backups in this process."""

import io
import os

from django.core.management import call_command

from replication.log.writes import object_writes
from rs3gw.backup import scheduling, tasks
from rs3gw.backup_status import node_backups
from rs3gw.common import clock
from rs3gw.conditions.findings.machine_findings import machine_findings
from rs3gw.storage import selectors
from tests.helpers import collector
from tests.helpers.servers import wait_until
from tests.integration.storage.disks.disk_helpers import put

KEY = "k" * 64
LARGE, SMALL = 2**21 + 5, 900
MONTH_SECONDS = 30 * 86_400


def schedule(destination, **fields):
    # No regular backup becomes due during a test.
    later = f"{(clock.utcnow().hour + 12) % 24}:00"
    usual = {"destination": str(destination), "key": KEY, "start_time": later}
    scheduling.save("default", usual | fields, author="")


def status():
    return node_backups.statuses()[0]


def work():
    def has_ended():
        tasks.back_up()
        return status().state in ("done", "failed", "stopped")

    wait_until(has_ended, seconds=60, what="the backup")
    return status()


def back_up():
    scheduling.order(is_stop=False)
    return work()


def command(folder, *words):
    key = [] if words[0] == "list" else ["--key-file", folder.parent / "key"]
    call_command("backup", *words, *key, stdout=(said := io.StringIO()))
    return said.getvalue()


def conditions():
    return {one.id for one in machine_findings() if one.id.startswith("backup")}


def delete(key):
    object_writes.delete_object(bucket=selectors.find_bucket("photos"), key=key)


def collect(sweeps=2):
    for _ in range(sweeps):
        collector.collect(now=clock.now() + 5, grace_seconds=0)


def put_some(**sizes):
    return {key: put(key, os.urandom(size)) for key, size in sizes.items()}


def packs(folder):
    return sorted(folder.rglob("*.pack"), key=lambda path: path.stat().st_size)


def flip(path, offset=-1):
    data = bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)
