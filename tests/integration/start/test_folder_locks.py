"""One process owns a node's folders, until it ends or frees them."""

import errno
import fcntl
import subprocess
import sys

import pytest

from rs3gw.start import folder_locks
from tests.helpers.source_files import ROOT

# The threads of other tests are idle, and the child processes only lock files.
pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
OWNER = """
import os, sys
from rs3gw.start import folder_locks

assert folder_locks.take(sys.argv[1], sys.argv[2:], "serving", 20)
if not os.fork():
    os.read(0, 1)
    os._exit(0)
print("owned", flush=True)
os.read(0, 1)
"""


@pytest.fixture
def drives(tmp_path):
    made = [tmp_path / name for name in "abc"]
    for folder in made:
        folder.mkdir()
    yield made
    folder_locks.release_all()


def take(data_dir, *drives):
    return folder_locks.take(str(data_dir), list(map(str, drives)), "testing", 20)


def is_locked(folder):
    with (folder / folder_locks.FILE_NAME).open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def test_kill_frees_the_folders_although_a_child_of_the_owner_lives_on(drives):
    first, shared, other = drives
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "cwd": ROOT}
    with subprocess.Popen([sys.executable, "-c", OWNER, first, shared], **pipes) as owner:
        owner.stdout.readline()
        assert f"process {owner.pid} on" in folder_locks.holder_of(shared)
        assert not take(other, shared) and not is_locked(other)

        owner.kill(), owner.wait()

        assert not folder_locks.holder_of(shared) and take(other, shared)


def test_node_is_not_kept_out_by_its_own_second_path_to_a_folder(drives, tmp_path):
    (tmp_path / "link").symlink_to(drives[0])
    assert take(drives[0], tmp_path / "link") and not folder_locks.holder_of(drives[0])


def test_freed_disk_is_unlocked_and_the_others_stay_locked(drives):
    assert take(*drives)
    folder_locks.change(released=[str(drives[1])], kept=[str(drives[2])])
    assert list(map(is_locked, drives)) == [True, False, True]


def test_running_node_of_0_5_0_is_an_owner(drives):
    with (drives[0] / folder_locks.ANCHOR_NAME).open("w") as anchor:
        assert not folder_locks.holder_of(drives[0])
        fcntl.flock(anchor, fcntl.LOCK_SH)
        assert folder_locks.holder_of(drives[0])


def test_node_goes_on_without_locks_and_says_so(drives, monkeypatch, caplog):
    def refuse(*_):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "flock", refuse)
    assert take(drives[0]) and not folder_locks.holder_of(drives[0])
    assert f"the file system of {drives[0]} has no locks" in caplog.text


def test_lock_that_is_busy_as_on_an_smb_share_keeps_a_node_out(drives, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EACCES, "Permission denied")

    (drives[0] / folder_locks.FILE_NAME).touch()
    monkeypatch.setattr(fcntl, "flock", refuse)
    assert folder_locks.holder_of(drives[0]) and not take(drives[0])
