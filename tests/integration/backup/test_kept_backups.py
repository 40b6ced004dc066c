"""Every kept backup is checked, and is mended or named."""

import hashlib
import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from django.urls import reverse

from cluster import selectors as cluster
from replication.log.writes.register_writes import write_register
from rs3gw.backup import tasks
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.region import backup_sources, source_reads, source_upkeep
from rs3gw.backup.region.contents import backed_up_index
from rs3gw.backup_status import kept_backups, node_backups
from rs3gw.backup_status.backup_registers import SOURCES
from rs3gw.bodies.core.body_spans import Span
from rs3gw.common import clock, process_state
from rs3gw.conditions.findings.machine_findings import machine_findings
from rs3gw.storage.disks import blobs
from rs3gw.storage.models import Bucket
from tests.helpers.command_lines import run
from tests.helpers.servers import wait_until
from tests.integration.backup.schedules import (
    LARGE,
    MONTH_SECONDS,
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
from tests.integration.storage.disks.disk_helpers import entry, read


def healths():
    return [one.health for one in reversed(kept_backups.of_region())]


def cut_short(path):
    os.truncate(path, path.stat().st_size // 2)


def flip_table(path):
    flip(path, 9)


def first_backup(folder, **fields):
    """Return its file, and the pack with its object."""
    put_some(cat=LARGE)
    schedule(folder, interval_seconds=MONTH_SECONDS, **fields)
    return Path(work().last_file), packs(folder)[-1]


@pytest.mark.parametrize("damage", [flip, flip_table, cut_short, Path.unlink])
def test_older_backup_is_mended_from_the_live_object(folder, damage):
    first, pack = first_backup(folder)
    damage(packs(folder)[0]), damage(pack)

    assert back_up().problem == "" and conditions() == {"backup_mended"}

    assert healths() == ["whole", "whole"] and "is intact" in command(folder, "verify", first)
    back_up()
    assert not conditions() and not pack.exists()


def test_deleted_object_is_saved_from_a_pack_that_has_lost_its_table(folder):
    first, pack = first_backup(folder)
    delete("cat"), collect(), flip_table(pack), back_up()
    assert "is intact" in command(folder, "verify", first)


@pytest.mark.parametrize("damage", [flip, Path.unlink])
def test_lost_object_is_named_until_its_pack_is_put_back(folder, damage, admin_client):
    first, pack = first_backup(folder)
    copy = pack.read_bytes()
    delete("cat"), collect(), back_up(), damage(pack)

    assert back_up().problem == "" and healths() == ["damaged", "whole", "whole"]

    [finding] = (one for one in machine_findings() if one.id == "backup_damaged")
    page = admin_client.get(reverse("admin:backups")).text
    assert all("photos/cat" in text for text in (finding.detail, page, run("backup status")[1]))
    pack.write_bytes(copy), back_up()
    assert not conditions() and "is intact" in command(folder, "verify", first)


def test_accepted_loss_stays_listed_and_a_further_one_is_a_condition_again(folder, admin_client):
    first, pack = first_backup(folder)
    delete("cat"), pack.unlink(), back_up()
    assert "photos/cat" in admin_client.get(reverse("admin:backup-losses")).text

    admin_client.post(reverse("admin:backup-losses")), back_up()

    assert not conditions() and healths()[0] == "damaged"
    first.unlink(), back_up()
    assert conditions() == {"backup_damaged"} and healths()[0] == "missing"
    assert not run("backup accept-losses")[0] and set(healths()) == {"whole"}


def test_deleted_backups_are_noticed_between_runs_and_forgotten_when_they_expire(folder):
    first, _ = first_backup(folder, keep=2)
    first.unlink(), process_state.reset(), tasks.back_up()
    assert conditions() == {"backup_damaged"} and not node_backups.is_region_backed_up()
    back_up()
    assert healths() == ["missing", "whole"]
    back_up()
    assert healths() == ["whole", "whole"] and not conditions()


def test_backups_are_read_at_once_when_their_disk_is_back(folder):
    first_backup(folder)
    cat, disk = read("cat"), folder.rename(folder.with_name("disk"))
    folder.mkdir(), process_state.reset(), tasks.back_up()
    assert healths() == ["missing"]
    disk.replace(folder), blobs.file_path(entry("cat").sha256).unlink()
    assert read("cat") == cat


def test_damaged_backup_pushes_no_whole_one_out(folder):
    first_backup(folder, keep=2)
    put_some(dog=2 * LARGE), back_up(), delete("dog"), packs(folder)[-1].unlink(), back_up()
    assert healths() == ["whole", "damaged", "whole"]


def test_backup_of_an_earlier_key_is_mended_too(folder):
    first, pack = first_backup(folder)
    schedule(folder, key="x" * 64), work(), flip(pack), back_up()
    assert healths() == ["whole"] * 3 and "is intact" in command(folder, "verify", first)


def test_former_destination_stays_listed_and_may_be_cleared(folder):
    first_backup(folder)
    schedule(folder.with_name("new")), work()
    assert healths() == ["whole", "whole"]
    shutil.rmtree(folder), back_up()
    assert healths() == ["unreachable", "whole", "whole"] and not conditions()
    assert not run("backup accept-losses")[0] and healths() == ["whole", "whole"]


@pytest.mark.parametrize("more", [{"keep": 2}, {"keep": 1, "keep_months": 3}])
def test_keeping_more_ends_no_promise(folder, admin_client, more):
    first_backup(folder), back_up(), back_up()
    admin_client.post("/api/backups/schedule", {"keep": 1}, "application/json")
    schedule(folder, **more), back_up()
    assert len(healths()) == 4


@pytest.mark.parametrize("scope", ["region", "node"])
def test_room_is_made_at_a_destination_that_takes_no_write(folder, monkeypatch, scope):
    put_some(cat=LARGE), schedule(folder, scope=scope), work()
    expiring = max(folder.rglob("*"), key=lambda path: path.stat().st_size)
    wait_until(lambda: clock.now() > expiring.stat().st_mtime + 1, seconds=5, what="a second")
    put_some(cat=LARGE), back_up()

    def refused_while_full(real):
        def write(*arguments, **options):
            if expiring.exists():
                raise BackupError("It is full.")
            real(*arguments, **options)

        return write

    for name in ("prepare", "put", "write"):
        monkeypatch.setattr(
            FolderDestination, name, refused_while_full(getattr(FolderDestination, name))
        )
    assert back_up().problem == "It is full."
    schedule(folder, keep=1)
    assert back_up().problem == "" and "is intact" in command(folder, "verify", folder)


def test_list_notices_a_copy_without_its_packs(folder):
    first, pack = first_backup(folder)
    shutil.copy(first, folder.parent)
    assert f"the whole region, with {pack.parent.name}" in command(folder, "list", folder)
    assert "cannot be restored" in command(folder, "list", folder.parent)
    assert f"the whole folder {folder}." in " ".join(run("backup status")[1].split())


def test_destination_that_is_gone_is_a_condition_until_it_is_back(folder):
    first_backup(folder)
    aside = folder.rename(folder.with_name("aside"))
    process_state.reset(), tasks.back_up()
    assert conditions() == {"backup_unreachable"} and not node_backups.is_region_backed_up()
    aside.rename(folder), process_state.reset(), tasks.back_up()
    assert not conditions() and healths() == ["whole"]


def hand_to_node_2(monkeypatch):
    """Let the backups be those of another member; return a function that sets whether it is up."""
    own, other = cluster.self_info(), replace(cluster.self_info(), node_id="node-2", is_self=False)
    for name, source in SOURCES.read_all().items():
        write_register(SOURCES, name, None)
        moved = replace(source, node_id="node-2")
        write_register(SOURCES, moved.register_name, moved)
        shutil.rmtree(backup_sources.catalog_path(source).parent)
    monkeypatch.setattr(node_backups, "node_ids", lambda: [own.node_id, "node-2"])

    def set_up(*, is_up):
        monkeypatch.setattr(cluster, "routable", lambda: [own, other] if is_up else [own])
        source_upkeep.look_at_sources()

    return set_up


def test_node_reads_a_shared_folder_while_the_maker_is_down(folder, admin_client, monkeypatch):
    first, _ = first_backup(folder)
    set_node_2, cat = hand_to_node_2(monkeypatch), entry("cat")
    for _ in range(2):
        set_node_2(is_up=False)
        assert healths() == ["whole"] and backed_up_index.open_index(first.name).buckets()
        found = source_reads.read(Span(cat.sha256, cat.size_bytes, 0, cat.size_bytes))
        assert hashlib.sha256(b"".join(found)).hexdigest() == cat.sha256
        assert "Accept the losses" not in admin_client.get(reverse("admin:backups")).text
        set_node_2(is_up=True)
        assert [one.node_id for one in node_backups.sources()] == ["node-2"]


def test_backup_that_only_a_down_node_has_is_no_loss(folder, admin_client, monkeypatch):
    first_backup(folder)
    Path(back_up().last_file).unlink()
    hand_to_node_2(monkeypatch)(is_up=False)
    assert healths() == ["whole", "unreachable"]
    assert "Accept the losses" not in admin_client.get(reverse("admin:backups")).text


def test_packs_wait_for_a_missing_backup_to_be_put_back(folder):
    first, _ = first_backup(folder)
    aside = first.rename(folder.with_name("aside"))
    wait_until(lambda: clock.now() > aside.stat().st_mtime + 1, seconds=5, what="a second")
    delete("cat"), collect(), back_up(), aside.rename(first), back_up()
    assert not conditions() and "is intact" in command(folder, "verify", first)


def test_loss_of_the_last_complete_backup_is_a_condition(folder):
    first, _ = first_backup(folder, keep=1)
    put_some(dog=LARGE), blobs.file_path(entry("dog").sha256).unlink(), back_up()
    first.unlink(), back_up(), back_up()
    assert "backup_damaged" in conditions()


def test_mending_keeps_the_good_version_of_a_key_that_lacks_another(folder):
    Bucket.objects.update(versioning="Enabled"), process_state.reset()
    put_some(cat=LARGE), blobs.file_path(entry("cat").sha256).unlink()
    first, pack = first_backup(folder)
    flip_table(pack), back_up()
    [source], [name] = node_backups.sources(), HeadName.among([first.name])
    named = backup_sources.open_store(source).read_head(name).packs
    assert healths() == ["incomplete"] * 2 and str(packs(folder)[-1].relative_to(folder)) in named


def test_pack_that_may_not_be_read_stops_no_backup(folder, monkeypatch):
    first, pack = first_backup(folder)
    real = FolderDestination.read

    def read_or_refuse(self, name, *more):
        if name.endswith(pack.name):
            raise BackupError("Permission denied.")
        return real(self, name, *more)

    monkeypatch.setattr(FolderDestination, "read", read_or_refuse)
    assert back_up().problem == "" and "is intact" in command(folder, "verify", first)


def test_lower_keep_frees_what_a_failed_backup_has_written(folder, monkeypatch):
    first_backup(folder)
    real = FolderDestination.put

    def put_within_quota(*arguments, **options):
        if sum(path.stat().st_size for path in packs(folder)) > 2 * LARGE:
            raise BackupError("It is full.")
        real(*arguments, **options)

    monkeypatch.setattr(FolderDestination, "put", put_within_quota)
    put_some(dog=2 * LARGE)
    assert back_up().problem == "It is full."
    delete("dog"), schedule(folder, keep=1)
    assert back_up().problem == ""


def test_disks_that_take_turns_raise_no_condition_once_each_has_a_backup(folder, monkeypatch):
    monkeypatch.setattr(FolderDestination, "shares_disk_with_index", lambda _: False)
    first_backup(folder)
    one = folder.rename(folder.with_name("one"))
    back_up(), run("backup accept-losses")
    folder.rename(folder.with_name("two")), one.rename(folder), back_up()
    assert not conditions() and healths() == ["whole", "whole"]


def test_folder_with_only_an_unreadable_backup_left_is_not_another_disk(folder):
    flip(first_backup(folder)[0])
    Path(back_up().last_file).unlink(), back_up()
    assert healths() == ["unreadable", "missing", "whole"]


def test_backups_of_a_moved_folder_leave_the_list_when_they_expire(folder):
    first_backup(folder, keep=2)
    moved = folder.rename(folder.with_name("moved"))
    schedule(moved, keep=2), work(), back_up()
    assert healths() == ["whole", "whole"]
