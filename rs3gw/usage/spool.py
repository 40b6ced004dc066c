"""Hand traffic counts and access log lines from web processes to the worker.

A request only adds to memory. Seconds later a timer writes a file, which the worker picks up, so
no request waits for the database or the disk. A process that is killed loses those seconds.
"""

import atexit
import json
import logging
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import clock, file_locks, path_checks, process_state

logger = logging.getLogger(__name__)
TRAFFIC, ACCESS_LOGS = "traffic", "access-logs"
FLUSH_SECONDS = 5.0
FILES_MAX = 5000
CONSUME_BYTES_MAX = 32 * 2**20
# Limits the log lines that one process buffers between flushes.
BUFFER_BYTES_MAX = 64 * 2**20

_lock = threading.Lock()
_counts: dict[tuple[str, str], list[int]] = process_state.resettable({})


@dataclass
class _LineBuffer:
    """Lines with the names of their buckets, and how many did not fit."""

    held: list[tuple[str, str]] = field(default_factory=list)
    size_bytes: int = 0
    dropped: int = 0


_lines = _LineBuffer()


@process_state.on_reset
def _reset() -> None:
    _lines.held, _lines.size_bytes, _lines.dropped = [], 0, 0


def count_request(bucket: str, user: str, bytes_in: int, bytes_out: int) -> None:
    """Count one request; `user` is "" for an anonymous one."""
    with _lock:
        sums = _counts.get((bucket, user))
        if sums is None:
            _schedule_flush()
            sums = _counts[bucket, user] = [0, 0, 0]
        sums[0] += 1
        sums[1] += bytes_in
        sums[2] += bytes_out


def buffer_log_lines(lines: list[tuple[str, str]]) -> None:
    """Buffer access log lines, each with the name of its bucket."""
    size_bytes = sum(len(line) for _, line in lines)
    with _lock:
        _schedule_flush()
        if _lines.size_bytes + size_bytes > BUFFER_BYTES_MAX:
            _lines.dropped += len(lines)
        else:
            _lines.held += lines
            _lines.size_bytes += size_bytes


def _schedule_flush() -> None:
    """Start the flush timer, unless buffered data has already started it."""
    if not (_counts or _lines.held or _lines.dropped):
        timer = threading.Timer(FLUSH_SECONDS, flush)
        timer.daemon = True
        timer.start()


@atexit.register
def flush() -> None:
    """Write this process's buffered counts and log lines to files."""
    day = clock.utcnow().date().isoformat()
    with _lock:
        counts = [(day, *names, *sums) for names, sums in _counts.items()]
        lines, dropped = _lines.held, _lines.dropped
        _counts.clear()
        _lines.held, _lines.size_bytes, _lines.dropped = [], 0, 0
    if dropped:
        logger.warning("%d access log lines were dropped: too many in a few seconds", dropped)
    write_batch(TRAFFIC, counts)
    write_batch(ACCESS_LOGS, lines)


def write_batch(kind: str, items: list[Any]) -> None:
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


def has_batches(kind: str) -> bool:
    """Return whether items wait; this creates and opens no file."""
    return bool(path_checks.matching(_path(kind), "*.json"))


@contextmanager
def consume(kind: str) -> Iterator[list[Any]]:
    """Yield the oldest items, and delete them unless the caller fails. Hold `try_lock` for it."""
    items: list[Any] = []
    paths, size_bytes = [], 0
    for path in path_checks.matching(_folder(kind), "*.json"):
        data = path.read_bytes()
        # The files are not synced, so a power loss can leave half of one.
        with suppress(ValueError):
            items += json.loads(data)
        paths.append(path)
        size_bytes += len(data)
        if size_bytes > CONSUME_BYTES_MAX:
            break
    yield items
    for path in paths:
        path.unlink()


@contextmanager
def try_lock(kind: str) -> Iterator[bool]:
    """Try to lock this kind's folder without blocking; yield whether that succeeded."""
    with (_folder(kind) / "lock").open("a") as file:
        yield file_locks.try_flock(file)


def _folder(kind: str) -> Path:
    folder = _path(kind)
    folder.mkdir(mode=0o700, exist_ok=True)
    return folder


def _path(kind: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / f"spool-{kind}"
