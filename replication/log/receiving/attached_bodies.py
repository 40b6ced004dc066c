"""Stores the bodies that arrive within a batch of events."""

from collections.abc import Mapping
from concurrent.futures import wait
from functools import partial

from cluster.rpc import peer_threads
from replication.bodies.transfers import span_streams
from replication.log.member_endpoints import EVENTS
from rs3gw.common import database
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import BodyMismatch, StorageError

_THREADS = ("own", "STORE", "attached bodies")


def store(sha256: str, data: bytes) -> bool:
    """Return False if the bytes have another hash; raise `StorageError` if the disk fails."""
    blobs.reset_age(sha256)
    try:
        if not blobs.is_installed(sha256):
            span_streams.store_whole(sha256, [data], expected_bytes=len(data))
    except BodyMismatch:
        return False
    return True


def store_all(bodies: Mapping[str, bytes]) -> set[str]:
    """Store bodies at the same time, so that the disk syncs them together; return those stored."""
    if not bodies:
        return set()
    first, *others = bodies.items()
    started = {peer_threads.start(_THREADS, partial(_try, *body)): body[0] for body in others}
    stored = {first[0]} if _try(*first) else set()
    database.release_connections()
    done = wait(started, EVENTS.timeout_seconds).done
    return stored | {started[one] for one in done if not one.exception() and one.result()}


def _try(sha256: str, data: bytes) -> bool:
    """A full disk must not fail the deletes of the same batch."""
    try:
        # Even if the file exists: a client that uploads an object again replaces damaged copies.
        span_streams.store_whole(sha256, [data], expected_bytes=len(data))
    except (StorageError, OSError):
        return False
    return True
