"""A rehearsal serves a backup, changes nothing elsewhere, stays one, and checks its objects."""

import io
import json
import os
import shutil
from pathlib import Path

import pytest
import requests
from django.core.management import CommandError
from django.test import Client

from cluster.transport import PING_PATH, PeerClient, PeerUnreachable
from replication.core.job_state import JobSpec
from replication.jobs import controls
from rs3gw.backup import scheduling
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.rehearsal import object_check, tasks
from rs3gw.backup_status import rehearsal_report
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.bodies import body_reads
from rs3gw.common import node_confirmation
from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.node_confirmation import CannotConfirm, Cause
from rs3gw.common.trusting_session import session_with_extra_cas
from rs3gw.people.core.roles import Role
from rs3gw.storage import selectors
from rs3gw.storage.disks import disk_changes
from rs3gw.storage.errors import DiskError
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.backup.schedules import command, schedule, work
from tests.integration.backup.spare_machines import logged_in, move_to_spare_machine
from tests.integration.storage.disks.disk_helpers import put, read_all

NOBODY = "127.0.0.1:9"
MARKS = (rehearsal_mark.FILE_NAME, node_confirmation.FILE_NAME)


def files_in(folder):
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*")}


@pytest.fixture
def objects(folder):
    sizes = {"small": 900, "empty": 0, "cat": 2**21, "dog": 70_000}
    written = {key: put(key, os.urandom(size)) for key, size in sizes.items()}
    schedule(folder), work()
    return written


@pytest.fixture
def rehearsal(objects, folder, settings):
    """Afterwards, the backups and production's disks must be as they were."""
    before = files_in(folder.parent)
    move_to_spare_machine(settings)
    command(folder, "restore", folder, "--rehearsal", "--replace")
    yield
    assert files_in(folder.parent).items() <= before.items()
    assert not folder.exists() or files_in(folder.parent) == before


def test_rehearsal_serves_the_backup_and_takes_writes(rehearsal, objects):
    objects |= {key: put(key, os.urandom(70_000)) for key in ("cat", "new")}
    assert read_all(objects) == objects


def test_rehearsal_runs_the_jobs_that_are_started_on_it(rehearsal):
    controls.start(JobSpec(kind="empty", bucket="photos"), "a test")
    tasks.rehearse()
    assert selectors.find_entry(selectors.find_bucket("photos"), "cat") is None


def test_rehearsal_never_replaces_a_real_node(objects, folder):
    with pytest.raises(CommandError, match="real node"):
        command(folder, "restore", folder, "--rehearsal", "--replace")
    assert node_confirmation.is_confirmed()


def test_rehearsal_does_not_take_over_the_disks_of_production(objects, folder, settings):
    before = files_in(folder.parent)
    move_to_spare_machine(settings, settings.RS3GW_BODY_DIRS)
    with pytest.raises(CommandError, match="only empty folders"):
        command(folder, "restore", folder, "--rehearsal", "--replace")
    assert files_in(folder.parent) == before


def test_rehearsal_writes_to_no_folder_of_production(rehearsal, folder):
    destination = scheduling.destination_of(Plan(destination=str(folder)), "")
    name = min(destination.sizes())
    for change in (
        destination.prepare,
        lambda: destination.delete(name),
        lambda: destination.put("new", b""),
        lambda: schedule(folder),
        lambda: command(folder, "create", folder),
        lambda: disk_changes.add(str(folder)),
        lambda: disk_changes.add(str(folder.parent / "a")),
    ):
        with pytest.raises((BackupError, CommandError, DiskError), match="rehearsal"):
            change()


@pytest.mark.parametrize(
    ("method", "path", "form", "is_sent"),
    [
        ("POST", "v1/transit/decrypt/payroll", None, True),
        ("POST", "v1/auth/approle/login", None, True),
        ("POST", "token", {"code": "1", "grant_type": "authorization_code"}, True),
        ("GET", "keys", None, True),
        ("POST", "v1/transit/encrypt/payroll", None, False),
        ("POST", "v1/transit/keys/decrypt/rotate", None, False),
        ("DELETE", "v1/transit/keys/payroll", None, False),
        ("POST", "v1/traces", None, False),
    ],
)
def test_rehearsal_sends_only_reads_and_logins(settings, method, path, form, is_sent):
    settings.IS_REHEARSAL = True
    with session_with_extra_cas() as session, pytest.raises(requests.ConnectionError) as caught:
        session.trust_env = False
        session.request(method, f"http://{NOBODY}/{path}", data=form)
    assert ("is a rehearsal" not in str(caught.value)) == is_sent


def test_rehearsal_has_no_contact_with_nodes_or_regions(rehearsal):
    with pytest.raises(PeerUnreachable, match="rehearsal"):
        PeerClient(NOBODY, is_harmless=True).request("GET", PING_PATH)
    admin = logged_in()
    for path in ("/api/cluster/join-tokens", "/api/mirrors/invite"):
        assert "is a rehearsal" in admin.post(path).text


@pytest.mark.parametrize("name", MARKS)
@pytest.mark.parametrize("damage", [Path.unlink, lambda path: path.write_bytes(b"\xff")])
def test_rehearsal_stays_one_with_a_damaged_mark(db, settings, name, damage):
    node_confirmation.mark_rehearsal()
    damage(settings.RS3GW_DATA_DIR / name)
    node_confirmation.mark_unconfirmed(Cause.COPIED, "It is a copy.")
    node_confirmation.save(None)
    with pytest.raises(CannotConfirm, match="rehearsal"):
        node_confirmation.confirm(by="the other nodes of its region")


def test_rehearsal_says_what_it_is_and_cannot_be_confirmed(rehearsal, folder):
    admin = logged_in()
    assert "is a rehearsal" in Client().get("/admin/login/").text
    for path in ("/admin/", "/admin/confirmation/", "/admin/nothing/", "/api/docs/"):
        assert "is a rehearsal" in admin.get(path).text
    assert "cannot be confirmed" in admin.post("/api/confirmation", {"force": True}).text
    with pytest.raises(CommandError, match="never becomes a real node"):
        command(folder, "restore", folder, "--replace")
    overview = admin.get("/api/overview").json()
    assert {one["id"] for one in overview["findings"]} - {"disk_used"} == {"rehearsal"}
    assert admin.get("/api/confirmation").json()["cause"] == "rehearsal"


def test_check_names_unreadable_objects_and_fails(rehearsal, folder, monkeypatch):
    call_rs3gw("rehearsal", "check", stdout=(said := io.StringIO()))
    assert "4 of 4" in said.getvalue() and "All are readable" in said.getvalue()
    monkeypatch.setattr(rehearsal_report, "PAGE_OBJECTS", 1)
    shutil.rmtree(folder)

    with pytest.raises(CommandFailed, match="cannot be read: 2"):
        call_rs3gw("rehearsal", "check", "--json", stdout=(said := io.StringIO()))

    assert [one["key"] for one in json.loads(said.getvalue())["unreadable"]] == ["cat", "dog"]
    admin = logged_in()
    assert "photos/cat" in admin.get("/admin/rehearsal/").text
    assert admin.get("/api/overview").json()["level"] == "critical"


def test_check_goes_on_in_turns_and_stops_within_an_object(rehearsal, monkeypatch):
    viewer, operator = logged_in(Role.VIEWER), logged_in(Role.OPERATOR)
    for path in ("/admin/rehearsal/", "/api/rehearsal/check"):
        assert viewer.post(path).status_code == 403
        operator.post(path), object_check.take_turn(0)
    assert viewer.get("/api/rehearsal").json()["done_objects"] == 2

    def read_while_stopping(*_):
        operator.post("/admin/rehearsal/", {"stop": 1})
        yield b"first"
        pytest.fail("It reads on.")

    monkeypatch.setattr(object_check, "SAVE_SECONDS", 0)
    monkeypatch.setattr(body_reads, "read_body_range", read_while_stopping)
    tasks.rehearse()

    report = viewer.get("/api/rehearsal").json()
    assert (report["check_state"], report["done_objects"]) == ("stopped", 2)


def test_real_node_has_no_check(folder):
    admin = logged_in()
    assert not admin.get("/api/rehearsal").json()["is_rehearsal"]
    assert "no rehearsal" in admin.post("/api/rehearsal/check").text
