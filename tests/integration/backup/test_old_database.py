"""A database that knows too little deletes no backup, and no file that one needs."""

from pathlib import Path

import pytest

from replication.log.writes.register_writes import write_register
from replication.models.register import Register
from rs3gw.backup import tasks
from rs3gw.backup_status.backup_registers import REPORTS, SCHEDULES, SOURCES
from rs3gw.common import process_state
from rs3gw.storage.disks import blobs
from tests.helpers.command_lines import run
from tests.integration.backup.schedules import back_up, collect, command, delete, schedule, work
from tests.integration.storage.disks.disk_helpers import entry, put


def forget_schedules():
    Register.objects.filter(scope__startswith="backup_").delete()
    process_state.reset()


@pytest.mark.parametrize("scope", ["region", "node"])
def test_backups_that_are_newer_than_the_database_wait_for_a_person(folder, scope):
    schedule(folder, scope=scope, keep=1), work()
    old = [(kind, kind.read_all()) for kind in (SCHEDULES, REPORTS, SOURCES)]
    put("cat"), back_up()
    newer = Path(back_up().last_file)
    delete("cat")
    for kind, values in old:
        for name, value in values.items():
            write_register(kind, name, value)

    between = Path(back_up().last_file)
    back_up(), back_up()
    assert "is intact" in command(folder, "verify", newer) and not between.exists()
    assert "newer than this node's database" in " ".join(run("backup status")[1].split())
    schedule(folder, keep=1), back_up()
    assert not newer.exists()


@pytest.mark.parametrize("scope", ["region", "node"])
def test_schedule_of_an_empty_database_leaves_earlier_backups_alone(folder, scope):
    put("cat"), schedule(folder, scope=scope, keep=1)
    first = work().last_file
    delete("cat"), forget_schedules(), tasks.back_up()
    schedule(folder, scope=scope, keep=1), work(), back_up()
    assert "is intact" in command(folder, "verify", first)


def test_files_stay_held_for_a_schedule_that_the_database_lacks(folder):
    put("cat")
    path = blobs.file_path(entry("cat").sha256)
    schedule(folder, contents="index"), work()
    delete("cat"), forget_schedules(), tasks.back_up(), collect()
    assert path.exists()
