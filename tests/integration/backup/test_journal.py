"""What a protected node has answered is in the journal on its disks, and comes back from there."""

import errno
import os
import shutil
import threading
from itertools import combinations
from pathlib import Path

import pytest

from replication.log.writes import bucket_writes
from replication.repair.protection import goal_progress, goal_status, protection_goal
from rs3gw.backup import tables, tasks
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core import journal_format
from rs3gw.backup.disk_layout import files_on
from rs3gw.backup.journal import notes, opening, segments
from rs3gw.backup.on_disks import due_copies, own_recovery
from rs3gw.backup.on_disks.disk_recovery import Recovery
from rs3gw.backup_status import index_copies
from rs3gw.bodies import body_queue
from rs3gw.bodies.core.schemes import Goal
from rs3gw.common import clock, database, node_confirmation
from rs3gw.s3.accounts import access_keys, users
from rs3gw.start.core.evidence import StartCommand
from rs3gw.start.starting import StartRefused
from rs3gw.storage import selectors
from rs3gw.storage.core.disk_states import Marker
from rs3gw.storage.disks import disk_probes, unknown_files
from rs3gw.storage.models import InlineBody, JournalNote, ObjectVersion
from tests.helpers import starts
from tests.helpers.large_data import add_small_objects
from tests.integration.backup import schedules
from tests.integration.backup.index_disks import FILE, back_up, conditions, files, recover
from tests.integration.backup.schedules import SMALL, collect, delete, flip, put_some
from tests.integration.storage.disks.disk_helpers import entry, read_all

# A recovery gives the node a new writer id, and removes the former one.
CHANGED_BY_RECOVERY = (
    "storage.clockshard",
    "replication.appliedactor",
    "cluster.node",
    "cluster.removednode",
)


def answer(**sizes):
    objects = put_some(**sizes)
    database.wait_for_sync()
    return objects


def journal_on(*disks):
    return [file for disk in disks for file in files_on(disk, "journal-*/*.segment")]


def records_in(file):
    return journal_format.scan(str(file), file.read_bytes())[0]


def doubt_of(disks, settings):
    return Recovery(list(map(str, disks)), BackupKey(settings.SECRET_KEY, False)).doubt()


def all_rows():
    models = tables.journaled_models().items()
    return {
        name: list(map(tables.to_json, tables.read_rows(model)))
        for name, model in models
        if name not in (*CHANGED_BY_RECOVERY, notes.SMALL_BODIES)
    }


def fail_appends(monkeypatch, disk, failure):
    sync = os.fdatasync

    def fdatasync(file):
        if Path(f"/proc/self/fd/{file}").readlink().is_relative_to(disk):
            failure()
        sync(file)

    monkeypatch.setattr(os, "fdatasync", fdatasync)


def no_room():
    raise OSError(errno.ENOSPC, "No space left on device")


def test_recovery_has_every_row_and_needs_no_confirmation(disks):
    objects = put_some(kept=SMALL, replaced=SMALL, deleted=FILE)
    back_up()
    objects |= answer(tiny=50, small=SMALL, file=FILE, empty=0, replaced=SMALL)
    delete("deleted"), objects.pop("deleted"), bucket_writes.create_bucket(name="later")
    users.create_user(user_id="alice"), access_keys.create_access_key(owner="alice")
    database.wait_for_sync()
    before = all_rows()
    stored = b"".join(map(Path.read_bytes, files(*disks)))
    assert objects["small"] not in stored and b"photos" not in stored
    put_some(never_answered=FILE)

    said = recover(disks)

    assert node_confirmation.is_confirmed() and "needs no confirmation" in said
    assert all_rows() == before and read_all(objects) == objects
    assert not unknown_files.waiting().exists()


def test_any_two_disks_prove_that_they_have_all(disks, settings):
    holders = back_up()
    answer(small=SMALL)
    assert not any(doubt_of(pair, settings) for pair in combinations(disks, 2))
    assert "More disks are missing than may fail" in doubt_of(holders[:1], settings)


def test_recovered_node_is_protected_before_its_next_backup(disks):
    back_up()
    objects = answer(first=SMALL)
    recover(disks)
    assert index_copies.status().is_current
    objects |= answer(second=SMALL)
    recover(disks)
    assert read_all(objects) == objects and node_confirmation.is_confirmed()


def test_group_of_commits_is_one_record_on_each_disk(disks):
    holders = back_up()
    answer(first=SMALL)
    before = [sum(len(records_in(one)) for one in journal_on(disk)) for disk in holders]
    answer(a=SMALL, b=SMALL, c=FILE), database.wait_for_sync()
    after = [sum(len(records_in(one)) for one in journal_on(disk)) for disk in holders]
    assert after == [count + 1 for count in before]


def test_large_change_takes_several_records(disks):
    back_up()
    keys = [f"many/{n}" for n in range(2 * notes.NOTES_PER_RECORD)]
    add_small_objects(selectors.find_bucket("photos"), keys), database.wait_for_sync()
    before = all_rows()
    recover(disks)
    assert all_rows() == before


def test_torn_end_is_normal_and_the_disks_are_made_equal(disks, settings):
    first, *others = back_up()
    objects = answer(answered=SMALL)
    answer(torn=SMALL)
    for file in journal_on(*others):
        os.truncate(file, records_in(file)[-1].offset + 40)
    assert not doubt_of(others, settings)

    opening.resume_at_next_use()
    objects |= answer(later=SMALL)

    shutil.rmtree(first), recover([disk for disk in disks if disk != first])
    assert read_all(objects) == objects and entry("torn") and node_confirmation.is_confirmed()


@pytest.mark.parametrize("damaged_disks", [2, 3])
def test_damage_is_read_from_another_disk_or_named(disks, damaged_disks):
    holders = back_up()
    early, late = answer(early=SMALL), answer(hit=FILE) | answer(late=SMALL)
    for file in journal_on(*holders[:damaged_disks]):
        flip(file, records_in(file)[-2].offset + 60)

    said = recover(disks)

    assert read_all(early) == early
    if damaged_disks < 3:
        assert read_all(late) == late and node_confirmation.is_confirmed()
    else:
        assert "lack a part of the journal" in said and ".segment" in said
        assert not node_confirmation.is_confirmed() and unknown_files.waiting().exists()


def test_garbled_end_is_read_from_another_disk_or_named(disks, settings):
    intact, *others = back_up()
    answer(early=SMALL), answer(last=SMALL)
    for file in journal_on(*others):
        flip(file, records_in(file)[-1].offset + 60)
    assert not doubt_of([intact, *others], settings)
    assert ".segment" in doubt_of(others, settings)


def test_small_object_that_is_damaged_in_every_record_is_reported(disks):
    back_up()
    objects = put_some(damaged=SMALL, intact=SMALL)
    sha256 = entry("damaged").sha256
    InlineBody.objects.filter(sha256=sha256).update(data=bytes(SMALL))
    database.wait_for_sync()

    assert "1 bodies were damaged" in recover(disks)
    assert [item.sha256 for item in body_queue.suspects()] == [sha256]
    assert read_all(["intact"]) == {"intact": objects["intact"]}


@pytest.mark.parametrize("failure", ["full", "hung"])
def test_failing_disk_is_passed_over_and_taken_in_again(disks, settings, monkeypatch, failure):
    failing, *others = back_up()
    answers = threading.Event()
    settings.RS3GW_DISK_TIMEOUT_SECONDS = 2
    with monkeypatch.context() as patch:
        fail_appends(patch, failing, no_room if failure == "full" else lambda: answers.wait(60))
        answer(first=SMALL), answer(second=SMALL), answers.set()
    status = index_copies.status()
    assert status.disks == list(map(str, others)) and str(failing) in status.problem
    assert conditions() == {"index_backup_behind"}
    assert str(failing) in " ".join(goal_status.current().not_covered)
    assert not doubt_of(others, settings)

    disk_probes.check_all()
    assert len(back_up()) == 3 and not conditions()


def test_disks_that_were_passed_over_prove_nothing(disks, settings, monkeypatch):
    back_up()
    with monkeypatch.context() as patch:
        patch.setattr(segments.Segment, "append", lambda *_: no_room())
        answer(small=SMALL)
    assert "were full or did not answer" in doubt_of(disks, settings)


def test_segment_that_cannot_be_read_may_be_the_end(disks, settings):
    holders = back_up()
    answer(small=SMALL)
    for disk in holders:
        journal_on(disk)[0].with_name("unreadable.segment").mkdir()
    assert doubt_of(disks, settings)


def test_file_is_deleted_only_when_the_journal_knows_why(disks, tmp_path):
    put_some(file=FILE), back_up()
    pattern = f"{entry('file').sha256}*"
    delete("file"), collect(3)
    assert not list(tmp_path.rglob(pattern))
    recover(disks)
    assert not ObjectVersion.objects.filter(state="live").exists()


def test_backup_cuts_the_journal_when_writes_end_or_it_has_grown(disks, monkeypatch):
    def journal_bytes():
        return sum(record.size_bytes for one in journal_on(disk) for record in records_in(one))

    def pass_seconds(seconds):
        monkeypatch.setattr(clock, "now", lambda now=clock.now: now() + seconds)
        monkeypatch.setattr(clock, "now_ms", lambda: int(1000 * clock.now()))

    disk = back_up()[0]
    monkeypatch.setattr(due_copies, "PAUSE_SECONDS", 60)
    pass_seconds(100), answer(busy=16_000), back_up()
    assert journal_bytes() > 16_000
    pass_seconds(100), back_up()
    assert journal_bytes() < 16_000
    monkeypatch.setattr(due_copies, "JOURNAL_BYTES_MAX", 10_000)
    pass_seconds(100), answer(busy=16_000), back_up()
    assert journal_bytes() < 16_000


def test_notes_do_not_pile_up(disks):
    back_up()
    add_small_objects(selectors.find_bucket("photos"), map(str, range(3 * notes.NOTES_PER_RECORD)))
    tasks.back_up_index()
    assert JournalNote.objects.count() <= notes.NOTES_PER_RECORD + 1


def test_database_that_lacks_one_answer_does_not_start(disks):
    back_up()
    position = notes.last_position()
    objects = answer(small=SMALL)
    notes.set_positions(position)
    with pytest.raises(StartRefused, match="older than the disks"):
        starts.start(StartCommand.COMMAND)
    recover(disks)
    assert read_all(objects) == objects


def test_running_node_stops_at_a_database_that_was_put_back(disks):
    back_up()
    position = notes.last_position()
    answer(small=SMALL)
    before = {path: path.read_bytes() for path in journal_on(*disks)}
    notes.set_positions(position), database.wait_for_sync(), tasks.back_up_index()
    assert "older than the journal" in node_confirmation.unconfirmed_mark().reason
    assert {path: path.read_bytes() for path in journal_on(*disks)} == before


def test_protection_is_not_done_until_the_disks_have_the_index(disks):
    assert not index_copies.status().is_current and not goal_progress.current().is_done
    assert "on no disk yet" in goal_status.current().not_covered[0]
    back_up()
    assert index_copies.status().is_current


def test_unprotected_node_notes_nothing(disks):
    back_up(), protection_goal.store(Goal(disks=0)), tasks.back_up_index()
    before = JournalNote.objects.count()
    answer(small=SMALL)
    assert JournalNote.objects.count() == before and not journal_on(*disks)


def test_recovery_ignores_another_nodes_files_on_the_mount_point_of_a_disk(disks, monkeypatch):
    # Later tests need the file of this database.
    monkeypatch.setattr(own_recovery, "_move_database_aside", lambda: None)
    back_up()
    position = notes.last_position()
    objects = answer(small=SMALL)
    notes.set_positions(position)
    shutil.rmtree(disks[1]), disks[1].mkdir()
    disk_probes.store_marker(str(disks[1]), Marker("stray", "0badd15c"))

    schedules.command(disks[0], "restore", "--from-disks")

    assert read_all(objects) == objects
    assert [path.name for path in disks[1].iterdir()] == [disk_probes.MARKER_NAME]
