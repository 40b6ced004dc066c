"""What `rs3gw setup` proposes for several disks."""

import io
import sys

import pytest

from rs3gw.setup import command, disk_protection
from rs3gw.setup.core.choices import Choices, SetupError
from rs3gw.storage.disks import shared_space


@pytest.fixture
def four_disks(tmp_path, monkeypatch):
    monkeypatch.setattr(shared_space, "space_at", lambda path: shared_space.Space(hash(path)))
    for name in "abcd":
        (tmp_path / name).mkdir()
    return Choices(disks=tuple(str(tmp_path / name) for name in "abcd"))


def test_script_gets_the_default(four_disks):
    assert disk_protection.choose(four_disks, None, is_new=True) is None
    assert disk_protection.with_refusal(four_disks, None) == four_disks
    assert "one of the 4 disks may fail" in disk_protection.about_default(four_disks)[0]


def test_choice_of_no_protection_goes_into_the_settings(four_disks):
    settings = disk_protection.with_refusal(four_disks, 0).settings
    assert settings == {"RS3GW_INIT_PROTECTION_DISKS": "0"}


@pytest.mark.parametrize(("typed", "disks"), [("\n", 2), ("4\n0\n", 0)])
def test_terminal_is_asked(four_disks, monkeypatch, typed, disks):
    for name, stream in (("stdin", io.StringIO(typed)), ("stdout", io.StringIO())):
        stream.isatty = lambda: True
        monkeypatch.setattr(sys, name, stream)
    assert disk_protection.choose(four_disks, None, is_new=True) == disks


def test_folders_on_one_file_system_are_one_disk(tmp_path):
    choices = Choices(disks=(f"{tmp_path}/a", f"{tmp_path}/b"))
    assert not disk_protection.about_default(choices)
    with pytest.raises(SetupError, match="needs 2 disks, and this node has 1"):
        disk_protection.choose(choices, 1, is_new=True)


@pytest.mark.parametrize("flag", ["--recover", "--restore=backups"])
def test_restored_node_takes_no_goal(flag, tmp_path, capsys):
    assert command.main([flag, "--survive-disks=1", f"--dir={tmp_path}"]) == 1
    assert "Leave out --survive-disks" in capsys.readouterr().err
