"""A node respects the limits of every enclosing control group."""

import os

import pytest

from rs3gw.common.environment import cpu_cores
from rs3gw.server import web_process


@pytest.mark.parametrize(
    ("own", "files", "expected"),
    [
        ("0::/a/b", {"a/b/cpu.max": "max 100000", "a/cpu.max": "250000 100000"}, 3),
        ("0::/a/b", {"a/b/cpu.max": "800000 100000", "memory.max": 2**29}, 2),
        ("3:cpu:/docker/b", {"cpu/cpu.cfs_quota_us": 400, "cpu/cpu.cfs_period_us": 100}, 4),
        ("3:cpu:/", {"cpu/cpu.cfs_quota_us": -1, "cpu/cpu.cfs_period_us": 100}, 16),
    ],
)
def test_tightest_limit_decides(tmp_path, monkeypatch, own, files, expected):
    for name, content in {"own": own, **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{content}\n")
    monkeypatch.setattr(cpu_cores, "OWN_GROUPS", tmp_path / "own")
    monkeypatch.setattr(cpu_cores, "GROUPS", tmp_path)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(16)))
    assert cpu_cores.default_web_processes(has_postgresql=False) == expected


@pytest.mark.parametrize(("own", "folder"), [("0::/", ""), ("8:pids:/docker/a", "pids")])
@pytest.mark.parametrize("limit", ["2048", "16384", "max"])
def test_node_warns_of_too_few_tasks(tmp_path, monkeypatch, caplog, own, folder, limit):
    (tmp_path / "own").write_text(own)
    (tmp_path / folder).mkdir(exist_ok=True)
    (tmp_path / folder / "pids.max").write_text(limit)
    monkeypatch.setattr(cpu_cores, "OWN_GROUPS", tmp_path / "own")
    monkeypatch.setattr(cpu_cores, "GROUPS", tmp_path)
    web_process.warn_of_task_limit()
    assert ("Allow 16384 with --pids-limit" in caplog.text) == (limit == "2048")
