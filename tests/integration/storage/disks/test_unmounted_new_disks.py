"""Adding or replacing a disk asks first if the new one seems not to be mounted."""

from pathlib import Path

import click
import pytest

from rs3gw.storage.disks import disk_list, disk_probes, mount_checks
from rs3gw.storage.disks.shared_space import Space
from tests.helpers.command_lines import CommandFailed
from tests.integration.storage.disks.disk_clients import command, logged_in
from tests.integration.storage.disks.disk_helpers import checked, unmount


@pytest.fixture
def mounted(mounts, monkeypatch):
    """The number of the file system at each mount point. The first disk has died."""
    table = {path: number for number, path in enumerate([Path("/"), *mounts], start=1)}

    def space_at(path):
        return Space(next(table[one] for one in (Path(path), *Path(path).parents) if one in table))

    monkeypatch.setattr(disk_probes, "space_at", space_at)
    monkeypatch.setattr(mount_checks, "space_at", space_at)
    disk_probes.check_all()
    unmount(mounts[0])
    del table[mounts[0]]
    disk_probes.check_all()
    return table


@pytest.fixture
def post(node):
    admin = logged_in("admin")
    return lambda step="", **body: admin.post(f"/api/disks/{step}", body, "application/json")


def test_replacement_changes_nothing_until_the_disk_is_mounted(mounts, mounted, post):
    old = checked(mounts[0])
    refused = post(f"{old.id}/replace/")
    assert (refused.status_code, refused.json()["code"]) == (409, "DiskNotMounted")
    assert "allow_shared" in refused.json()["message"]
    assert checked(mounts[0]) == old and not any(mounts[0].iterdir())
    mounted[mounts[0]] = 9
    assert post(f"{old.id}/replace/").status_code == 201


def test_system_that_took_the_number_of_the_dead_disk_is_not_that_disk(mounts, mounted, post):
    old = checked(mounts[0])
    disk_list.update_disk(old.id, device=mounted[Path("/")], total_bytes=2 * old.total_bytes)
    assert post(f"{old.id}/replace/").status_code == 409


@pytest.mark.parametrize("name", ["b/inside", "beside"])
def test_folder_on_another_disk_or_among_mount_points_is_confirmed(mounted, tmp_path, post, name):
    mounted[tmp_path] = 9
    (folder := tmp_path / name).mkdir()
    assert f"{folder.parent}, so" in post(path=str(folder)).json()["message"]
    assert post(path=str(folder), allow_shared=True).status_code == 201


def test_admin_offers_the_box_only_with_the_question(mounts, mounted):
    admin, page = logged_in("admin"), f"/admin/disks/{checked(mounts[0]).id}/replace/"
    assert "all the same" not in admin.get(page).text
    asked = admin.post(page, {"path": mounts[0]}).text
    assert "probably not mounted" in asked and "all the same" in asked
    admin.post(page, {"path": mounts[0], "allow_shared": "on"})
    assert checked(mounts[0]).is_working


def test_script_needs_yes(mounts, mounted):
    with pytest.raises(CommandFailed, match="Add --yes"):
        command("replace", str(mounts[0]))
    command("replace", str(mounts[0]), "--yes")
    assert checked(mounts[0]).is_working


def test_person_at_a_terminal_is_asked(mounts, mounted, monkeypatch):
    answers = [False, True]
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr(click, "confirm", lambda *_, **__: answers.pop(0))
    with pytest.raises(CommandFailed, match="Nothing was changed"):
        command("replace", str(mounts[0]))
    command("replace", str(mounts[0]))
    assert checked(mounts[0]).is_working


def test_script_adds_plain_folders_as_it_always_could(post, tmp_path, monkeypatch):
    monkeypatch.setattr(mount_checks, "space_at", lambda _: disk_probes.space_at(tmp_path))
    first, second = tmp_path / "a", tmp_path / "b"
    first.mkdir()
    second.mkdir()
    assert post(path=str(first), allow_shared=False).status_code == 409
    assert [post(path=str(one)).status_code for one in (first, second)] == [201, 201]
