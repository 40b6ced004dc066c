"""Dataclasses behave the same with their compiled methods from a cache, in any state of it."""

import dataclasses
import marshal
import sys

import pytest

from rs3gw.server import dataclass_cache


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(dataclasses, "exec", exec, raising=False)
    dataclass_cache.install(tmp_path / "cache")
    return tmp_path / "cache"


def define_and_use(name="size", default=1):
    disk = dataclasses.make_dataclass("Disk", [(name, int, default)], frozen=True, slots=True)
    assert repr(disk()) == f"Disk({name}={default})"
    assert {disk()} == {disk(**{name: default})} != {disk(0)}
    with pytest.raises(dataclasses.FrozenInstanceError):
        setattr(disk(), name, 0)


def files_in(folder):
    return {path: path.stat().st_ino for path in folder.iterdir()}


def test_methods_are_compiled_once_and_follow_a_changed_class(folder):
    define_and_use()
    first = files_in(folder)
    define_and_use(default=2)
    assert files_in(folder) == first != {}
    define_and_use(name="speed")


@pytest.mark.parametrize("damage", [b"", bytes(100), marshal.dumps("no code")])
def test_damaged_files_are_replaced(folder, damage):
    define_and_use()
    for path in files_in(folder):
        path.write_bytes(damage)
    define_and_use()
    assert damage not in [path.read_bytes() for path in files_in(folder)]


def test_classes_work_where_the_cache_cannot_be_written(folder):
    folder.touch()
    define_and_use()


def test_nothing_is_written_where_python_writes_no_compiled_modules(folder, monkeypatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    define_and_use()
    assert not folder.exists()
