"""Checks of paths that answer "no" only if nothing is there, and else raise their `OSError`.

`Path.exists`, `Path.is_dir`, `Path.glob` and their relatives in `os.path` treat every error as
absence, so a failing disk or a missing permission looks like an empty folder.
"""

import os
import stat
from fnmatch import fnmatchcase
from pathlib import Path

type AnyPath = str | os.PathLike[str]

_ABSENT = (FileNotFoundError, NotADirectoryError)


def exists(path: AnyPath, *, follow_symlinks: bool = True) -> bool:
    """Return whether anything is at a path."""
    return _mode(path, follow_symlinks=follow_symlinks) is not None


def is_dir(path: AnyPath) -> bool:
    """Return whether a path is a folder, or a link to one."""
    return stat.S_ISDIR(_mode(path) or 0)


def is_file(path: AnyPath) -> bool:
    """Return whether a path is a regular file, or a link to one."""
    return stat.S_ISREG(_mode(path) or 0)


def may_exist(path: AnyPath) -> bool:
    """Return whether a path exists, counting an error or a broken link as yes."""
    try:
        return exists(path, follow_symlinks=False)
    except OSError:
        return True


def seems_to_exist(path: AnyPath) -> bool:
    """Return whether a path exists, counting an error as no. Use it only for hints."""
    try:
        return exists(path)
    except OSError:
        return False


def matching(folder: AnyPath, pattern: str = "*") -> list[Path]:
    """Return the sorted paths below a folder that match a pattern, such as `disk-*/*.json`.

    A folder that is absent has none. Unlike `Path.glob`, the pattern has no `**`.
    """
    first, _, rest = pattern.partition("/")
    try:
        children = sorted(one for one in Path(folder).iterdir() if fnmatchcase(one.name, first))
    except _ABSENT:
        return []
    return [found for child in children for found in matching(child, rest)] if rest else children


def _mode(path: AnyPath, *, follow_symlinks: bool = True) -> int | None:
    try:
        return os.stat(path, follow_symlinks=follow_symlinks).st_mode  # noqa: PTH116
    except _ABSENT:
        return None
