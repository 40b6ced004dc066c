"""Modules have docstrings and telling names, and no file has leftovers."""

import ast
import re
import subprocess
from collections import Counter
from pathlib import Path

from tests.helpers.source_files import ROOT, name_of, sources

CONFLICT_MARKER = re.compile(rb"^(<{7}|>{7}|\|{7})( |$)|^={7}$", re.MULTILINE)
LEFTOVERS = ("TODO", "FIXME", "XXX", "breakpoint(")
SKIPS = ("mark.skip", "pytest.skip", "importorskip", "mark.xfail", "unittest.skip")
TEST_MODULE = re.compile(r"tests(\.\w+)*\.(test_\w+|conftest)\b")
VAGUE_NAMES = ("utils.py", "helpers.py", "misc.py")
# The folder says what kind of module it is, and the file name its subject.
FOLDERS_BY_KIND = {"admin", "api", "commands", "migrations", "models", "sections"}
SHARED_NAMES = {
    # Parts that many packages have.
    *("__init__", "admin", "api", "apps", "checks", "core", "errors", "forms", "middleware"),
    *("models", "operations", "peer_urls", "peer_views", "search", "selectors", "serializers"),
    *("services", "tasks", "urls", "views"),
    # Programs import these by name.
    *("node", "vector_clock"),
    # Django finds a database backend by it.
    "base",
}

tests = sorted(path for path in (ROOT / "tests").rglob("*.py") if path != Path(__file__))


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


def imported_names(path):
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            package = "tests" if node.level else ""
            yield from (
                ".".join(filter(None, (package, node.module, alias.name))) for alias in node.names
            )


def test_no_module_imports_a_test_module_or_a_conftest():
    found = [
        f"{name_of(path)}: move {name} to a helper module"
        for path in tests
        for name in imported_names(path)
        if TEST_MODULE.match(name)
    ]
    assert found == []


def test_modules_have_names_of_their_own():
    paths = [path.relative_to(ROOT) for path in sources]
    names = Counter(path.stem for path in paths if not FOLDERS_BY_KIND & set(path.parts))
    assert {name for name, count in names.items() if count > 1} - SHARED_NAMES == set()
