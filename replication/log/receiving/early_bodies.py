"""Stores a body that arrives just before its event, whose transaction then records the file."""

import logging
import threading

from cluster.rpc.peer_threads import threads
from replication.bodies.transfers import span_streams
from rs3gw.common import clock, database, process_state
from rs3gw.storage.disks import blobs

logger = logging.getLogger(__name__)
# After once or twice this time, a file whose event has not come gets a commit of its own.
WAIT_SECONDS = 1.0
_unrecorded: dict[str, blobs.StagedBody] = process_state.resettable({})
_is_watched = process_state.resettable(threading.Event())


def store(data: bytes) -> str:
    """Return the body's hash once its file is durable; raises `StorageError`."""
    body = blobs.stage_raw([data], expected_bytes=len(data))
    # Only in the data directory do other processes find a file without its row.
    if body.folder is None or body.folder.disk is not None:
        span_streams.install(body)
        return body.sha256_hex
    body.install(records_later=True)
    _unrecorded[body.sha256_hex] = body
    _watch()
    database.answer_without_sync()
    return body.sha256_hex


def take(sha256: str) -> blobs.StagedBody | None:
    """Return a body that has just arrived in this process; the caller has to record it."""
    return _unrecorded.pop(sha256, None)


def _watch() -> None:
    if _unrecorded and not _is_watched.is_set():
        _is_watched.set()
        threads.submit(("own", "RECORD", "early bodies"), _record_leftovers)


def _record_leftovers() -> None:
    names = list(_unrecorded)
    clock.sleep(WAIT_SECONDS)
    try:
        for body in filter(None, map(take, names)):
            body.ensure_recorded()
    except Exception:
        logger.exception("a new file was not recorded")
    _is_watched.clear()
    _watch()
