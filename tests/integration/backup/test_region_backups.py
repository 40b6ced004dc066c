"""A region's backup sends what is new, repairs, survives damage, and restores."""

import json
import os
import shutil
from dataclasses import replace
from itertools import count
from pathlib import Path

import pytest
from django.contrib.auth import get_user_model
from django.core.management import CommandError
from django.db import connection, connections
from django.urls import reverse

from cluster import selectors as cluster
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.models import CopyJob
from replication.regions import tasks as region_tasks
from rs3gw.backup import backup_turns, scheduling, tasks
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup_status.backup_registers import REPORTS, SCHEDULES, SOURCES
from rs3gw.backup_status.core.backup_states import BackupState
from rs3gw.common import clock, node_confirmation
from rs3gw.config import services as config
from rs3gw.console.checklist import readiness
from rs3gw.monitoring import task_list
from rs3gw.storage import selectors
from rs3gw.storage.disks import blobs
from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.helpers.command_lines import run
from tests.helpers.servers import wait_until
from tests.integration import healing_rounds
from tests.integration.backup.schedules import (
    LARGE,
    MONTH_SECONDS,
    SMALL,
    back_up,
    collect,
    command,
    conditions,
    delete,
    flip,
    packs,
    put_some,
    schedule,
    work,
)
from tests.integration.replication.regions.s3_endpoints.servers import client_of
from tests.integration.storage.disks.disk_helpers import entry, put, read, read_all


def file_of(key):
    return blobs.file_path(entry(key).sha256)


def exists(key):
    return selectors.find_entry(selectors.find_bucket("photos"), key) is not None


def heal(key):
    def is_back():
        healing_rounds.settle()
        return file_of(key).exists()

    wait_until(is_back, seconds=60, what="healing")


def test_restored_node_reads_from_the_backup_until_it_has_healed(folder, settings):
    objects = put_some(large=LARGE, small=SMALL, empty=0)
    schedule(folder)
    assert work().problem == ""
    stored = b"".join(os.fsencode(path) + path.read_bytes() for path in packs(folder))
    for secret in (objects["small"], b"photos", entry("large").sha256[:12].encode()):
        assert secret not in stored
    for key in objects:
        delete(key)
    put("later"), collect()
    with pytest.raises(CommandError, match=r"Use --replace|an empty database"):
        command(folder, "restore", folder)

    assert "region is restored" in command(folder, "restore", folder, "--replace")

    assert not file_of("large").exists() and not exists("later")
    assert read_all(objects) == objects
    node_confirmation.confirm()
    scheduling.remove("default", author="")
    shutil.rmtree(settings.RS3GW_DATA_DIR / "backup-catalogs")
    tasks.back_up()
    heal("large")
    shutil.rmtree(folder)
    assert read_all(objects) == objects


def test_lost_body_outlasts_retention_and_comes_back(folder, settings):
    objects = put_some(cat=LARGE)
    schedule(folder, keep=1)
    first = work()
    file_of("cat").unlink()
    shutil.rmtree(settings.RS3GW_DATA_DIR / "backup-catalogs")

    second = back_up()

    assert second.problem == "" and not Path(first.last_file).exists()
    assert second.last_sent_bytes < 0.03 * first.last_sent_bytes
    assert read_all(objects) == objects
    heal("cat")


def test_incomplete_backup_names_what_it_lacks_and_the_complete_one_stays(folder):
    schedule(folder, keep=1)
    whole = work().last_file
    put("cat"), file_of("cat").unlink()

    incomplete = back_up()

    assert "photos/cat" in incomplete.problem and conditions() == {"backup_failed"}
    assert "photos/cat" in command(folder, "verify", incomplete.last_file)
    assert Path(whole).exists()
    delete("cat")
    assert back_up().problem == "" and not Path(whole).exists()


@pytest.mark.parametrize("damage", [flip, Path.unlink, lambda path: flip(path, 9)])
def test_next_backup_replaces_a_damaged_pack(folder, damage):
    put_some(cat=LARGE)
    schedule(folder, keep=1, interval_seconds=MONTH_SECONDS)
    work()
    damage(pack := packs(folder)[-1])
    with pytest.raises(CommandError, match=rf"(?s){pack.name}.*photos/cat"):
        command(folder, "verify", folder)

    assert pack.name in "".join(back_up().notes)

    assert "is intact" in command(folder, "verify", folder)
    assert {path.suffix for path in folder.glob("*/*")} == {".pack"} and not pack.exists()


def test_missing_packs_stop_a_restore_or_cost_only_their_objects(folder):
    objects = put_some(large=LARGE, small=SMALL)
    schedule(folder)
    work()
    *_, of_index, of_large = packs(folder)
    of_index.unlink(), of_large.unlink(), delete("small")

    with pytest.raises(CommandError, match=rf"(?s){of_large.name}.*lost: 1.\s+photos/large"):
        command(folder, "restore", folder, "--replace")
    assert not exists("small") and node_confirmation.is_confirmed()

    command(folder, "restore", folder, "--replace", "--allow-damage")
    assert read("small") == objects["small"]


def test_restore_chooses_by_time_and_names_what_is_wrong(folder, monkeypatch):
    old = put("cat", b"old")
    schedule(folder)
    first = work().last_file
    put("cat", b"new"), back_up()
    at = json.loads(command(folder, "verify", first, "--json"))["created_at"]

    def refusal(*words):
        with pytest.raises(CommandError) as caught:
            command(folder, "restore", *words, "--replace")
        assert read("cat") == b"new"
        return str(caught.value)

    assert "oldest backup" in refusal(folder, "--at", "3 days ago")
    assert "no backups" in refusal(folder.parent)
    # PostgreSQL keeps the index on a disk of its own.
    if connection.vendor == "sqlite":
        with monkeypatch.context() as patch:
            full = shutil.disk_usage(folder)._replace(free=1000)
            patch.setattr(shutil, "disk_usage", lambda _: full)
            assert "larger disk" in refusal(folder)
    key = (folder.parent / "key").read_text()
    (folder.parent / "key").write_text("x" * 64)
    assert "key is wrong" in refusal(folder) and "key is wrong" in refusal(first)
    (folder.parent / "key").write_text(key)

    command(folder, "restore", folder, "--at", at, "--replace")
    assert read("cat") == old


def test_restore_that_breaks_off_at_any_read_changes_nothing(folder, monkeypatch):
    put("cat", b"old")
    schedule(folder)
    work(), put("cat", b"new")
    real = FolderDestination.read

    def read_or_fail(*arguments):
        if next(reads) >= last:
            raise BackupError("The line is dead.")
        return real(*arguments)

    monkeypatch.setattr(FolderDestination, "read", read_or_fail)
    for last in count():  # noqa: B007
        reads = count()
        try:
            command(folder, "restore", folder, "--replace")
            break
        except CommandError as error:
            assert "line is dead" in str(error) and read("cat") == b"new"
    assert last > 5 and read("cat") == b"old"


def test_login_cannot_erase_backups_with_another_key(folder, client):
    client.force_login(get_user_model().objects.create_superuser("ann"))
    schedule(folder)
    first = work().last_file
    client.post("/api/backups/schedule", {"keep": 1, "key": "x" * 64}, "application/json")
    work(), back_up()
    assert "is intact" in command(folder, "verify", first)

    scheduling.save("default", {"keep": 1}, author="")
    back_up()
    assert not Path(first).exists() and len({path.parent for path in packs(folder)}) == 1
    assert len(SOURCES.read_all()) == 1


def test_stop_ends_a_backup_that_waits_for_its_bandwidth(folder, monkeypatch):
    put_some(cat=8 * LARGE)
    schedule(folder, limit_bytes_per_second=100_000)
    real = FolderDestination.put

    def stop_at_the_large_pack(self, name, data, **options):
        if len(data) > LARGE:
            scheduling.order(is_stop=True)
            connections.close_all()
        real(self, name, data, **options)

    monkeypatch.setattr(FolderDestination, "put", stop_at_the_large_pack)
    assert work().state == "stopped"
    assert {path.suffix for path in folder.rglob("*.*")} <= {".pack"}


def test_full_destination_is_named_and_a_lower_keep_makes_room(folder, monkeypatch):
    put_some(cat=LARGE), schedule(folder), work()
    expiring, usage = packs(folder)[-1], shutil.disk_usage
    wait_until(lambda: clock.now() > expiring.stat().st_mtime + 1, seconds=5, what="a second")
    put_some(cat=LARGE), back_up()

    def full_until_it_is_gone(path):
        return usage(path)._replace(free=9) if path == folder and expiring.exists() else usage(path)

    monkeypatch.setattr(shutil, "disk_usage", full_until_it_is_gone)
    assert f"{folder} cannot be used: Its disk is nearly full" in back_up().problem
    schedule(folder, keep=1)
    assert back_up().problem == ""


@pytest.mark.parametrize("is_down", [False, True])
def test_node_takes_over_from_one_whose_worker_is_down(folder, monkeypatch, is_down):
    schedule(folder)
    own, of_other = cluster.self_info(), replace(SCHEDULES.read("default"), node_id="other")
    monkeypatch.setattr(cluster, "routable", lambda: [own, replace(own, node_id="other")])
    monkeypatch.setattr(task_list, "is_worker_down", lambda _: is_down)
    for now, begins in ((clock.now(), False), (clock.now() + 120, is_down)):
        assert (backup_turns.next_look_at(of_other, now) <= now) is begins


def test_damaged_head_is_a_condition(folder):
    schedule(folder)
    flip(head := Path(work().last_file))
    assert head.name in back_up().problem and conditions() == {"backup_failed", "backup_damaged"}


def test_collector_waits_while_a_backup_holds_all_bodies(folder):
    schedule(folder)
    work(), put("cat")
    file, [(name, report)] = file_of("cat"), REPORTS.read_all().items()
    write_register(REPORTS, name, replace(report, state=BackupState.WRITING, holds_bodies=True))
    delete("cat"), collect()
    assert file.exists()
    write_register(REPORTS, name, report), collect()
    assert not file.exists()


def test_schedule_of_an_earlier_release_writes_files_until_it_is_switched(folder):
    stored = {"destination": str(folder), "id": "0" * 8}
    stored["backup_secrets"] = scheduling.Secrets("k" * 64).sealed()
    write_register(SCHEDULES, "default", SCHEDULES.decode(stored))
    schedule(folder, keep=1)
    unchanged = {"destination": str(folder), "start_time": SCHEDULES.read("default").start_time}
    assert not config.plan({"backups": {"default": unchanged | {"keep": 1}}}).changes
    file = work().last_file
    assert file.endswith(".rs3gw-backup")

    assert not run(readiness.backup().command.removeprefix("rs3gw ") + " --no-wait")[0]

    assert work().last_file.endswith(".rs3gw-region") and Path(file).exists()
    assert "on the same disk" in readiness.backup().advice


def test_backup_at_a_provider_passes_its_trial_and_restores(
    folder, server, settings, monkeypatch, real_trial, admin_client
):
    settings.RS3GW_LOCAL_TARGETS, bucket = ["loopback"], f"vault-{os.urandom(4).hex()}"
    provider, place = client_of(server.url), f"s3://{bucket}/site a"
    provider.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    provider.put_object_lock_configuration(
        Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    objects = put_some(large=LARGE, small=SMALL)
    real_trial()
    far = {"endpoint": server.url, "access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
    schedule(place, keep=1, limit_bytes_per_second=10**8, **far)
    assert work().problem == "" and back_up().notes == []
    assert "A trial restore passed" in admin_client.get(reverse("admin:index")).text
    delete("large"), delete("small"), collect()

    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    there = "--endpoint", server.url, "--access-key", ACCESS_KEY
    [listed] = json.loads(command(folder, "list", place, "--json", *there))["backups"]
    assert "is intact" in command(folder, "verify", listed["file"], *there)
    command(folder, "restore", place, "--replace", *there)
    assert read_all(objects) == objects


def finish_job():
    def has_ended():
        region_tasks.work_on_jobs()
        return not CopyJob.objects.get().is_open

    wait_until(has_ended, seconds=60, what="the job")
    return CopyJob.objects.get()


def test_admin_restores_a_folder_and_replaces_only_if_asked(folder, admin_client):
    objects = put_some(**{"may/cat": LARGE, "may/dog": SMALL, "may/fox": SMALL, "maybe": SMALL})
    schedule(folder)
    name = Path(work().last_file).name
    delete("may/cat"), delete("may/dog"), delete("maybe"), put("may/fox", b"new"), collect()
    page = f"{reverse('admin:restore-from-backup')}?bucket=photos"
    assert page in admin_client.get(f"{reverse('admin:bucket-history')}?bucket=photos").text

    admin_client.post(page, {"backup": name, "path": "may"})
    assert finish_job().sent_objects == 2 and read("may/fox") == b"new" and not exists("maybe")

    admin_client.post(page, {"backup": name, "overwrite": "on"})
    assert finish_job().sent_objects == 2
    shutil.rmtree(folder)
    assert read_all(objects) == objects


def test_restore_names_an_object_that_changed_after_it_started(folder, admin_client):
    put("cat"), put("dog"), schedule(folder), work(), delete("cat"), delete("dog")
    order = {"bucket": "photos", "overwrite": True}
    admin_client.post("/api/backups/restore-objects", order, "application/json")
    put("dog", b"newer")

    job = finish_job()

    assert exists("cat") and read("dog") == b"newer"
    assert (job.outcome, [one["key"] for one in job.sample]) == ("incomplete", ["dog"])


@pytest.mark.parametrize("owner", ["root", "another"])
def test_bucket_that_was_made_again_gets_its_objects_only_for_its_owner(
    folder, admin_client, owner
):
    put("cat"), schedule(folder), work(), delete("cat")
    bucket_writes.delete_bucket(bucket=selectors.find_bucket("photos"))
    bucket_writes.create_bucket(name="photos", owner=owner)

    order = {"bucket": "photos"}
    answer = admin_client.post("/api/backups/restore-objects", order, "application/json")

    assert exists("cat") is False
    assert finish_job().sent_objects if owner == "root" else "no bucket photos" in answer.text
    assert exists("cat") is (owner == "root")


def test_files_of_nodes_are_put_together_and_a_key_gets_the_newest_bytes_there_are(folder):
    objects = put_some(elsewhere=LARGE, overwritten=LARGE, grown=SMALL)
    folder.mkdir()
    command(folder, "create", folder, "--with-bodies")
    second = int(clock.now())
    for key in (*put_some(overwritten=LARGE, grown=LARGE, nowhere=LARGE), "elsewhere"):
        file_of(key).unlink()
    collect()
    wait_until(lambda: int(clock.now()) > second, seconds=5, what="the next second")
    command(folder, "create", folder, "--with-bodies")

    said = command(folder, "restore", folder, "--replace")

    assert read_all(objects) == objects
    assert "photos/overwritten is as it was" in said and "photos/nowhere" in said
