"""A start tells the data of a store from unrelated files, and what is empty from the unknown."""

import errno
import mmap
import os

import pytest

from rs3gw.start import folders
from rs3gw.start.core.evidence import Reach

HASH = "ab" * 32


def make(folder, *names):
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("x")


@pytest.mark.parametrize(
    ("file", "store"),
    [
        ("photos/2024/may/cat.jpg/xl.meta", "MinIO"),
        ("data/.minio.sys/format.json", "MinIO"),
        (".rustfs.sys/format.json", "RustFS"),
        (".rs3gw/rs3gw-disk.json", "rs3gw"),
        ("garage-marker", "Garage"),
        (f"blobs/ab/{HASH}", "rs3gw"),
        (f"disk-0a1b2c3d/pieces/ab/{HASH}.2", "rs3gw"),
        ("data/location.anchor", "rs3gw"),
    ],
)
def test_data_of_a_store_is_found_among_unrelated_files(tmp_path, file, store):
    make(tmp_path, file, *(f"music/{number}/song.ogg" for number in range(200)))
    assert folders.look(tmp_path).trace.store == store


def test_unrelated_files_and_folders_of_the_system_are_no_store(tmp_path):
    make(tmp_path, "lost+found/#12/xl.meta", "#recycle/photos/a/xl.meta", "@eaDir/x", ".DS_Store")
    make(tmp_path, "notes.txt", "blobs/readme", "photos/cat.jpg", ".snapshot/a/.minio.sys/b")
    assert folders.look(tmp_path).trace is None


def test_drive_inside_the_data_directory_is_not_another_store(tmp_path):
    make(tmp_path, "drive/location.anchor")
    assert folders.look(tmp_path, [tmp_path / "drive"]).trace is None


@pytest.mark.parametrize(("mounted", "reach"), [("/", Reach.UNMOUNTED), (None, Reach.ABSENT)])
def test_folder_below_a_missing_mount_is_unknown(tmp_path, monkeypatch, mounted, reach):
    point = rf"{tmp_path}/big\040disk"
    (tmp_path / "fstab").write_text(f"# disks\nUUID=1 / ext4 defaults\nUUID=2 {point} xfs nofail\n")
    (tmp_path / "mounts").write_text(f"/dev/sdb {mounted or point} xfs rw 0 0\n")
    monkeypatch.setattr(folders, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(folders, "MOUNTS", tmp_path / "mounts")
    assert folders.look(tmp_path / "big disk" / "rs3gw").reach is reach


def test_folder_that_cannot_be_read_is_unknown(tmp_path):
    make(tmp_path, "file")
    assert folders.look(tmp_path / "file").is_unknown


def test_file_system_without_shared_memory_is_noticed(tmp_path, monkeypatch):
    def refuse(*_, **__):
        raise OSError(errno.ENODEV, "No such device")

    make(tmp_path, folders.IDENTITY)
    assert folders.look(tmp_path).can_map
    monkeypatch.setattr(mmap, "mmap", refuse)
    assert not folders.look(tmp_path).can_map


@pytest.mark.parametrize(
    ("in_fstab", "mounted", "reach"),
    [
        ("link/disk", "/", Reach.UNMOUNTED),
        ("link/disk/", "real/disk", Reach.ABSENT),
        ("real/other/../disk", "/", Reach.UNMOUNTED),
        ("real", "real/disk", Reach.ABSENT),
        ("real/disk", "real", Reach.UNMOUNTED),
    ],
)
@pytest.mark.parametrize("given", ["real", "link"])
def test_mount_points_are_resolved_as_mount_does(
    tmp_path, monkeypatch, in_fstab, mounted, reach, given
):
    (tmp_path / "real/disk").mkdir(parents=True), (tmp_path / "link").symlink_to("real")
    (tmp_path / "fstab").write_text(f"UUID=1 none swap\nUUID=2 {tmp_path}/{in_fstab} xfs nofail\n")
    (tmp_path / "mounts").write_text(f"/dev/sdb {tmp_path / mounted} xfs rw 0 0\n")
    monkeypatch.setattr(folders, "FSTAB", tmp_path / "fstab")
    monkeypatch.setattr(folders, "MOUNTS", tmp_path / "mounts")
    assert folders.look(tmp_path / given / "disk/rs3gw").reach is reach


@pytest.mark.parametrize("failing", ["", "photos", "photos/2026"])
def test_folder_whose_search_fails_is_unknown(tmp_path, monkeypatch, failing):
    def scan(path, real=os.scandir):
        if path == tmp_path / failing:
            raise OSError(errno.EIO, "Input/output error", str(path))
        return real(path)

    make(tmp_path, "photos/2026/cat.jpg/xl.meta")
    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", scan)
        assert folders.look(tmp_path).reach is Reach.UNREADABLE
