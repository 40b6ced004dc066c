"""Chooses the slow part that a CI run adds: the part whose code has changed most.

Changes count since the commit `CI_BASE`, or by default during the working day before the last
commit. If the code of no such part has changed, the parts take turns by the day.
"""

import os
import subprocess
from fnmatch import fnmatch

from tests.helpers.source_files import ROOT
from tests.parts import PARTS, When

DAY_SECONDS, WORKING_DAY_SECONDS = 24 * 3600, 8 * 3600
IN_TURN = [part for part in PARTS if part.when is When.IN_TURN]


def choose(lines_by_file, day):
    """Return the part that CI adds, and the other slow parts whose code has changed."""
    lines = {part: _guarded_lines(part, lines_by_file) for part in PARTS if part.guards}
    changed = sorted(filter(lines.get, lines), key=lines.get, reverse=True)
    chosen = next((part for part in changed if part in IN_TURN), IN_TURN[day % len(IN_TURN)])
    return chosen, [part for part in changed if part is not chosen]


def choose_for_checkout():
    """Return the result of `choose` for the recent commits of this checkout."""
    last_seconds = int(_git("log", "-1", "--format=%ct"))
    before = f"--before={last_seconds - WORKING_DAY_SECONDS}"
    base = os.environ.get("CI_BASE") or _git("rev-list", "-1", before, "HEAD") or "HEAD"
    rows = (row.split("\t") for row in _git("diff", "--numstat", "--no-renames", base).splitlines())
    lines = {file: int(added) + int(removed) for added, removed, file in rows if added != "-"}
    return choose(lines, last_seconds // DAY_SECONDS)


def _guarded_lines(part, lines_by_file):
    paths = [*part.guards, *(f"tests/{path}" for path in part.paths)]
    return sum(
        count
        for file, count in lines_by_file.items()
        if any(fnmatch(f"{file}/", f"{path}/*") for path in paths)
    )


def _git(*words):
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True).strip()
