"""Finds the files that come with rs3gw, and runs its commands in a new process.

rs3gw runs either from a checkout of its source, or installed as a package. In a checkout, the
folders `templates` and `docs` are beside the package `rs3gw`. When installed, they are inside it.
"""

import os
import re
import sys
from pathlib import Path
from typing import NoReturn

from rs3gw.common import path_checks

# The folder of the package `rs3gw`.
_PACKAGE = Path(__file__).resolve().parents[1]
IS_INSTALLED = path_checks.is_dir(_PACKAGE / "templates")
# The folder with the templates and documents: the package if installed, or else the checkout.
HOME = _PACKAGE if IS_INSTALLED else _PACKAGE.parent
# The folder that holds the packages `rs3gw`, `cluster` and `replication`.
PACKAGES_FOLDER = _PACKAGE.parent
# Matches a name such as `docs/guide/disasters.md`, unless it is the end of a longer path or a URL.
_PAGE_OF_MANUAL = re.compile(r"(?<![\w/.-])docs/[\w/-]+\.md")


def with_manual_paths(message: str) -> str:
    """Return a message in which each page of the manual is named by the full path of its file.

    This is for the messages of a node that refuses to start, and so cannot show the page in its web
    interface. In a checkout, a name such as `docs/guide/disasters.md` can be opened as it is, so
    the message stays the same. The name of a page that does not exist stays too.
    """

    def full_path(match: re.Match[str]) -> str:
        page_name = match.group()
        path = HOME / page_name
        return str(path) if path_checks.seems_to_exist(path) else page_name

    return _PAGE_OF_MANUAL.sub(full_path, message) if IS_INSTALLED else message


def management_command_line(*words: str) -> list[str]:
    """Return the program and arguments that run a Django management command in a new process.

    Args:
        words: The command's name, followed by its arguments.
    """
    # -P keeps the working directory off `sys.path`.
    entry_point = ["-P", "-m", "rs3gw"] if IS_INSTALLED else [str(HOME / "manage.py")]
    return [sys.executable, *entry_point, *words]


def restart_process(*words: str) -> NoReturn:
    """Replace this process by a new run of its command, with `words` as further arguments."""
    sys.stdout.flush()
    sys.stderr.flush()
    # Unlike `sys.argv`, `orig_argv` includes the interpreter's own options, such as `-m rs3gw`.
    _interpreter, *arguments = sys.orig_argv
    os.execv(sys.executable, [sys.executable, *arguments, *words])  # noqa: S606
