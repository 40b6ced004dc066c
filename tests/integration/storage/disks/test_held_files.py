"""A file with unsynced bytes is always open somewhere, so Linux cannot forget a write error."""

import errno
import os
from pathlib import Path

import pytest

from rs3gw.storage.core.file_segments import Cutter
from rs3gw.storage.core.pieces import WHOLE
from rs3gw.storage.disks import body_locations, held_files, segment_writes
from rs3gw.storage.disks.segment_writes import Terms
from tests.helpers.servers import wait_until

TERMS = Terms(name="no hash", file_bytes=0)


class Upload:
    """Writes one file, a segment at a time. The first segment is written at once."""

    def __init__(self):
        self._cutter = Cutter([WHOLE], TERMS.name, 0)
        self.files = segment_writes.begin(self._cutter.cut([b"first"]), [WHOLE], TERMS).files
        self.path = self.files[WHOLE].path_in(body_locations.folder_of(self.files[WHOLE].disk))

    def append(self, sha256=""):
        return segment_writes.append(self._cutter.cut([b"more"], sha256), self.files, TERMS)

    def is_open(self):
        links = Path("/proc/self/fd").iterdir()
        return any(os.path.realpath(link).startswith(self.path) for link in links)

    def wait_until_closed(self):
        wait_until(lambda: not self.is_open(), seconds=10, what="the file is closed")


@pytest.fixture
def early_syncs(mounts, monkeypatch):
    """Return a list that gets the path of a file whenever it is synced before its last segment."""
    paths = []
    monkeypatch.setattr(held_files, "CHECK_SECONDS", 0.05)
    monkeypatch.setattr(
        os, "fdatasync", lambda number: paths.append(os.path.realpath(f"/proc/self/fd/{number}"))
    )
    return paths


def test_file_stays_open_until_its_only_sync(early_syncs):
    upload = Upload()
    assert upload.is_open()
    assert upload.append().files and upload.is_open()
    assert upload.append("0" * 64).files and not upload.is_open()
    assert upload.path not in early_syncs


def test_other_process_syncs_only_if_the_holder_has_ended(early_syncs):
    upload = Upload()
    # From here on, this process knows of the holder only what another process would know.
    holders_descriptor = held_files._descriptors.pop(upload.path)
    upload.append()
    assert early_syncs.count(upload.path) == 0
    os.close(holders_descriptor)
    upload.append()
    assert early_syncs.count(upload.path) == 1


def test_file_beyond_the_limit_is_synced_with_every_segment(early_syncs, monkeypatch):
    monkeypatch.setattr(held_files, "FILES_MAX", 1)
    held, other = Upload(), Upload()
    other.append()
    assert held.is_open() and not other.is_open()
    assert early_syncs.count(other.path) == 2

    def fail(_):
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "fdatasync", fail)
    written = other.append()
    assert not written.files and written.error.errno == errno.EIO


@pytest.mark.parametrize(
    "end",
    [
        lambda upload: segment_writes.discard(upload.files.values()),
        lambda upload: Path(upload.path).unlink(),
        lambda upload: Path(upload.path).rename(f"{upload.path}-finished"),
    ],
    ids=["discarded", "deleted by another process", "finished by another process"],
)
def test_file_is_closed_when_its_upload_has_ended(early_syncs, end):
    ended, running = Upload(), Upload()
    assert ended.is_open()
    end(ended)
    ended.wait_until_closed()
    assert running.is_open()


def test_file_on_a_failed_disk_is_closed_and_cannot_be_finished(early_syncs, monkeypatch):
    upload, open_really = Upload(), os.open

    def open_on_failed_disk(path, *args, **kwargs):
        if path == upload.path:
            raise OSError(errno.EROFS, "Read-only file system")
        return open_really(path, *args, **kwargs)

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", open_on_failed_disk)
        upload.wait_until_closed()
    assert not upload.append("0" * 64).files
