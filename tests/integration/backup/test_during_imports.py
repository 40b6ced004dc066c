"""A backup that began during an import says everywhere that it lacks objects."""

import io
import json
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from replication.regions import tasks as region_tasks
from rs3gw.backup import services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.region_format import IMPORTING
from rs3gw.backup.packs import known_heads
from rs3gw.backup.region import object_restore
from rs3gw.backup.region.index_copy import IndexCopy
from rs3gw.backup.region.region_run import RegionRun
from rs3gw.backup_status import kept_backups, node_backups
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.helpers.fixtures.staged_imports import advance_import, start_import
from tests.helpers.servers import wait_until
from tests.integration.backup.schedules import (
    KEY,
    SMALL,
    back_up,
    command,
    conditions,
    delete,
    put_some,
    schedule,
    status,
    work,
)
from tests.integration.backup.spare_machines import logged_in, move_to_spare_machine

LACKS = "incomplete: it lacks objects of photos that an import had not copied yet"
each_scope = pytest.mark.parametrize("scope", ["region", "node"])
each_release = pytest.mark.parametrize("is_old", [False, True], ids=["this release", "0.5.0"])


@pytest.fixture
def job(folder):
    """An import into a bucket that has one object so far."""
    put_some(cat=SMALL)
    return start_import("photos")


def finish(job):
    advance_import(job, "last", is_done=True)


def first_backup(folder, scope="region", *, is_old=False):
    """Return the file of a backup. An old one names no imports, in its manifest or its report."""
    with_secrets, copy_index = services.with_secrets, RegionRun._copy_index

    def without_imports(manifest):
        return {name: value for name, value in manifest.items() if name != IMPORTING}

    def copy_old_index(*arguments):
        name, manifest = copy_index(*arguments)
        return name, without_imports(manifest)

    with pytest.MonkeyPatch.context() as patch:
        if is_old and scope == "region":
            patch.setattr(RegionRun, "_copy_index", copy_old_index)
        elif is_old:
            patch.setattr(services, "with_secrets", lambda one: without_imports(with_secrets(one)))
            folder.mkdir()
            command(folder, "create", folder, "--with-bodies")
            return next(folder.iterdir())
        schedule(folder, scope=scope)
        return Path(work().last_file)


@each_scope
def test_status_says_so_until_there_is_a_newer_backup(folder, job, scope):
    first_backup(folder, scope)
    finish(job)

    admin = logged_in()
    [node] = admin.get("/api/backups").json()["nodes"]
    assert LACKS in node["problem"] and node["importing_buckets"] == ["photos"]
    page = admin.get("/admin/backups/").text
    assert LACKS in page and "Incomplete" in page and "Restorable" not in page
    overview = admin.get("/api/overview").json()
    assert overview["level"] != "ok" and LACKS in json.dumps(overview)
    assert "has failed" not in json.dumps(overview)
    call_rs3gw("backup", "status", stdout=(said := io.StringIO()))
    assert LACKS in said.getvalue()
    assert not node_backups.is_region_backed_up()

    newer = back_up()
    assert (newer.problem, newer.importing_buckets, conditions()) == ("", [], set())
    assert node_backups.is_region_backed_up()


@each_release
def test_kept_backup_stays_incomplete_after_the_import(folder, job, is_old):
    first_backup(folder, is_old=is_old)
    assert LACKS in status().problem and status().importing_buckets == ["photos"]
    finish(job)
    back_up()

    newer, older = logged_in().get("/api/backups").json()["kept"]
    assert (newer["health"], newer["importing_buckets"]) == ("whole", [])
    assert (older["health"], older["importing_buckets"]) == ("incomplete", ["photos"])
    assert LACKS in older["problem"]


def test_catalog_of_0_5_0_learns_of_the_import(folder, job):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(known_heads, "OUTLINED", set(known_heads.OUTLINED) - {IMPORTING})
        first_backup(folder, is_old=True)
    assert [one.health for one in kept_backups.of_region()] == ["whole"]
    finish(job)
    back_up()

    assert [one.health for one in kept_backups.of_region()] == ["whole", "incomplete"]


def test_import_that_ends_during_the_backup_counts(folder, job, monkeypatch):
    prepare = IndexCopy.prepare

    def finish_and_prepare(index):
        finish(job)
        prepare(index)

    monkeypatch.setattr(IndexCopy, "prepare", finish_and_prepare)
    first_backup(folder)

    assert LACKS in status().problem


def test_import_that_begins_during_the_backup_counts(folder, monkeypatch):
    prepare = IndexCopy.prepare

    def start_and_prepare(index):
        start_import("photos")
        prepare(index)

    monkeypatch.setattr(IndexCopy, "prepare", start_and_prepare)
    first_backup(folder)

    assert LACKS in status().problem


@pytest.mark.parametrize("change", ["begins", "ends"])
def test_file_names_an_import_that_changes_before_its_snapshot(folder, change):
    key = BackupKey(KEY, is_passphrase=False)
    job = start_import("photos") if change == "ends" else None
    stream = services.BackupStream(key, has_bodies=True)
    if job:
        finish(job)
    else:
        start_import("photos")

    summary = services.verify(io.BytesIO(b"".join(stream.chunks())), key)

    assert summary == stream.summary and summary.manifest[IMPORTING] == ["photos"]


def test_single_backup_says_so_unless_it_has_settings_only(folder, job):
    folder.mkdir()
    assert LACKS in command(folder, "create", folder / "all", "--with-bodies")
    assert LACKS in command(folder, "create", folder / "index", "--with-index")
    assert "incomplete" not in command(folder, "create", folder / "settings")


@each_scope
def test_last_complete_backup_does_not_expire(folder, scope):
    put_some(cat=SMALL)
    schedule(folder, scope=scope, keep=1)
    complete = Path(work().last_file)
    start_import("photos")
    expiring = Path(back_up().last_file)
    back_up()

    assert complete.exists() and not expiring.exists()


@each_scope
@each_release
def test_verify_and_list_say_so(folder, job, scope, is_old):
    file = first_backup(folder, scope, is_old=is_old)
    finish(job)
    key, said = ("--key-file", folder.parent / "key"), io.StringIO()

    with pytest.raises(CommandError, match="incomplete"):
        call_command("backup", "verify", file, *key, stdout=said)

    assert LACKS in said.getvalue() and "is intact" not in said.getvalue()
    assert LACKS in command(folder, "list", folder, *key)
    call_command("backup", "list", folder, stdout=io.StringIO(), stderr=(hint := io.StringIO()))
    assert "--key-file" in hint.getvalue()
    found = command(folder, "secrets", folder, "--output", folder.parent, "--json")
    assert LACKS in json.loads(found)["backup"]["description"]


@each_scope
@each_release
def test_restore_says_so(folder, job, scope, is_old):
    file = first_backup(folder, scope, is_old=is_old)
    finish(job)

    assert LACKS in command(folder, "restore", file, "--replace")


@each_scope
@each_release
def test_rehearsal_says_so_and_its_check_fails(folder, job, settings, scope, is_old):
    first_backup(folder, scope, is_old=is_old)
    move_to_spare_machine(settings)

    assert LACKS in command(folder, "restore", folder, "--rehearsal", "--replace")

    with pytest.raises(CommandFailed, match="incomplete"):
        call_rs3gw("rehearsal", "check", stdout=(said := io.StringIO()))
    assert LACKS in said.getvalue()
    admin = logged_in()
    assert admin.get("/api/rehearsal").json()["importing_buckets"] == ["photos"]
    assert LACKS in admin.get("/admin/rehearsal/").text
    findings = admin.get("/api/overview").json()["findings"]
    assert [one["id"] for one in findings if LACKS in json.dumps(one)] == ["backup_failed"]


def test_restore_of_objects_says_so(folder, job):
    first_backup(folder)
    finish(job)
    delete("cat")
    admin = logged_in()
    assert LACKS in admin.get("/admin/backups/contents/").text

    restoring = object_restore.start("photos", path="", backup="", overwrite=False, author="")

    def has_ended():
        region_tasks.work_on_jobs()
        restoring.refresh_from_db()
        return not restoring.is_open

    wait_until(has_ended, seconds=60, what="the restore")
    assert (restoring.sent_objects, restoring.outcome) == (1, "incomplete")
    assert LACKS in restoring.explanation
