"""Reads a small file again only if it has changed, for tasks that need it every few seconds."""

from pathlib import Path

from rs3gw.common import clock, process_state

# File times are coarse: a file this young may change again without a new time.
YOUNG_SECONDS = 2.0
_contents: dict[Path, tuple[tuple[int, ...], bytes]] = process_state.resettable({})


def read_bytes(path: Path) -> bytes:
    """Return the contents of a file; raises `OSError`."""
    found = path.stat()
    version = found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns
    known = _contents.get(path)
    if known is not None and known[0] == version:
        return known[1]
    data = path.read_bytes()
    if clock.now() - found.st_ctime > YOUNG_SECONDS:
        _contents[path] = version, data
    return data
