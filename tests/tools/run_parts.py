"""Runs the parts that `tests/parts.py` lists: those of CI, all of them, or some by name."""

import argparse
import dataclasses
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

from tests.helpers.source_files import ROOT
from tests.parts import PARTS, Lane, Need, When
from tests.tools import changed_parts, lanes
from tests.tools.lanes import Job, say

FOLDER = ROOT / ".test-all"
BEFORE_RELEASE = (When.ALWAYS, When.IN_CI, When.IN_TURN, When.BEFORE_RELEASE)


def script_of(part, temporary_folder, words=""):
    """Return the line for Bash that runs a part, with further `words` for its program.

    Each run of pytest gets a temporary folder of its own, because two runs that end together
    would both clean up the usual folder.
    """
    if "$PYTEST" not in part.command:
        return f"{part.command} {words}"
    paths = " ".join(f"tests/{path}" for path in part.paths)
    options = f"-q --durations 10 --basetemp {shlex.quote(str(temporary_folder / part.name))}"
    return part.command.replace(
        "$PYTEST", f"{_python_of(part)} -m pytest {options} {paths} {words}"
    )


def _python_of(part):
    """Return the Python of the virtual environment in which a part runs."""
    return ".venv-lowest/bin/python" if Need.LOWEST_VERSIONS in part.needs else ".venv/bin/python"


def _split(part):
    """Return a part for each file of a part that `is_split`, or else the part itself."""
    if not part.is_split:
        return [part]
    tests = ROOT / "tests"
    files = sorted(file for path in part.paths for file in tests.glob(path))
    return [
        dataclasses.replace(
            part, name=f"{part.name}-{file.stem}", paths=(str(file.relative_to(tests)),)
        )
        for file in files
    ]


def _install_needs(parts):
    for need in Need:
        if not any(need in part.needs for part in parts):
            continue
        if subprocess.call(["bash", "-c", need.command], cwd=ROOT):
            sys.exit(f"These tests need more than this machine has: `{need.command}` has failed.")


def _lanes_of(parts, temporary_folder, computing_prefix):
    """Return the jobs of each lane. The `computing_prefix` lowers the priority of that lane."""
    jobs = {lane: [] for lane in Lane}
    for part in (piece for whole in parts for piece in _split(whole)):
        prefix = computing_prefix.split() if part.lane is Lane.COMPUTING else []
        script = script_of(part, temporary_folder)
        jobs[part.lane].append(Job(part.name, [*prefix, "bash", "-c", script]))
    return list(jobs.values())


def run_ci(temporary_folder, added_names):
    """Run what CI adds to `make test`, print the output of each failed part, and name these."""
    if added_names:
        added = _named(added_names)
    else:
        chosen, others = changed_parts.choose_for_checkout()
        added = [chosen]
        if others:
            names = " ".join(part.name for part in others)
            say(f'Code of other slow parts has changed too. Run: make test-part PART="{names}"')
    parts = [*(part for part in PARTS if part.when is When.IN_CI), *added]
    _install_needs(parts)
    logs = temporary_folder / "logs"
    failed = lanes.run(_lanes_of(parts, temporary_folder, "nice -n 2"), logs)
    for name in failed:
        say(f"== {name}\n{lanes.log_of(name, logs).read_text(errors='replace')}")
    return failed


def run_all(temporary_folder):
    """Run each part that a release needs and that has not passed yet; name those that fail."""
    parts = [part for part in PARTS if part.when in BEFORE_RELEASE]
    _install_needs(parts)
    # With a tenth of the processor, a test needs ten times its usual limit.
    prefix = "env PYTEST_TIMEOUT=3000 nice -n 10"
    return lanes.run(_lanes_of(parts, temporary_folder, prefix), FOLDER)


def run_named(temporary_folder, names, words):
    """Run some parts one after the other, with their output on the terminal."""
    parts = _named(names)
    _install_needs(parts)
    failed = []
    for part in parts:
        say(f"== {part.name}")
        if subprocess.call(["bash", "-c", script_of(part, temporary_folder, words)], cwd=ROOT):
            failed.append(part.name)
    return failed


def _named(names):
    by_name = {part.name: part for part in PARTS}
    if unknown := [name for name in names if name not in by_name]:
        sys.exit(f"There is no part {', '.join(unknown)}. `make test-part` lists the parts.")
    return [by_name[name] for name in names]


def _list_parts():
    for when in When:
        say(f"\nRun by {when.value}:" if "`" in when.value else f"\nRun: {when.value}")
        for part in (part for part in PARTS if part.when is when):
            first = f"  {part.name:24}"
            say(textwrap.fill(part.proves, 100, initial_indent=first, subsequent_indent=" " * 26))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="parts to run; without any, all are listed")
    parser.add_argument("--ci", action="store_true", help="run the parts of CI, and the named ones")
    parser.add_argument("--all", action="store_true", help="run all parts that a release needs")
    parser.add_argument("--words", default="", help="further arguments for the named parts")
    options = parser.parse_args()
    if not (options.names or options.ci or options.all):
        _list_parts()
        return
    # The tests run `make` too, which must not inherit the variables of this call.
    for name in ("MAKEFLAGS", "PART", "WORDS"):
        os.environ.pop(name, None)
    folder = Path(tempfile.mkdtemp())
    if options.ci:
        failed = run_ci(folder, options.names)
    elif options.all:
        failed = run_all(folder)
    else:
        failed = run_named(folder, options.names, options.words)
    if failed:
        sys.exit(f"Failed: {' '.join(failed)}\nTheir temporary files are in {folder}.")
    shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
