"""Files that a restored, older or new index does not know stay until a person deletes them."""

import io
import os
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command
from django.urls import reverse

from cluster.services import joining
from replication.log.errors import ControlError
from replication.log.writes import object_writes
from replication.repair.healing import disk_jobs
from rs3gw.backup import confirming, unknown_report
from rs3gw.backup import services as backup
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.common import clock
from rs3gw.start.core.evidence import StartCommand
from rs3gw.storage import selectors, unseen_writes
from rs3gw.storage.disks import (
    blobs,
    disk_changes,
    disk_probes,
    disk_reserve,
)
from rs3gw.storage.models import BodyLocation, ClockShard, ObjectVersion
from tests.helpers import collector, starts
from tests.helpers.servers import free_port
from tests.integration.storage.disks.disk_helpers import entry, files_on, put, put_many, run_jobs

KEY = BackupKey("k" * 64, is_passphrase=False)


@pytest.fixture(params=["node", "mounts"])
def stored(request, settings):
    """A function that counts the files, in the data directory or on disks."""
    settings.RS3GW_BIND_ADDR = f"127.0.0.1:{free_port()}"
    made = request.getfixturevalue(request.param)
    folders = made if request.param == "mounts" else [settings.RS3GW_DATA_DIR]
    return lambda: sum(len(files_on(folder)) for folder in folders)


def collect():
    for _ in range(2):
        collector.collect(now=clock.now() + 5, grace_seconds=0)


def delete(key):
    object_writes.delete_object(bucket=selectors.list_buckets()[0], key=key)


def lose_entries(newest_hlc=0):
    """Put the index back to an earlier time."""
    ObjectVersion.objects.filter(hlc__gt=newest_hlc).delete()
    BodyLocation.objects.all().delete()
    ClockShard.objects.update(hlc=newest_hlc)


@pytest.mark.parametrize(("has_bodies", "unknown"), [(False, 3), (True, 1)])
def test_restore_keeps_files_until_the_command_deletes_them(node, stored, has_bodies, unknown):
    put_many(2)
    backup.create(file := io.BytesIO(), KEY, has_bodies=has_bodies)
    later = put("later")
    backup.restore(io.BytesIO(file.getvalue()), KEY, is_replacing=True)
    assert f"keeps {unknown} file" in str(confirming.status().summary)
    with pytest.raises(ControlError, match="Confirm it first"):
        unknown_report.delete(files=unknown)
    confirming.confirm(author="")
    joining.start()
    put("garbage")
    delete("garbage")
    with pytest.raises(CommandError, match="--yes"):
        call_command("unknown", "--delete")
    collect()
    assert stored() == 3
    call_command("unknown", "--paths", stdout=(paths := io.StringIO()))
    assert later in [Path(path).read_bytes() for path in paths.getvalue().splitlines()]

    call_command("unknown", "--delete", "--yes")
    collect()
    assert stored() == 3 - unknown


def test_older_index_collects_only_what_it_saw_deleted(node, stored):
    put("deleted")
    os.utime(blobs.file_path(entry("deleted").sha256), (1, 1))
    delete("deleted")
    newest_hlc = ObjectVersion.objects.get().hlc
    # File systems round times down.
    clock.sleep(0.02)
    put_many(2)
    lose_entries(newest_hlc)
    starts.start(StartCommand.WORK)
    collect()
    assert stored() == unknown_report.report().files == 2


@pytest.mark.parametrize(("waited_seconds", "kept"), [(5, 1), (3600, 0)])
def test_older_index_keeps_a_file_that_waited_for_its_commit(node, stored, waited_seconds, kept):
    put("slow")
    newest_hlc, written_at = ObjectVersion.objects.get().hlc, clock.now() - waited_seconds
    os.utime(blobs.file_path(entry("slow").sha256), (written_at, written_at))
    lose_entries(newest_hlc - 1)
    starts.start(StartCommand.WORK)
    collect()
    assert stored() == unknown_report.report().files == kept


def test_full_disk_does_not_delete_what_a_new_index_does_not_know(node, settings, monkeypatch):
    put_many(2)
    lose_entries()
    starts.start(StartCommand.WORK)
    monkeypatch.setattr(disk_reserve, "has_free_space", lambda *_, **__: False)
    collector.collect(now=clock.now() + 3600, grace_seconds=3600)
    assert len(files_on(settings.RS3GW_DATA_DIR)) == 2


def test_file_whose_object_returns_is_an_ordinary_one_again(node, stored):
    data = put("a")
    lose_entries()
    starts.start(StartCommand.WORK)
    collect()
    put("a", data)
    collect()
    delete("a")
    collect()
    assert stored() == unknown_report.report().files == 0


def test_disks_that_a_new_index_takes_over_keep_their_files_through_a_drain(mounts, settings):
    put_many(12)
    lose_entries()
    (settings.RS3GW_DATA_DIR / "disks.json").unlink()
    disk_probes.check_all()
    disks = [disk_changes.add(str(mount)) for mount in mounts]
    disk_jobs.drain(disks[0].id)
    run_jobs()
    collect()
    assert sum(len(files_on(mount)) for mount in mounts[1:]) == 12


def test_file_of_an_interrupted_write_stays_without_a_warning(node, admin_client):
    put("a")
    # File systems round times down.
    clock.sleep(0.02)
    (body := blobs.stage([os.urandom(50_000)])).install()
    written_at = entry("a").last_modified.timestamp() + 0.01
    os.utime(blobs.file_path(body.sha256_hex), (written_at, written_at))
    starts.start(StartCommand.WORK)
    collect()
    assert unknown_report.report().files == 1
    assert "that its index does not know" not in admin_client.get("/api/overview").text


def test_admin_sees_and_deletes_unknown_files(node, admin_client):
    put_many(2)
    lose_entries()
    starts.start(StartCommand.WORK)
    collect()
    page = reverse("admin:unknown_files")
    assert "that its index does not know" in admin_client.get("/api/overview").text
    assert "Delete 2 files" in admin_client.get(page).text
    stale = admin_client.post("/api/unknown-files/delete", {"files": 1}, "application/json")
    assert "Look at it again" in stale.text
    admin_client.post(page, {"files": "2"})
    assert admin_client.get("/api/unknown-files").json()["files"] == 0


def test_gaps_that_release_0_6_0_has_recorded_outlast_a_start(node, settings):
    (former := settings.RS3GW_DATA_DIR / "clock-gaps.json").write_text("[[256, 10, 20]]")
    assert unseen_writes.includes(256, 15)
    starts.start(StartCommand.WORK)
    assert unseen_writes.includes(256, 15) and not unseen_writes.includes(256, 25)
    assert not former.exists()
