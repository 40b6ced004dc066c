"""A lone node with four disks, of which two may fail."""

import io
import shutil
from pathlib import Path

import pytest
from django.conf import settings
from django.core.management import call_command

from cluster import selectors as cluster
from replication.repair.protection import protection_goal
from rs3gw.backup import tasks
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.journal import opening
from rs3gw.backup.on_disks import due_copies
from rs3gw.backup.on_disks.disk_recovery import Recovery
from rs3gw.backup_status import index_copies
from rs3gw.bodies.core.schemes import Goal
from rs3gw.conditions.findings.machine_findings import machine_findings
from rs3gw.storage.disks import disk_probes
from tests.integration.backup import schedules
from tests.simulation.regions.body_life.disk_region import own_file_system

FILE = 40_000


@pytest.fixture
def disks(folder, settings, monkeypatch, tmp_path):
    monkeypatch.setattr(disk_probes, "space_at", own_file_system)
    monkeypatch.setattr(due_copies, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(due_copies, "RETRY_SECONDS", 0)
    settings.RS3GW_BODY_DIRS = [str(tmp_path / name) for name in "abcd"]
    disk_probes.check_all()
    cluster.invalidate_cache()
    protection_goal.store(Goal(disks=2))
    keep_key(tmp_path)
    yield list(map(Path, settings.RS3GW_BODY_DIRS))
    opening.turn_off()
    shutil.rmtree(settings.RS3GW_DATA_DIR / "index-catalogs", ignore_errors=True)


def keep_key(directory):
    call_command("backup", "disk-key", stdout=(said := io.StringIO()))
    (directory / "key").write_text(said.getvalue())


def back_up():
    tasks.back_up_index()
    return list(map(Path, index_copies.status().disks))


def recover(disks):
    named = ",".join(map(str, disks))
    return schedules.command(disks[0], "restore", named, "--from-disks", "--replace")


def found_on(disks):
    return Recovery(list(map(str, disks)), BackupKey(settings.SECRET_KEY, False)).backups


def files(*disks):
    paths = (path for disk in disks for path in disk.glob("*/index/**/*"))
    return {path: path.stat().st_size for path in paths if path.is_file()}


def conditions():
    return {one.id for one in machine_findings()} & {"index_backup_behind"}
