"""Finds the files that come with rs3gw, and runs its commands in a new process.

Templates and documents are beside the packages in a checkout, and inside `rs3gw/` when installed.
"""

import os
import re
import sys
from pathlib import Path
from typing import NoReturn

_PACKAGE = Path(__file__).resolve().parents[1]
IS_INSTALLED = (_PACKAGE / "templates").is_dir()
# The folder with the templates and documents: the package if installed, or else the checkout.
HOME = _PACKAGE if IS_INSTALLED else _PACKAGE.parent
# The folder that holds the packages `rs3gw`, `cluster` and `replication`.
PACKAGES_FOLDER = _PACKAGE.parent
_PAGE_OF_MANUAL = re.compile(r"(?<![\w/.-])docs/[\w/-]+\.md")


def with_manual_paths(message: str) -> str:
    """Return a message in which each page of the manual is named by the full path of its file.

    A node that refuses to start has no admin that could show the page. In a checkout, a name such
    as `docs/guide/disasters.md` can be opened as it is, so the message stays the same.
    """

    def full_path(page: re.Match[str]) -> str:
        path = HOME / page[0]
        return str(path) if path.is_file() else page[0]

    return _PAGE_OF_MANUAL.sub(full_path, message) if IS_INSTALLED else message


def management_command_line(*words: str) -> list[str]:
    """Return the program and arguments that run a management command in a new process."""
    # -P keeps the working directory off `sys.path`.
    start = ["-P", "-m", "rs3gw"] if IS_INSTALLED else [str(HOME / "manage.py")]
    return [sys.executable, *start, *words]


def restart_process(*words: str) -> NoReturn:
    """Replace this process by a new run of its command, with `words` as further arguments."""
    sys.stdout.flush()
    sys.stderr.flush()
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:], *words])  # noqa: S606
