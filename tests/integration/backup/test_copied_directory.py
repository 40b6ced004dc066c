"""A copied data directory is detected, without false positives."""

import os
import shutil
import socket

import pytest

from rs3gw.common import data_location, identity, node_confirmation


@pytest.fixture
def is_flagged(settings, monkeypatch):
    """Return a function that starts a node in a directory, and says whether it is unconfirmed."""

    def start(directory, host="first"):
        monkeypatch.setattr(socket, "gethostname", lambda: host)
        settings.RS3GW_DATA_DIR = directory
        identity.load.cache_clear()
        identity.ensure()
        data_location.detect_copy()
        data_location.record()
        return node_confirmation.has_unconfirmed_mark()

    yield start
    identity.load.cache_clear()


@pytest.fixture
def home(tmp_path, is_flagged):
    """The data directory of a node that has run."""
    (tmp_path / "home").mkdir()
    assert not is_flagged(tmp_path / "home")
    # File times advance in ticks of some milliseconds.
    made_ns = (tmp_path / "home" / data_location.ANCHOR_NAME).stat().st_ctime_ns
    while tmp_path.stat().st_ctime_ns <= made_ns:
        tmp_path.touch()
    return tmp_path / "home"


def move_to_other_disk(source, target):
    shutil.copytree(source, target)
    shutil.rmtree(source)
    return target


@pytest.mark.parametrize("copy_file", [shutil.copy2, os.link])
def test_copied_data_directory_needs_confirmation(home, is_flagged, copy_file):
    copy = shutil.copytree(home, home.with_name("copy"), copy_function=copy_file)
    assert is_flagged(copy)
    assert not is_flagged(home)
    assert is_flagged(copy)
    node_confirmation.confirm()
    assert not is_flagged(copy)


def test_data_directory_at_same_path_on_other_machine_needs_confirmation(home, is_flagged):
    move_to_other_disk(home, home.with_name("in-transit")).rename(home)
    assert is_flagged(home, host="second")


def test_new_container_on_same_volume_needs_no_confirmation(home, is_flagged):
    assert not is_flagged(home, host="second")
    for path in home.iterdir():
        path.chmod(0o660)
    identity.write(identity.load())
    assert not is_flagged(home, host="third")
    assert not is_flagged(home.rename(home.with_name("other-mount")), host="fourth")


def test_moved_data_directory_needs_no_confirmation(home, is_flagged):
    moved = move_to_other_disk(home, home.with_name("moved"))
    assert not is_flagged(moved)
    moved.rename(home)
    moved.symlink_to(home)
    assert not is_flagged(home)


def test_moved_data_directory_needs_no_confirmation_if_copy_is_at_old_path(home, is_flagged):
    moved = home.rename(home.with_name("moved"))
    shutil.copytree(moved, home)
    assert not is_flagged(moved)


def test_moved_data_directory_needs_no_confirmation_if_new_node_is_at_old_path(
    home, is_flagged, settings
):
    settings.RS3GW_CLUSTER_NODE_ID = identity.load().node_id
    moved = move_to_other_disk(home, home.with_name("moved"))
    home.mkdir()
    assert not is_flagged(home)
    assert not is_flagged(moved)


def test_copied_data_directory_needs_confirmation_after_original_changes_writer_id(
    home, is_flagged
):
    copy = shutil.copytree(home, home.with_name("copy"))
    identity.write(identity.Identity(node_id=identity.load().node_id, actor=256))
    assert is_flagged(copy)
