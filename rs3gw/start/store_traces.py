"""Searches a folder for the files of an object store, so that no new node is created over them.

When a node (an rs3gw server) starts, it calls `find` for each of its configured folders that no
marker file assigns to a node yet. `find` looks for a *trace*: a file or folder whose name is
typical of rs3gw, MinIO or another store. The search is limited, so that it is quick even in a large
folder of unrelated files.
"""

import os
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from itertools import islice, product
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.start.core.evidence import Trace
from rs3gw.start.core.new_nodes import MINIO, OUR_STORE

# The names of files and folders that identify a store, at any depth below the searched folder. Each
# value is the store's name in messages; `OUR_STORE` stands for rs3gw.
_STORE_BY_NAME = {
    ".minio.sys": MINIO,
    "xl.meta": MINIO,
    "xl.json": MINIO,
    ".rs3gw": OUR_STORE,
    ".rustfs.sys": "RustFS",
    "garage-marker": "Garage",
    "cluster_layout": "Garage",
    "vol_dir.uuid": "SeaweedFS",
    "ceph_fsid": "Ceph",
}
# A glob pattern for a path such as `ab/ab12...`: a file whose name begins with the 64 digits of a
# SHA-256, in a folder whose name has two characters.
_HASHED_FILE = "??/" + "?" * 64 + "*"
# Glob patterns, relative to the searched folder, for files that only rs3gw makes. `blobs` has whole
# copies of objects, and `pieces` has their erasure-coded pieces. `location.anchor` shows that a
# direct subfolder is a node's data directory.
_OUR_PATTERNS = (
    f"blobs/{_HASHED_FILE}",
    f"pieces/{_HASHED_FILE}",
    f"disk-*/blobs/{_HASHED_FILE}",
    f"disk-*/pieces/{_HASHED_FILE}",
    "*/location.anchor",
)
# Folders that file systems and network storage make, by name and by prefix. They are skipped,
# because their snapshots and recycle bins hold no live store. A skipped folder such as `.minio.sys`
# is not entered, but its own name still counts as a trace.
_SYSTEM_NAMES = frozenset({"lost+found", "System Volume Information"})
_SYSTEM_PREFIXES = (".", "@", "#", "$")
# The limits of the search. In a real store, the first object of a bucket is found long before them,
# so they only end the search among unrelated files.
# How many direct subfolders of the searched folder are walked.
TOP_FOLDERS_MAX = 100
# How many folders each of those walks visits.
FOLDERS_BELOW_EACH_MAX = 50
# How many entries are read from any one folder.
NAMES_IN_FOLDER_MAX = 1000


def find(folder: Path, own_folders: Collection[Path]) -> Trace | None:
    """Return a file that shows that a store has data in this folder, or None if none is found.

    The search has three steps: the entries of `folder` itself are compared with `_STORE_BY_NAME`,
    then `_OUR_PATTERNS` are tried, and last each direct subfolder is walked for `_STORE_BY_NAME`.

    Args:
        own_folders: The node's other folders. They may lie inside `folder`, and are not searched.

    Raises:
        OSError: A part of the folder cannot be read, and so may have anything.
    """
    direct_names, subfolders = _list(folder)
    if trace := _trace_among(folder, direct_names):
        return trace
    searched_subfolders = [path for path in subfolders if path not in own_folders]
    for pattern, subfolder in product(_OUR_PATTERNS, searched_subfolders):
        if file := next(_matches(subfolder, pattern.split("/")), None):
            return Trace(store=OUR_STORE, file=str(file))
    for subfolder in searched_subfolders[:TOP_FOLDERS_MAX]:
        for visited, names in islice(_walk(subfolder), FOLDERS_BELOW_EACH_MAX):
            if trace := _trace_among(visited, names):
                return trace
    return None


def _matches(path: Path, patterns: Sequence[str]) -> Iterator[Path]:
    """Yield the paths at or below `path` that match a pattern for each name, from its own on."""
    first, *rest = patterns
    if not fnmatchcase(path.name, first):
        return
    if not rest:
        yield path
    elif "?" not in rest[0]:
        if path_checks.exists(path / rest[0]):
            yield from _matches(path / rest[0], rest)
    elif path_checks.is_dir(path):
        for name in _list(path)[0]:
            yield from _matches(path / name, rest)


def _walk(top: Path) -> Iterator[tuple[Path, list[str]]]:
    """Yield `top` and each folder below it, together with the names of the folder's entries.

    The walk is depth first, because a store's object files are at the deepest level.
    """
    waiting = [top]
    while waiting:
        folder = waiting.pop()
        names, subfolders = _list(folder)
        yield folder, names
        waiting += subfolders


def _list(folder: Path) -> tuple[list[str], list[Path]]:
    """Return the names of a folder's first entries, and the subfolders among them to search.

    Symbolic links and system folders are not searched. An absent folder has no entries.
    """
    with suppress(FileNotFoundError), os.scandir(folder) as scan:
        entries = list(islice(scan, NAMES_IN_FOLDER_MAX))
        folder_names = [entry.name for entry in entries if entry.is_dir(follow_symlinks=False)]
        subfolders = [folder / name for name in sorted(folder_names) if not _is_system_folder(name)]
        return [entry.name for entry in entries], subfolders
    return [], []


def _is_system_folder(name: str) -> bool:
    return name in _SYSTEM_NAMES or name.startswith(_SYSTEM_PREFIXES)


def _trace_among(folder: Path, names: Collection[str]) -> Trace | None:
    """Return a `Trace` if one of the `names` in `folder` identifies a store; otherwise None."""
    name = next((known for known in _STORE_BY_NAME if known in names), None)
    return Trace(store=_STORE_BY_NAME[name], file=str(folder / name)) if name else None
