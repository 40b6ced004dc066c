"""Instances of a region share a destination, and leave each other's backups alone."""

import shutil
from contextlib import contextmanager
from pathlib import Path

import pytest
from django.core.management import CommandError
from django.urls import reverse

from replication.regions.agreed import region_instance
from rs3gw.backup import confirming, scheduling, tasks
from rs3gw.backup_status import kept_backups, other_instances
from rs3gw.common import clock
from tests.helpers.command_lines import run
from tests.helpers.servers import wait_until
from tests.integration.backup.schedules import back_up, command, conditions, schedule, work
from tests.integration.storage.disks.disk_helpers import put

either_scope = pytest.mark.parametrize("scope", ["region", "node"])


def restore(folder, source):
    command(folder, "restore", source, "--replace")
    confirming.confirm(author="ann")


def next_second():
    second = int(clock.now())
    wait_until(lambda: int(clock.now()) > second, seconds=5, what="the next second")


@contextmanager
def as_the_original():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(other_instances, "own_line", str)
        next_second()
        yield
        next_second()


@either_scope
def test_earlier_instance_keeps_its_backups_until_a_command_lets_them_expire(folder, scope):
    put("cat"), schedule(folder, keep=1, scope=scope)
    first = Path(work().last_file)
    restore(folder, folder), next_second()

    own, last = Path(back_up().last_file), back_up()

    assert first.exists() and not own.exists() and not conditions()
    assert "--expire-others" in last.notes[-1] and "is intact" in command(folder, "verify", folder)
    assert not run("backup take-over --expire-others --no-wait")[0]
    assert work().problem == "" and not first.exists()


def test_login_cannot_let_them_expire(folder, admin_client):
    schedule(folder)
    order = {"expire_others": True}
    answer = admin_client.post("/api/backups/take-over", order, "application/json")
    assert answer.status_code == 400 and "command on a node" in answer.text


@either_scope
def test_original_that_goes_on_is_a_condition_and_a_restore_asks(folder, admin_client, scope):
    schedule(folder, keep=2, scope=scope), work()
    region_instance.begin("ann")
    of_restored = Path(back_up().last_file)
    with as_the_original():
        of_original = [Path(back_up().last_file) for _ in range(2)]

    back_up()

    assert all(file.exists() for file in (of_restored, *of_original))
    assert conditions() == {"backup_of_two_instances"}
    with pytest.raises(CommandError, match=rf"(?s)Name one.*{of_original[-1].name}.*restored"):
        command(folder, "restore", folder, "--replace")
    page = reverse("admin:backup-take-over", args=["default"])
    assert "The original instance last backed up" in admin_client.get(page).text
    admin_client.post(page), work()
    assert not conditions() and all(file.exists() for file in of_original)
    if scope == "region":
        assert "is intact" in command(folder, "verify", folder)


def test_take_over_covers_a_backup_that_it_has_not_seen_yet(folder):
    schedule(folder), work(), region_instance.begin("ann"), back_up()
    with as_the_original():
        unseen = Path(back_up().last_file)
    aside = unseen.rename(folder.with_name("aside"))
    back_up(), run("backup accept-losses"), aside.rename(unseen)
    scheduling.take_over("default", author="ann"), work()
    assert "backup_of_two_instances" not in conditions()


def test_restored_region_lists_the_backups_of_its_other_schedules(folder):
    scheduling.save("second", {"destination": str(folder.with_name("second"))}, author="")
    work(), schedule(folder), work(), restore(folder, folder), work(), tasks.back_up()
    assert "second" in {one.schedule for one in kept_backups.of_region()}


def test_region_from_a_copy_writes_nothing_beside_the_original_until_it_takes_over(folder):
    put("cat"), schedule(folder), work()
    before = set(folder.rglob("*"))
    restore(folder, shutil.copytree(folder, folder.with_name("copy")))

    assert "restored from a copy" in back_up().problem and set(folder.rglob("*")) == before

    scheduling.take_over("default", author="ann")
    assert work().problem == "" and not conditions()


@either_scope
def test_schedule_waits_if_the_restore_brings_back_a_replaced_key(folder, scope):
    schedule(folder, scope=scope)
    first = work().last_file
    next_second(), schedule(folder, key="x" * 64), work()
    before = set(folder.rglob("*"))
    restore(folder, first)

    assert "waits for a key" in back_up().problem and set(folder.rglob("*")) == before

    schedule(folder, key="x" * 64)
    assert work().problem == ""


def test_restored_region_still_reads_the_backups_of_its_earlier_key(folder):
    schedule(folder, key="x" * 64), work(), next_second(), schedule(folder), work()
    restore(folder, folder)
    assert [one.health for one in kept_backups.of_region()] == ["whole", "whole"]
    assert back_up().problem == ""
