"""Hand traffic counts and access log lines from web processes to the worker.

A request only adds to memory. Seconds later a timer writes a file, which the worker picks up, so
no request waits for the database or the disk. A process that is killed loses those seconds.
"""

import atexit
import fcntl
import json
import logging
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import clock

logger = logging.getLogger(__name__)
TRAFFIC, ACCESS_LOGS = "traffic", "access-logs"
FLUSH_SECONDS = 5.0
FILES_MAX = 5000
TAKEN_BYTES_MAX = 32 * 2**20

_lock = threading.Lock()
_counts: dict[tuple[str, str], list[int]] = {}
_lines: list[tuple[str, str]] = []


def count(bucket: str, user: str, bytes_in: int, bytes_out: int, log_line: str = "") -> None:
    """Count one request; `user` is "" for an anonymous one."""
    with _lock:
        sums = _counts.get((bucket, user))
        if sums is None:
            if not _counts:
                timer = threading.Timer(FLUSH_SECONDS, flush)
                timer.daemon = True
                timer.start()
            sums = _counts[bucket, user] = [0, 0, 0]
        sums[0] += 1
        sums[1] += bytes_in
        sums[2] += bytes_out
        if log_line:
            _lines.append((bucket, log_line))


@atexit.register
def flush() -> None:
    """Write what this process has counted to files."""
    day = clock.utcnow().date().isoformat()
    with _lock:
        counts, lines = [(day, *names, *sums) for names, sums in _counts.items()], _lines.copy()
        _counts.clear()
        _lines.clear()
    put(TRAFFIC, counts)
    put(ACCESS_LOGS, lines)


def put(kind: str, items: list[Any]) -> None:
    if not items:
        return
    try:
        folder = _folder(kind)
        if sum(1 for _ in folder.iterdir()) >= FILES_MAX:
            raise OSError("the worker does not collect them")
        draft = folder / f"{clock.now_ms()}-{uuid.uuid4().hex}.draft"
        try:
            draft.write_text(json.dumps(items), encoding="ascii")
            draft.replace(draft.with_suffix(".json"))
        finally:
            draft.unlink(missing_ok=True)
    except OSError as error:
        logger.warning("usage records were dropped (%s): %s", kind, error)


@contextmanager
def taken(kind: str) -> Iterator[list[Any]]:
    """Yield the oldest items, and delete them unless the caller fails. Call it inside `alone`."""
    items: list[Any] = []
    paths, size_bytes = [], 0
    for path in sorted(_folder(kind).glob("*.json")):
        data = path.read_bytes()
        # The files are not synced, so a power loss can leave half of one.
        with suppress(ValueError):
            items += json.loads(data)
        paths.append(path)
        size_bytes += len(data)
        if size_bytes > TAKEN_BYTES_MAX:
            break
    yield items
    for path in paths:
        path.unlink()


@contextmanager
def alone(kind: str) -> Iterator[bool]:
    """Yield whether no other worker collects this kind now."""
    with (_folder(kind) / "lock").open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
        else:
            yield True


def _folder(kind: str) -> Path:
    folder = Path(settings.RS3GW_DATA_DIR) / f"spool-{kind}"
    folder.mkdir(mode=0o700, exist_ok=True)
    return folder
