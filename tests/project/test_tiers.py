"""Every test belongs to a tier, and CI chooses the slow suite that fits a change."""

import subprocess

import pytest

from tests.helpers import programs
from tests.helpers.source_files import ROOT, name_of
from tests.tools import all_parts
from tests.tools.slow_suites import GUARDED, changed_suites, suite_of_day


def paths_in(*variables):
    """Return the paths in some variables of the Makefile."""
    rule = "show: ; @echo " + " ".join(f"$({name})" for name in variables)
    words = subprocess.check_output(["make", "-s", "--eval", rule, "show"], cwd=ROOT, text=True)
    return [word for word in words.split() if word.startswith("tests/")]


def test_every_test_file_lies_in_the_folder_of_a_tier(pytestconfig):
    in_ci = [*pytestconfig.getini("testpaths"), *paths_in("IN_PROCESS", "CI_SUITES")]
    with_own_targets = ("tests/faults/chaos", "tests/life/tours", "tests/simulation/stories")
    folders = tuple(f"{one}/" for one in (*in_ci, *GUARDED, *all_parts.LIVES, *with_own_targets))
    files = map(name_of, (ROOT / "tests").rglob("test_*.py"))
    assert [file for file in files if not file.startswith(folders)] == []


def test_tiers_name_only_paths_that_exist():
    paths = paths_in("IN_PROCESS", "CI_SUITES", "WITH_OWN_SQL", "BUILT_ON_PACKAGES")
    paths += [path for suite, code in GUARDED.items() for path in (suite, *code)]
    assert [path for path in paths if not any(ROOT.glob(path))] == []


def test_suite_with_the_most_changed_lines_comes_first():
    changes = {"rs3gw/backup/retention.py": 5, "tests/real_nodes/tls/test_tls.py": 9, "LICENSE": 99}
    assert changed_suites(changes) == ["tests/real_nodes/tls", "tests/real_nodes/backups"]


def test_each_slow_suite_gets_its_turn():
    assert {suite_of_day(20_000 + day) for day in range(len(GUARDED))} == set(GUARDED)


def lane(*scripts):
    return [["sh", "-c", script] for script in scripts]


def test_run_of_all_parts_goes_on_where_it_stopped(tmp_path, capsys):
    ran, mended, folder = tmp_path / "ran", tmp_path / "mended", tmp_path / "record"
    lanes = [lane(f"echo a >>{ran}", f"echo b >>{ran}; ls {mended}", f"echo c >>{ran}")]
    assert len(all_parts.run(lanes, folder, "before")) == 1
    assert any(str(mended) in log.read_text() for log in folder.glob("*.log"))
    mended.touch()
    assert all_parts.run(lanes, folder, "after") == []
    assert "2 parts ran before the last change" in capsys.readouterr().out
    all_parts.run(lanes, folder, "after")
    assert ran.read_text().split() == [*"abc", "b", *"abc"]


def test_lanes_run_side_by_side(tmp_path):
    wait = "timeout 60 sh -c 'until ls a b; do sleep 0.1; done'"
    lanes = [lane(f"cd {tmp_path}; touch {name}; {wait}") for name in "ab"]
    assert all_parts.run(lanes, tmp_path / "record", "code") == []


def test_first_tier_cannot_use_a_program_that_this_machine_happens_to_have(monkeypatch):
    monkeypatch.setenv(programs.FORBIDDEN, "1")
    with pytest.raises(AssertionError, match="testpaths"):
        programs.program("sh")
