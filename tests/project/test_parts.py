"""Every test belongs to a part that a release needs, and the parts run as their table says."""

import subprocess

import pytest

from tests.helpers import programs
from tests.helpers.source_files import ROOT, name_of
from tests.parts import PARTS
from tests.tools import lanes
from tests.tools.changed_parts import IN_TURN, choose
from tests.tools.run_parts import BEFORE_RELEASE

TESTS = ROOT / "tests"


def test_every_test_file_belongs_to_a_part_that_runs_before_a_release():
    patterns = [path for part in PARTS if part.when in BEFORE_RELEASE for path in part.paths]
    places = {place for pattern in patterns for place in TESTS.glob(pattern)}
    files = TESTS.rglob("test_*.py")
    assert [name_of(file) for file in files if not places & {file, *file.parents}] == []


def test_parts_have_names_of_their_own_and_name_only_paths_that_exist():
    paths = [f"tests/{path}" for part in PARTS for path in part.paths]
    paths += [path for part in PARTS for path in part.guards]
    assert [path for path in paths if not any(ROOT.glob(path))] == []
    assert len({part.name for part in PARTS}) == len(PARTS)


def test_manual_describes_each_folder_of_the_tests():
    page = (ROOT / "docs/internals/testing.md").read_text(encoding="utf-8")
    files = subprocess.check_output(["git", "ls-files"], cwd=TESTS, text=True).split()
    folders = {file.partition("/")[0] for file in files if "/" in file}
    assert {folder for folder in folders if f"\n| `{folder}` |" not in page} == set()


def test_ci_adds_the_part_with_the_most_changed_lines_and_names_the_others():
    changes = {
        "rs3gw/backup/retention.py": 50,
        "tests/real_nodes/tls/test_tls.py": 9,
        "docs/guide/fail-over.md": 5,
        "LICENSE": 99,
    }
    chosen, others = choose(changes, day=0)
    assert (chosen.name, [part.name for part in others]) == ("tls", ["backups", "failover"])


def test_without_changes_each_part_gets_its_turn():
    assert {choose({}, 20_000 + day)[0] for day in range(len(IN_TURN))} == set(IN_TURN)


def lane(**scripts):
    return [lanes.Job(name, ["sh", "-c", script]) for name, script in scripts.items()]


def test_run_of_all_parts_goes_on_where_it_stopped(tmp_path, capsys):
    ran, mended, folder = tmp_path / "ran", tmp_path / "mended", tmp_path / "record"
    jobs = [lane(a=f"echo a >>{ran}", b=f"echo b >>{ran}; ls {mended}", c=f"echo c >>{ran}")]
    assert lanes.run(jobs, folder, "before") == ["b"]
    assert str(mended) in lanes.log_of("b", folder).read_text()
    mended.touch()
    assert lanes.run(jobs, folder, "after") == []
    assert "2 parts ran before the last change" in capsys.readouterr().out
    lanes.run(jobs, folder, "after")
    assert ran.read_text().split() == [*"abc", "b", *"abc"]


def test_lanes_run_side_by_side(tmp_path):
    wait = "timeout 60 sh -c 'until ls a b; do sleep 0.1; done'"
    jobs = [lane(**{name: f"cd {tmp_path}; touch {name}; {wait}"}) for name in "ab"]
    assert lanes.run(jobs, tmp_path / "record", "code") == []


def test_quick_part_cannot_use_a_program_that_this_machine_happens_to_have(monkeypatch):
    monkeypatch.setenv(programs.FORBIDDEN, "1")
    with pytest.raises(AssertionError, match="quick part"):
        programs.program("sh")
