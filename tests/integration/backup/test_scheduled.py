"""Scheduled backups are written, checked, expired and restored."""

import errno
import fcntl
import json
import os
import signal
import subprocess
import sys
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from django.contrib.auth import get_user_model
from django.core.management import CommandError
from django.urls import reverse

from cluster.core.node import LABEL_SETTINGS
from cluster.errors import PeerUnreachable
from cluster.models import Node
from replication.log.writes.register_writes import write_register
from rs3gw.audit.models import AuditEntry
from rs3gw.backup import lost_bodies, scheduling, tasks, unknown_report
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.backup_names import Series
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup_status import backup_metrics, node_backups
from rs3gw.backup_status.backup_registers import REPORTS, SCHEDULES
from rs3gw.backup_status.core.backup_states import BackupState
from rs3gw.command_line.client import RemoteError
from rs3gw.command_line.procedures import backup_commands
from rs3gw.common import clock, identity
from rs3gw.common.environment import generated_key, join_grant
from rs3gw.common.errors import Rs3gwError
from rs3gw.config import services as config
from rs3gw.console.checklist import readiness
from rs3gw.people import current_login
from rs3gw.s3.accounts import access_keys
from rs3gw.server import secret_key_change
from rs3gw.server.local_api import LocalApi
from rs3gw.storage.disks import blobs, collector_lock, disk_list, disk_reserve
from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY
from tests.helpers.command_lines import run
from tests.helpers.servers import python_path
from tests.integration.admin_messages import with_shown_secret
from tests.integration.backup import schedules
from tests.integration.backup.schedules import (
    KEY,
    back_up,
    collect,
    command,
    conditions,
    delete,
    status,
    work,
)
from tests.integration.replication.regions.s3_endpoints.servers import client_of
from tests.integration.storage.disks.disk_helpers import entry, put, put_many, read_all

schedule = partial(schedules.schedule, scope="node")


def test_retention_deletes_only_own_older_backups(folder):
    schedule(folder, keep=1)
    assert not node_backups.is_region_backed_up()
    first = Path(work().last_file)
    assert node_backups.is_region_backed_up() and first.stat().st_mode & 0o77 == 0
    assert tasks.back_up().idle_seconds > 3600
    of_other_schedule = first.name.replace(SCHEDULES.read("default").id, "0" * 8)
    foreign = {folder / n for n in (f"x{first.name}", f"{first.name}.old", of_other_schedule)}
    for path in foreign:
        path.touch()

    second = Path(back_up().last_file)

    assert second != first and set(folder.iterdir()) == {second, *foreign}
    assert "is intact" in command(folder, "verify", second)
    metrics = {one.name: one.samples[0].value for one in backup_metrics.collect()}
    assert metrics["rs3gw_backup_size_bytes"] == second.stat().st_size


def test_backup_that_reads_back_wrong_fails_and_replaces_nothing(folder, monkeypatch):
    schedule(folder, keep=1)
    good, write = work().last_file, FolderDestination.write

    def lose_the_end(self, name, *more):
        write(self, name, *more)
        os.truncate(folder / name, (folder / name).stat().st_size - 1)

    with monkeypatch.context() as patch:
        patch.setattr(FolderDestination, "write", lose_the_end)
        failed = back_up()
    assert (failed.state, failed.last_file) == ("failed", good) and "read back" in failed.problem
    assert list(folder.iterdir()) == [Path(good)]
    assert conditions() == {"backup_failed"} and not node_backups.is_region_backed_up()
    assert back_up().problem == "" and not conditions()


def test_old_backup_is_overdue(folder):
    schedule(folder)
    work()
    [(name, report)] = REPORTS.read_all().items()
    last = replace(report.last, ended_at=clock.now() - 2 * 86_400)
    write_register(REPORTS, name, replace(report, last=last))
    assert conditions() == {"backup_overdue"} and not node_backups.is_region_backed_up()


def test_commands_print_the_key_and_say_why_a_backup_fails(folder):
    code, said = run(f"backup schedule {folder} --every 6h --no-wait")
    assert not code and "Backup key: " in said
    folder.rmdir(), folder.touch()
    work()
    assert "failed. No backup yet" in run("backup status")[1]
    assert "is made in the background" in run("backup now --no-wait")[1]
    assert "waiting" in run("backup status")[1]
    assert not run("backup stop")[0]
    assert run("backup schedule --keep 3")[0] == 1
    assert not run("backup unschedule")[0] and "No backups" in run("backup status")[1]


def test_last_complete_backup_stays_when_the_node_has_lost_a_file(folder):
    put("cat")
    schedule(folder, keep=1)
    whole = work().last_file
    blobs.file_path(entry("cat").sha256).unlink()
    assert "left out: 1" in back_up().problem and Path(whole).exists()


def test_last_backup_of_each_lost_file_stays_and_incomplete_ones_restore(folder):
    put("cat")
    schedule(folder, keep=1)
    with_cat = work().last_file
    blobs.file_path(entry("cat").sha256).unlink()
    dog = put("dog", os.urandom(2**17))
    with_dog = back_up().last_file
    blobs.file_path(entry("dog").sha256).unlink()
    back_up()
    newest = back_up().last_file

    listed = [line.split()[0] for line in command(folder, "list", folder).splitlines()]
    assert listed == [with_cat, with_dog, newest] and conditions() == {"backup_failed"}
    assert "incomplete: 2" in command(folder, "verify", newest)
    assert "SECRET_KEY" in command(folder, "secrets", newest, "--output", folder.parent / "out")
    assert "incomplete: 1" in command(folder, "restore", with_dog, "--replace")
    assert read_all(["dog"]) == {"dog": dog}


@pytest.mark.parametrize(
    ("keep", "path", "fields"), [(7, "schedule", {"keep": 1, "key": "x" * 64}), (1, "now", {})]
)
def test_only_a_command_on_a_node_shortens_the_past(folder, client, keep, path, fields):
    client.force_login(get_user_model().objects.create_superuser("ann"))
    schedule(folder, keep=keep, interval_seconds=2 * 86_400)
    first = Path(work().last_file)
    series = Series(identity.load().node_id, "everything", SCHEDULES.read("default").id)
    young, old = (
        folder / series.name_at(clock.utcnow() - timedelta(days=2 * keep + more))
        for more in (-1, 1)
    )
    young.touch(), old.touch()

    assert client.post(f"/api/backups/{path}", fields, "application/json").status_code == 200
    back_up()
    assert first.exists() and young.exists() and not old.exists()

    assert not run("backup schedule --keep 1 --no-wait")[0]
    assert [Path(back_up().last_file)] == list(folder.iterdir())


def test_folder_below_the_backup_disk_is_refused_until_it_is_accepted(folder, monkeypatch):
    mounts = {Path("/"), folder.resolve()}
    monkeypatch.setattr(os.path, "ismount", lambda path: Path(path) in mounts)
    schedule(folder)
    Path(work().last_file).unlink()
    # Files may be moved away.
    Path(back_up().last_file).unlink()

    mounts.remove(folder.resolve())
    problem = back_up().problem
    assert "mounted" in problem and conditions() == {"backup_failed"} and not list(folder.iterdir())
    Path(problem.partition("delete ")[2].removesuffix(" on the node.")).unlink()
    assert back_up().state == "done"

    # A container sees no mount go.
    monkeypatch.setattr(FolderDestination, "shares_disk_with_index", lambda _: True)
    folder.rename(folder.with_name("disk"))
    assert "mounted" in back_up().problem


@pytest.mark.parametrize(
    ("peer", "is_holder", "is_lost"),
    [
        ("has it", True, False),
        ("lacks it", False, True),
        ("down", True, True),
        ("down", False, False),
    ],
)
def test_member_counts_a_file_as_lost_if_no_other_has_it(
    folder, monkeypatch, peer, is_holder, is_lost
):
    put("cat")
    name, others = entry("cat").sha256, [SimpleNamespace(node_id="other")]
    blobs.file_path(name).unlink()

    def answer(*_):
        if peer == "down":
            raise PeerUnreachable("It is down.")
        return {"held": [], "present": [name] if peer == "has it" else []}

    holder = identity.load().node_id if is_holder else "other"
    with monkeypatch.context() as patch:
        patch.setattr(lost_bodies.body_requests, "call", answer)
        patch.setattr(lost_bodies, "holder_ids", lambda _: [holder])
        patch.setattr(lost_bodies.body_requests, "reachable_peers", others.copy)
        patch.setattr(lost_bodies.cluster, "registered_members", others.copy)
        assert ("is incomplete" in command(folder, "create", folder, "--with-bodies")) == is_lost


def test_restore_brings_back_the_settings_of_the_region(folder, settings, monkeypatch):
    label = "RS3GW_REPLICATION_MODE=quorum RS3GW_REPLICATION_FACTOR=7"
    assert Node.objects.filter(is_self=True).update(metadata={LABEL_SETTINGS: label})
    command(folder, "create", folder)
    monkeypatch.delenv("RS3GW_REPLICATION_MODE", raising=False)
    monkeypatch.setenv("RS3GW_REPLICATION_FACTOR", "3")

    said = command(folder, "restore", folder, "--replace")

    assert "MODE is quorum again" in said and "FACTOR was 7" in said
    code = "import rs3gw.settings as s; print(s.RS3GW_REPLICATION_MODE, s.RS3GW_REPLICATION_FACTOR)"
    env = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")} | {
        "PYTHONPATH": python_path(),
        "RS3GW_DATA_DIR": str(settings.RS3GW_DATA_DIR),
        "RS3GW_SECRET_KEY": KEY,
        "RS3GW_REPLICATION_FACTOR": "3",
    }
    assert (
        subprocess.check_output([sys.executable, "-c", code], env=env, timeout=120) == b"quorum 3\n"
    )


def test_stop_leaves_no_file_and_no_lock(folder, monkeypatch):
    put("cat")

    def endless_file(writer, sha256, chunks):
        scheduling.order(is_stop=True)
        for _ in range(1200):
            clock.sleep(0.1)
            yield bytes(2**17)

    monkeypatch.setattr("rs3gw.backup.services.Writer.body", endless_file)
    schedule(folder)
    assert work().state == "stopped" and not list(folder.iterdir())
    with collector_lock.try_collector_lock() as has_lock:
        assert has_lock


def test_interrupted_backup_is_cleaned_up_and_made_again(folder):
    schedule(folder)
    first = Path(work().last_file)
    first.rename(f"{first}.partial")
    [(name, report)] = REPORTS.read_all().items()
    write_register(REPORTS, name, replace(report, state=BackupState.WRITING, attempts=1))
    assert [Path(work().last_file)] == list(folder.iterdir())


def test_index_backup_restores_objects_that_were_changed_after_it(folder):
    before = put_many(3) | {"small": put("small", b"x"), "big": put("big", os.urandom(2**20))}
    schedule(folder, contents="index")
    made = work()
    assert made.last_size_bytes < 2**19
    put("k0"), delete("k1"), put("later")
    collect()

    assert "cannot be read" not in command(folder, "restore", made.last_file, "--replace")
    assert read_all(before) == before and entry("later") is None
    assert unknown_report.report().files == 2


@pytest.mark.parametrize("cause", ["full disk", "no schedule"])
def test_held_files_are_released(folder, monkeypatch, cause):
    put("cat")
    path = blobs.file_path(entry("cat").sha256)
    schedule(folder, contents="index")
    work()
    delete("cat")
    if cause == "full disk":
        monkeypatch.setattr(disk_reserve, "reserve_bytes", lambda total_bytes: total_bytes)
    else:
        scheduling.remove("default", author="")
        tasks.back_up()
    collect()
    assert not path.exists()


def test_index_restore_needs_the_disks_and_names_what_they_lack(folder, settings):
    before = put_many(2)
    command(folder, "create", folder, "--with-index")
    delete("k0"), collect(), delete("k1"), collect(sweeps=1)
    disks, settings.RS3GW_BODY_DIRS = settings.RS3GW_BODY_DIRS, []
    disk_list.update(lambda _: [])
    with pytest.raises(CommandError, match=f"RS3GW_BODY_DIRS={disks[0]}"):
        command(folder, "restore", folder, "--replace")
    settings.RS3GW_BODY_DIRS = disks
    said = command(folder, "restore", folder, "--replace")
    assert "photos/k0" in said and "photos/k1" not in said
    assert read_all(["k1"])["k1"] == before["k1"]


@pytest.mark.parametrize("has_disks", [True, False])
def test_garbage_from_before_the_backup_is_not_unknown(folder, has_disks):
    put_many(2)
    path = blobs.file_path(entry("k0").sha256)
    delete("k0")
    assert "1 bodies" in command(folder, "create", folder, "--with-bodies")
    if not has_disks:
        path.unlink()
    command(folder, "restore", folder, "--replace")
    assert unknown_report.report().files == 0


def test_restore_brings_back_the_generated_key_and_the_grant(folder, settings):
    data_dir, key = settings.RS3GW_DATA_DIR, settings.SECRET_KEY
    settings.RS3GW_CLUSTER_SECRET = secret = "c" * 64
    sealed, region = join_grant.seal(secret, key), settings.RS3GW_REGION
    grant = join_grant.Grant(region=region, cluster_id="c", sealed_secret=sealed, seed_nodes=())
    join_grant.save(data_dir, grant)
    try:
        command(folder, "create", folder)
        (data_dir / join_grant.FILE_NAME).unlink(), identity.path().unlink()
        settings.SECRET_KEY, settings.RS3GW_CLUSTER_SECRET = "t" * 64, ""
        settings.RS3GW_AWAITS_KEY = True
        command(folder, "restore", folder)
        assert join_grant.load(data_dir).secret(generated_key.read(data_dir)) == secret
        assert generated_key.read(data_dir) == key
    finally:
        for name in (join_grant.FILE_NAME, generated_key.FILE_NAME):
            (data_dir / name).unlink(missing_ok=True)


def test_backup_goes_to_s3_and_is_restored_from_there(folder, server, settings, monkeypatch):
    client, bucket = client_of(server.url), f"vault-{os.urandom(4).hex()}"
    place = f"s3://{bucket}/site a"
    far = {"endpoint": server.url, "access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
    settings.RS3GW_LOCAL_TARGETS = []
    with pytest.raises(BackupError, match="RS3GW_LOCAL_TARGETS"):
        schedule(place, **far)
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    with pytest.raises(BackupError, match="Create the bucket"):
        schedule(place, **far)
    client.create_bucket(Bucket=bucket)
    schedule(place, keep=1, **far)
    work()
    before = {"cat": put("cat", os.urandom(9 * 2**20))}
    file = back_up().last_file
    delete("cat"), collect()

    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    there = "--endpoint", server.url, "--access-key", ACCESS_KEY
    listed = json.loads(command(folder, "list", place, "--json", *there))
    assert [one["file"] for one in listed["backups"]] == [file]
    command(folder, "restore", file, "--replace", *there)
    assert read_all(before) == before
    assert not client.list_multipart_uploads(Bucket=bucket).get("Uploads")


def test_unusable_schedule_is_refused_with_advice(folder, settings):
    for destination, fields, advice in (
        ("backups", {}, "full path"),
        (folder / "not" / "mounted", {}, "install -d"),
        (settings.RS3GW_DATA_DIR / "backups", {}, "outside it"),
        (folder, {"keep": 0}, "Keep 1"),
        (folder, {"key": "short"}, "openssl"),
        ("s3://vault", {}, "endpoint's address"),
    ):
        with pytest.raises(Rs3gwError, match=advice):
            schedule(destination, **fields)
    assert not SCHEDULES.read_all()


def test_read_only_folder_names_the_line_for_systemd(folder, monkeypatch):
    def refuse(**_):
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr("tempfile.TemporaryFile", refuse)
    with pytest.raises(BackupError, match=f"ReadWritePaths={folder}"):
        schedule(folder)


def test_own_bucket_and_shared_login_of_a_standby_are_refused(folder, monkeypatch):
    access_keys.create_access_key(access_key_id="OWNKEY", secret_key="its secret key")
    with pytest.raises(BackupError, match="belong to this region"):
        schedule("s3://photos", endpoint="http://127.0.0.1:9", access_key="OWNKEY", secret_key="s")
    for name in ("is_shared", "is_region_protected"):
        monkeypatch.setattr(current_login, name, lambda: True)
    with pytest.raises(current_login.OwnPersonNeeded):
        schedule(folder)


def test_generated_key_is_shown_once_and_opens_the_backup(folder, client):
    client.force_login(get_user_model().objects.create_superuser("ann"))

    def save(**fields):
        return client.post("/api/backups/schedule", fields, "application/json").json()

    key = save(destination=str(folder), interval_seconds="6h")["generated_key"]
    changed = save(keep=3)
    assert not changed["generated_key"] and changed["schedules"][0]["interval_seconds"] == 21_600
    (folder.parent / "key").write_text(key)
    assert "is intact" in command(folder, "verify", work().last_file)
    pages = "/api/backups", "/api/config/", reverse("admin:backups")
    for text in (*(client.get(one).text for one in pages), str(list(AuditEntry.objects.values()))):
        assert str(folder) in text and key not in text


def test_repeated_request_gets_its_key_again_and_nobody_else_does(folder, client, monkeypatch):
    ann, bob = map(get_user_model().objects.create_superuser, ("ann", "bob"))

    def key_for(person, **fields):
        client.force_login(person)
        answer = client.post("/api/backups/schedule", fields, "application/json")
        return answer.json()["generated_key"]

    key = key_for(ann, destination=str(folder), keep=3)
    assert key and key_for(ann, destination=str(folder), keep=3) == key
    assert key_for(bob, destination=str(folder), keep=3) == key_for(ann) == ""
    monkeypatch.setattr(clock, "now", lambda now=clock.now: now() + 901)
    assert key_for(ann, destination=str(folder), keep=3) == ""


def test_command_prints_the_key_although_the_answer_is_lost(folder, monkeypatch):
    send = LocalApi.send

    def lose_the_answer(self, method, path, **more):
        answer = send(self, method, path, **more)
        if method == "POST":
            raise RemoteError("The node did not answer.")
        return answer

    assert "Backup key" not in run(f"backup schedule {folder} --every 1s")[1]
    monkeypatch.setattr(LocalApi, "send", lose_the_answer)
    code, said = run(f"backup schedule {folder} --scope node")
    assert code and f"Backup key: {scheduling.secrets_of(SCHEDULES.read('default')).key}" in said


def test_command_that_is_ended_while_it_waits_prints_the_key(folder, monkeypatch):
    ending = SimpleNamespace(
        monotonic=clock.monotonic, sleep=lambda _: signal.raise_signal(signal.SIGTERM)
    )
    monkeypatch.setattr(backup_commands, "clock", ending)
    _, said = run(f"backup schedule {folder} --json")
    assert SCHEDULES.read("default"), said
    assert scheduling.secrets_of(SCHEDULES.read("default")).key in said


def test_admin_creates_starts_and_removes_a_schedule(folder, client):
    client.force_login(get_user_model().objects.create_superuser("ann"))
    url = reverse("admin:backup-schedule")
    form = client.get(url).context["form"]
    fields = {name: form[name].value() for name in form.initial if name in form.fields}
    fields["destination"] = str(folder)
    lost, shown = client.post(url, fields), client.post(url, fields)
    assert "Keep the backup key" in lost.text and not SCHEDULES.read_all()
    client.post(url, with_shown_secret(shown))
    assert "has this name already" in client.post(url, fields).text
    (folder.parent / "key").write_text(shown.context["values"][0][1])
    assert "is intact" in command(folder, "verify", work().last_file)
    client.post(reverse("admin:backup-now"), {"backup": "default/"})
    assert status().state == "waiting"
    client.post(reverse("admin:backup-remove", args=["default"]))
    assert not node_backups.statuses() and list(folder.iterdir())


def test_configuration_file_needs_a_key_and_exports_none(folder):
    fields = {"destination": str(folder), "contents": "index", "interval_seconds": "1h"}
    with pytest.raises(Rs3gwError, match="key_from_env"):
        config.plan({"backups": {"hourly": fields}})
    wanted = {"backups": {"hourly": fields | {"key_from_env": "K"}}}
    config.apply(config.plan(wanted), secret_of={"K": KEY}.get, author="")
    assert not config.plan(wanted).changes and not config.plan(config.export()).changes
    assert "is intact" in command(folder, "verify", work().last_file)


def test_schedule_outlasts_a_new_secret_key(folder, settings):
    settings.RS3GW_CLUSTER_SECRET = ""
    schedule(folder)
    settings.SECRET_KEY, settings.SECRET_KEY_FALLBACKS = "n" * 64, [settings.SECRET_KEY]
    secret_key_change.reseal(lambda *_: None)
    settings.SECRET_KEY_FALLBACKS = []
    assert work().state == "done"


def test_backup_works_with_the_locks_of_nfs(folder, monkeypatch):
    # NFS turns `flock` into a lock on all bytes, which needs the matching access to the file.
    monkeypatch.setattr(fcntl, "flock", fcntl.lockf)
    assert "Created" in command(folder, "create", folder, "--with-bodies")


def test_checklist_wants_the_objects_at_the_present_destination(folder, monkeypatch):
    monkeypatch.setattr(FolderDestination, "shares_disk_with_node", lambda _: False)
    schedule(folder, contents="settings")
    work()
    assert not run(
        readiness.backup().command.removeprefix("rs3gw ").replace("/var/backups/rs3gw", str(folder))
        + " --no-wait"
    )[0]
    scheduling.remove("default", author="")
    work()
    assert readiness.backup() is None
    scheduling.save("objects", {"destination": str(folder / "new")}, author="")
    assert "at its destination" in readiness.backup().advice


@pytest.mark.parametrize("shared_with", ["data directory", "object disk", None])
def test_backup_on_a_disk_of_the_data_does_not_count(
    folder, admin_client, monkeypatch, shared_with
):
    is_with_index = shared_with == "data directory"
    monkeypatch.setattr(FolderDestination, "shares_disk_with_index", lambda _: is_with_index)
    if not shared_with:
        monkeypatch.setattr(FolderDestination, "shares_disk_with_node", lambda _: False)
    schedule(folder, scope="region")
    work()
    items = admin_client.get("/api/checklist").json()["items"]
    [item] = (one for one in items if one["id"] == "backup")
    assert item["is_done"] == (not shared_with)
    for text in (item["advice"], admin_client.get("/admin/").text, run("checklist")[1]):
        assert ("on the same disk" in text) == bool(shared_with)
