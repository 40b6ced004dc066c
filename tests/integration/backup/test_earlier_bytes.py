"""Nodes restored from files of different times give each key the newest bytes there are."""

import os
from types import SimpleNamespace

import pytest

from cluster import selectors as cluster
from cluster.errors import PeerUnreachable
from replication.log.writes import bucket_writes, object_writes
from rs3gw.audit.models import AuditEntry
from rs3gw.backup import earlier_bytes, restored_versions, tasks
from rs3gw.bodies import body_reads, body_requests
from rs3gw.common import clock
from rs3gw.storage import selectors
from rs3gw.storage.disks import backup_holds, blobs, disk_probes
from tests.integration.backup.schedules import collect, delete
from tests.integration.storage.disks.disk_helpers import entry, put, read, unmount


class Members:
    """Members that share this node's index and bodies but were restored from other files."""

    def __init__(self, folder, monkeypatch):
        self.folder, self.patch, self.files, self.says, self.present = (
            folder,
            monkeypatch,
            [],
            {},
            [],
        )
        self.after_answer = lambda: None
        view = SimpleNamespace(**vars(cluster) | {"peers": lambda: self.files})
        monkeypatch.setattr(earlier_bytes, "cluster", view)
        monkeypatch.setattr(earlier_bytes, "call", self.answer)
        monkeypatch.setattr(body_requests, "call", lambda *_: {"held": [], "present": self.present})

    def restore(self):
        with self.patch.context() as patch:
            patch.setattr(cluster, "read_fresh_snapshot", lambda: SimpleNamespace(peers=["other"]))
            restored_versions.remember()

    def add(self):
        self.restore()
        self.files.append(self.folder / f"member-{len(self.files)}")
        self.files[-1].write_bytes(restored_versions.path().read_bytes())

    def lose_next_version(self):
        put("cat")
        blobs.file_path(entry("cat").sha256).unlink()
        self.restore()
        return entry("cat")

    def answer(self, file, _, versions):
        if self.says is None:
            raise PeerUnreachable("It is down.")
        with self.patch.context() as patch:
            patch.setattr(restored_versions, "path", lambda: file)
            report = earlier_bytes.report_on(versions)
        if versions:
            self.after_answer()
        return report | self.says


@pytest.fixture
def members(folder, monkeypatch):
    return Members(folder.parent, monkeypatch)


@pytest.mark.parametrize("size", [100, 100_000])
def test_member_keeps_the_bytes_of_its_file_until_all_are_done(members, size):
    put("cat", os.urandom(size))
    old = entry("cat")
    members.add(), put("cat"), tasks.back_up(), collect()
    assert body_reads.has_body(old.sha256)

    members.says = {"is_done": True}
    tasks.back_up(), tasks.back_up()
    assert not backup_holds.is_held(old.sha256)


def test_key_gets_the_newest_bytes_that_a_member_has_and_is_reported(members):
    texts = [(put("cat"), members.add())[0] for _ in range(3)]
    blobs.file_path(entry("cat").sha256).unlink()
    members.lose_next_version()

    tasks.back_up()

    assert read("cat") == texts[1]
    assert AuditEntry.objects.get().changes[0]["name"] == "photos/cat"


@pytest.mark.parametrize("says", [None, {"is_ready": False}, {"is_current": [False]}])
def test_key_waits_for_a_member_that_is_down_or_shows_another_version(members, says):
    old, _, lost = put("cat"), members.add(), members.lose_next_version()
    members.says = says
    tasks.back_up()
    assert entry("cat") == lost

    members.says = {}
    tasks.back_up()
    assert read("cat") == old


@pytest.mark.parametrize("place", ["member", "disk", "backup", "late"])
def test_key_stays_if_its_bytes_may_be_somewhere(members, monkeypatch, place):
    put("cat", b"old"), members.add()
    lost, later = members.lose_next_version(), clock.now() + 8 * 86_400
    if place == "member":
        members.present = [lost.sha256]
    elif place == "disk":
        unmount(members.folder / "a")
        for _ in range(3):
            disk_probes.check_all()
    elif place == "backup":
        monkeypatch.setattr(earlier_bytes.backup_bodies, "exist", lambda: True)
    else:
        monkeypatch.setattr(clock, "now", lambda: later)
    tasks.back_up()
    assert entry("cat") == lost


def test_delete_at_the_last_moment_is_not_undone(members):
    put("cat"), members.add(), members.lose_next_version()
    members.after_answer = lambda: delete("cat")
    tasks.back_up()
    assert entry("cat") is None


def test_version_that_was_deleted_by_its_id_is_passed_over(members):
    bucket_writes.put_bucket_setting(
        bucket=selectors.find_bucket("photos"), name="versioning", value="Enabled"
    )
    texts = [(put("cat"), members.add())[0] for _ in range(2)]
    bucket, version_id = selectors.find_bucket("photos"), entry("cat").version_id
    object_writes.delete_object(bucket=bucket, key="cat", version_id=version_id)
    members.lose_next_version()
    tasks.back_up()
    assert read("cat") == texts[0]
