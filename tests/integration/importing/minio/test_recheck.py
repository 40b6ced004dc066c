"""A node checks and repairs what release 0.5.0 has taken over from MinIO's drives.

`tests/real_nodes/other_stores` lets that release do the damage. Here, a source that garbles some
objects and a catalog that lacks others stand in for it.
"""

import shutil
import sqlite3
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest
from botocore.exceptions import ClientError

from replication.jobs import controls, turns
from replication.log.errors import ControlError
from replication.log.status import selectors
from replication.models import CopyJob, TakenBucket, TakenVersion
from replication.repair.placement import plan_room
from rs3gw.bodies import body_reads
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import clock, process_state
from rs3gw.conditions.findings.minio_findings import minio_findings
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.drives import minio_catalog, takeover_status
from rs3gw.importing.drives.drive_source import DriveSource
from rs3gw.importing.drives.takeover_status import Stage
from rs3gw.importing.takeover import recheck, refused_corrections
from rs3gw.storage import past_versions
from rs3gw.storage.models import ObjectVersion, UploadPart
from rs3gw.storage.selectors import find_entry, get_bucket
from tests.helpers.minio_volumes import MIB, content, everything, put_in_parts
from tests.integration.importing.minio.takeovers import filled, takeover  # noqa: F401

# ruff: noqa: F811
WRONG = {"kept", "held", "large", "parts", "retyped/5000", "retyped/5001", "gone/ä b+c"}
MISSED = ("a/b", "a0")


class GarblingSource(DriveSource):
    def read(self, listed, start, length):
        is_wrong = listed.key in WRONG or (listed.key, listed.size_bytes) == ("a.jpg", 17)
        chunks = super().read(listed, start, length)
        return (chunk[::-1] for chunk in chunks) if is_wrong else chunks

    def verify(self, *_):
        return True


@pytest.fixture(scope="module")
def old():
    with filled(4) as volume:
        yield volume


@contextmanager
def as_0_5_0(takeover, monkeypatch, *, missed=MISSED):
    """Take the drives over wrongly. After the block, the node has what that release leaves."""
    takeover.start()
    with closing(sqlite3.connect(minio_catalog.path())) as catalog, catalog:
        for key in missed:
            catalog.execute("DELETE FROM versions WHERE key = ?", [key])
            catalog.execute("INSERT INTO remarks VALUES ('leftover', 'plain', ?)", [key])
    with monkeypatch.context() as patch:
        patch.setattr(import_jobs, "open_drives", lambda options: GarblingSource(options.source))
        takeover.copy()
    yield
    takeover.forget_deletes()
    TakenVersion.objects.all().delete(), TakenBucket.objects.all().delete()
    for job in takeover_status.jobs():
        controls.note_in_options(job, verifies_all=False, is_checked=False)
    minio_catalog.save_state(replace(minio_catalog.state(), format=0))


def assert_withheld(takeover, bucket, key):
    source = {"Bucket": bucket, "Key": key}
    for request in (
        lambda: takeover.read(bucket, key),
        lambda: takeover.read(bucket, key, Range="bytes=0-3"),
        lambda: takeover.s3.copy_object(Bucket="empty", Key="spread", CopySource=source),
    ):
        with pytest.raises(ClientError, match="with wrong bytes"):
            request()


def test_wrong_and_missed_objects_are_fetched_again(takeover, old, monkeypatch):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        assert takeover.read("plain", "large") != content(2 * MIB + 5)
    assert takeover_status.current().stage is Stage.CHECKING
    takeover.start()
    with pytest.raises(ControlError, match="being checked"):
        takeover.remove_files()

    job = takeover.check()

    assert (job.last_error, job.outcome, job.moved_bodies) == ("", "complete", 11)
    assert everything(takeover.s3) == old.seen
    assert takeover_status.current().stage is Stage.DONE
    takeover.start()
    assert takeover_status.current().stage is Stage.DONE


def test_repair_keeps_the_time_of_the_version_so_that_concurrent_writes_win(
    takeover, old, monkeypatch
):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        bucket, before = get_bucket("photos"), clock.utcnow()
    takeover.start(), takeover.check()
    then = past_versions.entry_at(bucket, "a.jpg", before)
    assert then is not None and then.is_latest
    older = find_entry(bucket, "a.jpg", old.seen["photos"]["Versions"][1]["VersionId"])
    assert older.hlc < then.hlc and b"".join(body_reads.open_body(older)) == content(17)


def test_wrong_part_of_an_interrupted_copy_is_fetched_again(takeover, old, monkeypatch):
    class InterruptedSource(GarblingSource):
        def verify(self, found, *_):
            if found.listed.key == "parts":
                raise TransferInterrupted
            return True

    takeover.use(old.minio).start()
    with monkeypatch.context() as patch:
        patch.setattr(import_jobs, "open_drives", lambda options: InterruptedSource(options.source))
        turns.run_time_slice(import_jobs.find("plain"))
    assert UploadPart.objects.count() == 3

    assert takeover.copy()["plain"].left == 0
    assert takeover.read("plain", "parts", PartNumber=3) == content(1234)


def test_without_room_wrong_objects_are_withheld_until_a_removal_has_made_some(
    takeover, old, monkeypatch
):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        pass
    with monkeypatch.context() as patch:
        patch.setattr(plan_room, "spare_bytes", lambda: MIB)
        takeover.start(), takeover.check()
    assert_withheld(takeover, "plain", "large")
    takeover.remove_files()
    # The encrypted objects have the same bytes, so they could serve for the repair too.
    left = {path.name for path in takeover.drives[0].glob("plain/*")}
    assert left == {"large", "large-secret", "parts", "parts-secret"}

    takeover.start(), takeover.check()
    assert everything(takeover.s3) == old.seen


def test_later_writes_stay_and_copies_of_wrong_objects_are_repaired(takeover, old, monkeypatch):
    s3 = takeover.use(old.minio).s3
    with as_0_5_0(takeover, monkeypatch):
        s3.put_object(Bucket="plain", Key="a0", Body=b"ours")
        s3.put_object(Bucket="plain", Key="retyped/5000", Body=b"ours")
        s3.put_object(Bucket="photos", Key="a.jpg", Body=b"ours")
        s3.put_object_legal_hold(Bucket="locked", Key="kept", LegalHold={"Status": "ON"})
        s3.copy_object(Bucket="empty", Key="moved", CopySource="plain/parts")
        named = {"Bucket": "plain", "Key": "retyped/5001"}
        s3.copy_object(**named, CopySource=named, MetadataDirective="REPLACE", ContentType="c/d")
        for key in ("parts", "a-b"):
            s3.delete_object(Bucket="plain", Key=key)
        keys, photos = takeover.keys("plain"), s3.list_object_versions(Bucket="photos")["Versions"]
    takeover.start(), takeover.check()

    assert set(takeover.keys("plain")) == {*keys, "a/b"}
    assert s3.list_object_versions(Bucket="photos")["Versions"] == photos
    ours = [("plain", "a0"), ("plain", "retyped/5000"), ("photos", "a.jpg")]
    assert [takeover.read(*place) for place in ours] == [b"ours"] * 3
    assert s3.head_object(Bucket="locked", Key="kept")["ObjectLockLegalHoldStatus"] == "ON"
    assert s3.head_object(**named)["ContentType"] == "c/d"
    takeover.remove_files()
    assert not any(takeover.drives[0].glob("[!.]*"))
    assert takeover.read("plain", "retyped/5001") == content(5001)
    assert takeover.read("empty", "moved", PartNumber=3) == content(1234)


def test_without_minios_files_wrong_objects_are_named_and_withheld(takeover, old, monkeypatch):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        takeover.s3.copy_object(Bucket="empty", Key="copy", CopySource="plain/large")
        takeover.s3.delete_object(Bucket="plain", Key="a-b")
    away = {drive: drive.rename(f"{drive}-away") for drive in takeover.drives}
    takeover.start()
    assert takeover.check().damaged_bodies == 10

    status = takeover_status.current()
    assert (status.stage, status.headline[-4:]) == (Stage.WRONG, ": 10")
    for place in (("plain", "large"), ("plain", "parts"), ("locked", "kept"), ("empty", "copy")):
        assert "/".join(place) in status.advice
        assert_withheld(takeover, *place)
    assert takeover.read("photos", "secret/named") == content(70_000)
    takeover.s3.put_object(Bucket="plain", Key="parts", Body=b"again")
    assert takeover_status.current().headline.endswith(": 9")

    for drive, place in away.items():
        place.rename(drive)
    takeover.start(), takeover.copy(), takeover.check()
    assert takeover.read("empty", "copy") == takeover.read("plain", "large") == content(2 * MIB + 5)
    assert takeover.read("plain", "parts") == b"again" and "a-b" not in takeover.keys("plain")


def test_check_that_stays_open_searches_again_when_minios_files_return(takeover, old, monkeypatch):
    def stay_open(turn):
        turn.set_error("The corrections are not sent yet.")
        return False

    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        takeover.s3.copy_object(Bucket="empty", Key="copy", CopySource="plain/large")
        takeover.s3.put_object(Bucket="empty", Key="later", Body=b"later")
    monkeypatch.setattr(refused_corrections, "send_again", stay_open)
    away = {drive: drive.rename(f"{drive}-away") for drive in takeover.drives}
    takeover.start()
    assert takeover.check().is_open
    assert_withheld(takeover, "empty", "copy")

    for drive, place in away.items():
        place.rename(drive)
    takeover.start(), takeover.copy(), takeover.check()

    assert takeover.read("empty", "copy") == content(2 * MIB + 5)


def test_without_minios_files_a_moved_object_is_found_by_its_own_entity_tag(
    takeover, old, monkeypatch
):
    s3, named = takeover.use(old.minio).s3, {"Bucket": "plain", "Key": "retyped/5001"}
    with as_0_5_0(takeover, monkeypatch):
        s3.copy_object(**named, CopySource=named, MetadataDirective="REPLACE")
        s3.copy_object(Bucket="empty", Key="moved", CopySource="plain/retyped/5000")
        s3.delete_object(Bucket="plain", Key="retyped/5000")
        put_in_parts(s3, "empty", "ours")
    for drive in takeover.drives:
        shutil.rmtree(drive)
    takeover.start(), takeover.check()

    assert_withheld(takeover, "plain", "retyped/5001"), assert_withheld(takeover, "empty", "moved")
    assert takeover.read("empty", "ours").endswith(content(1234))


def test_node_without_the_drives_checks_in_place_of_the_one_that_had_them(
    takeover, old, monkeypatch, settings
):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        pass
    # As after the restore of a backup on another machine.
    settings.RS3GW_MINIO_DRIVES = []
    minio_catalog.delete(), process_state.reset()
    recheck.adopt_unrecorded_imports(), recheck.start_if_needed()
    assert [finding.id for finding in minio_findings()] == ["minio_copy_unchecked"]
    takeover.check()
    assert [finding.id for finding in minio_findings()] == ["minio_wrong_bytes"]
    assert_withheld(takeover, "plain", "large")


def test_other_members_count_the_buckets_as_incomplete_until_they_are_checked(
    takeover, old, monkeypatch
):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        pass
    # Another member has the replicated jobs of the imports, and never gets rows of the check.
    assert not TakenBucket.objects.exists()
    assert selectors.buckets_lacking_imported_objects() == set(old.seen)

    takeover.start(), takeover.check()
    TakenBucket.objects.all().delete()

    assert selectors.buckets_lacking_imported_objects() == set()
    assert {job.state for job in takeover_status.jobs()} == {"done"}


@pytest.mark.parametrize("should_fetch", [False, True])
def test_person_decides_about_versions_that_no_evidence_explains(
    takeover, old, monkeypatch, should_fetch
):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        takeover.s3.delete_object(Bucket="plain", Key="a-b")
    for drive in takeover.drives[:2]:
        shutil.rmtree(drive / "plain/a0")
    minio_catalog.path().unlink()
    takeover.start(), takeover.copy(), takeover.check()

    # Only a version on too few drives is of the kind that the release has missed.
    assert {"a0", "a-b", "a/b"} & set(takeover.keys("plain")) == {"a0"}
    status = takeover_status.current()
    assert status.stage is Stage.INCOMPLETE and "plain/a-b, plain/a/b" in status.advice
    recheck.decide_unexplained(should_fetch=should_fetch)
    recheck.check_again(), recheck.start_if_needed(), takeover.check()
    assert ("a/b" in takeover.keys("plain")) == should_fetch
    assert takeover_status.current().stage is Stage.DONE


def test_absent_versions_of_a_cancelled_import_wait_for_a_person(takeover, old, monkeypatch):
    with as_0_5_0(takeover.use(old.minio), monkeypatch, missed=()):
        takeover.s3.delete_object(Bucket="plain", Key="a-b")
    CopyJob.objects.filter(bucket="plain").update(state="cancelled")

    takeover.start(), takeover.copy(), takeover.check()

    assert "a-b" not in takeover.keys("plain")
    assert "missed them: plain/a-b." in takeover_status.current().advice


def test_objects_that_are_lost_with_the_records_do_not_count_as_deleted(takeover, old, monkeypatch):
    with as_0_5_0(takeover.use(old.minio), monkeypatch):
        pass
    takeover.start(), takeover.check()
    assert selectors.buckets_lacking_imported_objects() == set()
    # As after the restore of a backup without the index.
    for model in (ObjectVersion, TakenVersion, TakenBucket):
        model.objects.all().delete()
    takeover.start()
    assert selectors.buckets_lacking_imported_objects() == set(old.seen)
    takeover.check(), takeover.remove_files()

    assert (takeover.drives[0] / "plain/large/xl.meta").exists()
    assert "that are not here: 31" in takeover_status.current().headline


def test_new_bucket_with_an_old_name_gets_nothing(takeover, old, monkeypatch):
    s3 = takeover.use(old.minio).s3
    with as_0_5_0(takeover, monkeypatch):
        for key in takeover.keys("plain"):
            s3.delete_object(Bucket="plain", Key=key)
        takeover.forget_deletes()
        s3.delete_bucket(Bucket="plain"), s3.create_bucket(Bucket="plain")
    takeover.start(), takeover.check(), takeover.remove_files()
    assert takeover.keys("plain") == []
    left = takeover.drives[0].glob("plain/**/xl.meta")
    assert {str(path.parent.relative_to(takeover.drives[0] / "plain")) for path in left} == {
        *MISSED
    }
