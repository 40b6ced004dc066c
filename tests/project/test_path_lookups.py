"""The source looks at paths through `rs3gw.common.path_checks`, for which no error is absence."""

import ast
import re

import pytest

from tests.helpers.source_files import name_of, sources

NAMES = re.compile(r"l?exists|is_?(dir|file)|[ir]?glob|f?walk|F_OK")
SWALLOWING = re.compile(
    r"""os\.path\.(exists|lexists|isdir|isfile) | os\.(F_OK|walk|fwalk) | glob\.i?glob
    | .*\.(is_dir|is_file|glob|rglob)""",
    re.VERBOSE,
)
# `os.DirEntry` raises its errors, so such a value is called `entry`.
RAISING = re.compile(r"(path_checks|entry)\.\w+")
# Querysets have `exists` too, so a path is recognised by how it is written.
PATH = re.compile(
    r"Path\b.*|.* / .*|.*(path|file|folder|dir|directory|draft|marker|parent|with_\w+)(\(.*\))?"
)
ALLOWED = {
    # The demo's folders, the manual and the kernel's files decide nothing about stored data.
    "rs3gw/server/devcluster/",
    "rs3gw/server/management/commands/devcluster.py",
    "rs3gw/console/manual/",
    "rs3gw/importing/drives/traces.py",
    # A process whose socket cannot be found is reported as down.
    "rs3gw/common/background_tasks/status_socket.py",
    # These are members of an archive.
    "rs3gw/importing/minio/core/exports.py",
    # Here a "no" refuses the work, or only chooses how an argument is opened.
    "rs3gw/importing/takeover/file_deletion.py",
    "rs3gw/backup/management/commands/backup.py",
}


def swallowing_calls(source):
    for node in ast.walk(ast.parse(source)):
        is_lookup = isinstance(node, ast.Attribute) and NAMES.fullmatch(node.attr)
        if is_lookup and not RAISING.fullmatch(text := ast.unparse(node)):
            is_of_path = node.attr == "exists" and PATH.fullmatch(ast.unparse(node.value))
            if is_of_path or SWALLOWING.fullmatch(text):
                yield text


def test_no_source_file_takes_an_error_at_a_path_for_absence():
    found = [
        f"{name_of(path)}: {call}"
        for path in sources
        if not name_of(path).startswith(tuple(ALLOWED))
        for call in swallowing_calls(path.read_text())
    ]
    assert found == []


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("(top / name).exists(); identity.path().exists(); filter(Path.exists, disks)", 3),
        ("drive.is_dir(); top.glob('*'); os.path.isfile(name); os.access(name, os.F_OK)", 4),
        ("rows.filter(path=path).exists(); path_checks.is_dir(path); entry.is_dir()", 0),
    ],
)
def test_calls_are_recognised(source, count):
    assert len(list(swallowing_calls(source))) == count
