"""Finds the files that come with rs3gw, and the command that starts another process.

Templates and documents are beside the packages in a checkout, and inside `rs3gw/` when installed.
"""

import sys
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]
IS_INSTALLED = (_PACKAGE / "templates").is_dir()
HOME = _PACKAGE if IS_INSTALLED else _PACKAGE.parent


def management_command_line(*words: str) -> list[str]:
    """Return the command line of a management command."""
    start = ["-P", "-m", "rs3gw"] if IS_INSTALLED else [str(HOME / "manage.py")]
    return [sys.executable, *start, *words]
