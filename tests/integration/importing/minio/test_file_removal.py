"""The node removes a file of MinIO only after it has matched the file to an object here."""

import os
import shutil
from types import SimpleNamespace

import pytest

from replication.jobs import controls, turns
from replication.log.errors import ControlError
from rs3gw.importing.drives import takeover_status
from rs3gw.importing.drives.takeover_status import Stage
from rs3gw.importing.takeover import file_deletion, file_removal, removal_plan
from rs3gw.storage import selectors
from rs3gw.storage.disks import blobs
from tests.helpers.minio_volumes import MIB, content, everything, files_of
from tests.integration.healing_rounds import settle
from tests.integration.importing.minio.takeovers import filled, takeover  # noqa: F401

# ruff: noqa: F811


@pytest.fixture(scope="module")
def old():
    with filled(4) as volume:
        yield volume


def left_on(drive):
    """Return the files outside MinIO's own folder."""
    files = (path for path in drive.glob("[!.]*/**/*") if not path.is_dir())
    return {str(path.relative_to(drive)) for path in files}


def test_files_of_verified_and_replaced_objects_go_and_all_others_are_named(
    takeover, old, tmp_path
):
    drives, s3 = takeover.use(old.minio).drives, takeover.s3
    takeover.start()
    s3.delete_object(Bucket="plain", Key="a0"), s3.put_object(Bucket="plain", Key="a-b")
    with pytest.raises(ControlError, match="being copied"):
        takeover.remove_files()
    takeover.copy()
    s3.delete_object(Bucket="plain", Key="large"), takeover.forget_deletes()
    seen, files = everything(s3), files_of(drives)
    [shards] = drives[0].glob("plain/parts/*/")
    (tmp_path / "elsewhere").mkdir(), (tmp_path / "elsewhere/xl.meta").write_text("not MinIO's")
    (drives[0] / "plain/link").symlink_to(tmp_path / "elsewhere")
    (shards / "part.77").write_text("no part"), (drives[1] / "photos/notes.txt").write_text("mine")

    plan = removal_plan.current()
    assert (plan.versions, plan.replaced_versions, plan.obstacle) == (33, 2, "")
    assert files.items() <= files_of(drives).items()
    job = takeover.remove_files()

    assert (job.outcome, job.done_bodies) == ("complete", plan.versions)
    assert job.dropped_bytes > 2 * plan.size_bytes
    stray = str((shards / "part.77").relative_to(drives[0]))
    assert list(map(left_on, drives)) == [{stray}, {"photos/notes.txt"}, set(), set()]
    assert (tmp_path / "elsewhere/xl.meta").exists()
    assert removal_plan.files_left().names == [
        ".minio.sys",
        "photos/notes.txt",
        "plain/link",
        stray,
    ]
    assert takeover_status.current().stage is Stage.REMOVED
    takeover.start()
    assert everything(s3) == seen
    assert (takeover_status.current().stage, removal_plan.current().versions) == (Stage.REMOVED, 0)


def test_removal_goes_on_after_a_kill_and_after_a_pause(takeover, old, monkeypatch):
    drives, delete, calls = takeover.use(old.minio).drives, file_deletion.delete, []
    takeover.start(), takeover.copy()

    def delete_until_killed(drive, paths):
        calls.append(paths)
        if any("large" in path for path in paths) and drive == str(drives[2]):
            monkeypatch.setattr(file_deletion, "delete", delete)
            delete(drive, paths[:1])
            raise KeyboardInterrupt
        return delete(drive, paths)

    monkeypatch.setattr(file_deletion, "delete", delete_until_killed)
    with pytest.raises(KeyboardInterrupt):
        takeover.remove_files()
    controls.pause(job := file_removal.start("admin"), author="admin")
    left = left_on(drives[3])
    turns.run_time_slice(job)
    assert left_on(drives[3]) == left != set()

    takeover.start()
    assert takeover.remove_files().pk == job.pk
    assert not any(map(left_on, drives))
    assert everything(takeover.s3) == old.seen


def test_original_stays_if_its_copy_is_lost_and_the_copy_is_made_again(takeover, old):
    drives = takeover.use(old.minio).drives
    takeover.start(), takeover.copy()
    entry = selectors.find_entry(selectors.get_bucket("plain"), "large")
    blobs.file_path(entry.sha256).write_bytes(bytes(entry.size_bytes))

    job = takeover.remove_files()

    assert job.is_open and "being checked" in job.last_error
    assert any(path.startswith("plain/large/") for path in left_on(drives[0]))
    assert takeover.check().moved_bodies == 1
    settle()
    assert takeover.remove_files().outcome == "complete" and not left_on(drives[0])
    assert takeover.read("plain", "large") == content(2 * MIB + 5)


def test_removal_waits_for_the_protection_of_a_copy_that_was_made_again(takeover, old, monkeypatch):
    drives = takeover.use(old.minio).drives
    takeover.start(), takeover.copy()
    entry = selectors.find_entry(selectors.get_bucket("plain"), "large")
    blobs.file_path(entry.sha256).write_bytes(bytes(entry.size_bytes))
    job = takeover.remove_files()
    takeover.check(), settle()

    with monkeypatch.context() as patch:
        unprotected = SimpleNamespace(is_done=False, mark="", obstacles=[])
        patch.setattr(file_removal, "goal_progress", SimpleNamespace(current=lambda _: unprotected))
        patch.setattr(file_removal, "protection_goal", SimpleNamespace(current=lambda: "a goal"))
        turns.run_time_slice(job)

    assert any(path.startswith("plain/large/") for path in left_on(drives[0]))
    job = takeover.remove_files()
    assert (job.outcome, job.done_bodies) == ("complete", job.total_bodies)


def test_files_that_cannot_be_deleted_are_not_reported_as_removed(takeover, old, monkeypatch):
    drives, unlink = takeover.use(old.minio).drives, os.unlink
    takeover.start(), takeover.copy()

    def refuse_second_parts(name, **more):
        if name == "part.4":
            raise PermissionError
        unlink(name, **more)

    with monkeypatch.context() as patch:
        patch.setattr(os, "unlink", refuse_second_parts)
        job = takeover.remove_files()

    assert job.outcome == "incomplete" and "could not be deleted: 2" in job.last_error
    assert "plain/parts/xl.meta" in removal_plan.files_left().names
    assert (takeover_status.current().stage, removal_plan.current().versions) == (Stage.DONE, 2)
    assert takeover.remove_files().outcome == "complete" and not any(map(left_on, drives))


def test_nothing_is_removed_after_minio_has_run(takeover, old):
    drives = takeover.use(old.minio).drives
    takeover.start(), takeover.copy()
    job, files = file_removal.start("admin"), left_on(drives[0])
    (drives[2] / ".minio.sys/tmp/written").mkdir()
    turns.run_time_slice(job)
    assert "MinIO has run" in job.last_error and left_on(drives[0]) == files


def test_key_that_a_missing_drive_may_complete_stays_whole(takeover, old):
    drives = takeover.use(old.minio).drives
    away = drives[3].rename(f"{drives[3]}-away")
    for drive in drives[:2]:
        shutil.rmtree(drive / "plain/large")
    takeover.start(), takeover.copy()
    with pytest.raises(ControlError, match="not copied: in plain"):
        takeover.remove_files()
    controls.change_options(takeover_status.jobs()[-1], "admin", is_finishing=True)
    takeover.copy()

    assert any("plain/large" in line for line in removal_plan.current().stays)
    takeover.remove_files()

    assert {path.split("/")[1] for path in left_on(drives[2])} == {"large"}
    assert str(drives[3]) in removal_plan.files_left().names
    away.rename(drives[3])
    takeover.start(), takeover.copy()
    assert takeover.read("plain", "large") == content(2 * MIB + 5)
