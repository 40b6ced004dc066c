"""Finds the files that come with rs3gw, and runs its commands in a new process.

Templates and documents are beside the packages in a checkout, and inside `rs3gw/` when installed.
"""

import os
import sys
from pathlib import Path
from typing import NoReturn

_PACKAGE = Path(__file__).resolve().parents[1]
IS_INSTALLED = (_PACKAGE / "templates").is_dir()
HOME = _PACKAGE if IS_INSTALLED else _PACKAGE.parent


def management_command_line(*words: str) -> list[str]:
    """Return the command line of a management command."""
    start = ["-P", "-m", "rs3gw"] if IS_INSTALLED else [str(HOME / "manage.py")]
    return [sys.executable, *start, *words]


def restart_process(*words: str) -> NoReturn:
    """Run the command again in this process, with more words. It reads its settings anew."""
    sys.stdout.flush()
    sys.stderr.flush()
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:], *words])  # noqa: S606
