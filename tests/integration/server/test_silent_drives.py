"""`rs3gw server` goes on without a drive that hangs, unless that drive may be all that it has."""

import os
import time
from pathlib import Path

import pytest

from rs3gw.common.environment import silent_drives
from rs3gw.start import drive_layout
from rs3gw.start.folders import IDENTITY
from rs3gw.storage.core.disk_states import MARKER_NAME

# The threads of other tests are idle, and the child processes only look at files.
pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")


@pytest.fixture
def drives(tmp_path, monkeypatch):
    """Return three empty drives. Calls to the first one hang until a start says that it waits."""
    folders = [tmp_path / f"data{number}" for number in (1, 2, 3)]
    for folder in folders:
        folder.mkdir()
    real_statvfs, real_forget, is_hanging = os.statvfs, silent_drives.forget, [True]

    def statvfs(path):
        if is_hanging and Path(path).is_relative_to(folders[0]):
            time.sleep(600)
        return real_statvfs(path)

    monkeypatch.setattr(os, "statvfs", statvfs)
    monkeypatch.setattr(os, "environ", {})
    monkeypatch.setattr(silent_drives, "ANSWER_SECONDS", 3)
    monkeypatch.setattr(silent_drives, "forget", lambda: (is_hanging.clear(), real_forget()))
    yield folders
    real_forget()


def data_directory(drives):
    return Path(drive_layout.use(drives).data_dir.path)


def make_node(drives, *, index_on):
    for drive in drives:
        (drive / MARKER_NAME).write_text("{}")
    (drives[index_on] / IDENTITY).write_text("{}")


def test_takeover_begins_on_the_drives_that_answer(drives, capsys):
    for drive in drives:
        (drive / ".minio.sys").mkdir()

    assert data_directory(drives) == drives[1] / ".rs3gw"
    assert f"No answer came from {drives[0]}" in capsys.readouterr().err
    assert str(drives[0]) in os.environ["RS3GW_BODY_DIRS"]


def test_node_starts_if_another_drive_has_its_index(drives, capsys):
    make_node(drives, index_on=2)

    assert data_directory(drives) == drives[2]
    assert "The others are used" in capsys.readouterr().err


def test_no_new_index_is_made_while_the_only_one_hangs(drives, capsys):
    make_node(drives, index_on=0)

    assert data_directory(drives) == drives[0]
    assert "no other drive has the index" in capsys.readouterr().err


def test_no_new_node_is_made_beside_a_drive_that_may_have_a_store(drives, capsys):
    (drives[0] / ".minio.sys").mkdir()

    assert data_directory(drives) == drives[0] / ".rs3gw"
    assert "no other drive has the index" in capsys.readouterr().err


def test_answer_that_is_longer_than_a_pipe_holds_arrives(tmp_path):
    answer = b"x" * 2**20

    assert silent_drives.ask_each([tmp_path], lambda _: answer) == [answer]
