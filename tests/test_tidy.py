"""Modules have docstrings and telling names, and no file has leftovers."""

import ast
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PACKAGES = ("rs3gw", "cluster", "replication")
CONFLICT_MARKER = re.compile(rb"^(<{7}|>{7}|\|{7})( |$)|^={7}$", re.MULTILINE)
LEFTOVERS = ("TODO", "FIXME", "XXX", "breakpoint(")
SKIPS = ("mark.skip", "pytest.skip", "importorskip", "mark.xfail", "unittest.skip")
VAGUE_NAMES = ("utils.py", "helpers.py", "misc.py")

sources = sorted(
    path
    for package in PACKAGES
    for path in (ROOT / package).rglob("*.py")
    if "migrations" not in path.parts
)
tests = sorted(path for path in (ROOT / "tests").rglob("*.py") if path != Path(__file__))


def name_of(path):
    return str(path.relative_to(ROOT))


def problems_of(path):
    """Return what is wrong with a source file, each fault with the file's name."""
    text = path.read_text()
    tree = ast.parse(text)
    if text.strip() and not ast.get_docstring(tree):
        yield f"{name_of(path)}: say in a docstring what this module is for"
    if path.name in VAGUE_NAMES:
        yield f"{name_of(path)}: name the file after what is in it"
    yield from (f"{name_of(path)}: has {word}" for word in LEFTOVERS if word in text)


def test_sources_have_docstrings_and_no_leftovers():
    assert [fault for path in sources for fault in problems_of(path)] == []


def test_test_files_have_no_leftovers():
    texts = {path: path.read_text() for path in tests}
    found = [
        f"{name_of(path)}: has {word}"
        for path, text in texts.items()
        for word in (*LEFTOVERS, *SKIPS)
        if word in text
    ]
    assert found == []


def test_no_file_has_markers_of_a_merge_conflict():
    listed = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True)
    files = [path for name in listed.split("\0") if (path := ROOT / name).is_file()]
    assert [name_of(path) for path in files if CONFLICT_MARKER.search(path.read_bytes())] == []
