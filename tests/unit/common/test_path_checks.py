"""An error while looking at a path is not its absence."""

import pytest

from rs3gw.common import path_checks

CHECKS = [path_checks.exists, path_checks.is_dir, path_checks.is_file, path_checks.matching]


@pytest.fixture
def folder(tmp_path):
    for name in ("disk-2/b.json", "disk-1/a.json", "disk-1/a.txt", "disk-file"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    return tmp_path


def test_files_and_folders_are_told_apart(folder):
    assert [check(folder / "disk-1") for check in CHECKS[:3]] == [True, True, False]
    assert [check(str(folder / "disk-file")) for check in CHECKS[:3]] == [True, False, True]


@pytest.mark.parametrize("check", CHECKS)
@pytest.mark.parametrize("name", ["missing", "missing/below", "disk-file/below"])
def test_a_path_with_nothing_there_is_absent(folder, check, name):
    assert not check(folder / name)


@pytest.mark.parametrize("check", CHECKS)
def test_a_path_that_cannot_be_looked_at_raises(folder, check):
    (folder / "loop").symlink_to("loop")

    with pytest.raises(OSError, match="symbolic links"):
        check(folder / "loop")


def test_a_mark_may_exist_after_an_error_and_a_hint_does_not_seem_to(folder):
    (folder / "loop").symlink_to("loop")
    paths = [folder / name for name in ("disk-file", "missing", "loop/below")]

    assert list(map(path_checks.may_exist, paths)) == [True, False, True]
    assert list(map(path_checks.seems_to_exist, paths)) == [True, False, False]


def test_a_dangling_link_exists_only_as_a_link(folder):
    (folder / "link").symlink_to("missing")

    assert not path_checks.exists(folder / "link")
    assert path_checks.exists(folder / "link", follow_symlinks=False)


def test_a_pattern_matches_through_folders_and_raises_for_one_that_fails(folder):
    found = path_checks.matching(folder, "disk-*/*.json")
    assert found == [folder / "disk-1/a.json", folder / "disk-2/b.json"]

    (folder / "disk-3").symlink_to("disk-3")
    with pytest.raises(OSError, match="symbolic links"):
        path_checks.matching(folder, "disk-*/*.json")
