"""`make test` and `make test-all` together run every test once, and report what happened."""

import re
import sys

import pytest

from tests import programs
from tests.run import lanes, runner

FILES = [str(path.relative_to(lanes.ROOT)) for path in (lanes.ROOT / "tests").rglob("test_*.py")]
MARKERS = ("needs", "long", "repeats", "shared_cluster")
# These run a selection of tests in another environment on purpose.
OTHER_ENVIRONMENTS = {"PostgreSQL", "Lowest versions"}


def is_below(file, paths):
    return any(file == path or file.startswith(f"{path}/") for path in paths)


def runs(lane, file, markers):
    if "pytest" not in lane.command or lane.name in OTHER_ENVIRONMENTS:
        return False
    words = lane.command[lane.command.index("pytest") :]
    ignored = [word.removeprefix("--ignore=") for word in words if word.startswith("--ignore=")]
    expression = words[words.index("-m") + 1]
    is_chosen = eval(expression, {name: name in markers for name in MARKERS})
    return is_chosen and is_below(file, words) and not is_below(file, ignored)


@pytest.mark.parametrize("cluster", ["", "shared_cluster"])
@pytest.mark.parametrize("marker", ["", "needs", "long"])
def test_each_test_is_in_exactly_one_lane(marker, cluster):
    markers = [marker, cluster]
    for file in FILES:
        names = [lane.name for lane in lanes.TEST + lanes.TEST_ALL if runs(lane, file, markers)]
        assert len(names) == (0 if is_below(file, lanes.CHAOS) else 1), (file, names)


def test_each_repeat_has_a_lane_and_names_tests_that_ci_runs():
    marks = {
        file: re.findall(r'mark\.repeats(?:\("(.+?)"\))?', (lanes.ROOT / file).read_text())
        for file in FILES
    }
    for file in filter(marks.get, FILES):
        assert sum(runs(lane, file, ["repeats"]) for lane in lanes.TEST_REPEATS) == 1, file
        for path in filter(None, marks[file]):
            assert any(is_below(one, [f"tests/{path}"]) and not marks[one] for one in FILES), file


@pytest.mark.parametrize("marker", ["needs", "long"])
def test_make_test_leaves_out_marked_tests(marker):
    assert not any(runs(lane, file, [marker]) for lane in lanes.TEST for file in FILES)


def test_unmarked_test_cannot_run_external_program_under_make_test(monkeypatch):
    monkeypatch.setenv(programs.FORBIDDEN, "1")
    with pytest.raises(AssertionError, match="needs"):
        programs.program("sh")


def test_suite_runner_reports_status_and_counts_per_lane(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))

    def lane(name, line, status):
        return lanes.Lane(
            name, (sys.executable, "-Sc", f"print({line!r}); raise SystemExit({status})")
        )

    chosen = [
        lane("good", "== 3 passed, 2 deselected in 61.0s (0:01:01) ==", 0),
        lane("bad", "1 failed, 4 passed, 2 errors in 0.1s", 1),
    ]

    results = runner.run(chosen, at_once=1, logs=tmp_path)

    assert [(result.has_passed, result.counts) for result in results] == [
        (True, {"passed": 3, "deselected": 2}),
        (False, {"failed": 1, "passed": 4, "error": 2}),
    ]
