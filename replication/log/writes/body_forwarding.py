"""Sends a large body to its holders before its object is committed.

If the holders are known in advance, a thread for each one follows the temporary file while the body
arrives. So the client never waits for a holder, and nothing piles up in memory. The stream is ended
only after the body has passed all checks; a holder discards a stream that is cut off.

This only saves time. The write still asks each holder for the body, and sends it if it is missing.
"""

import contextlib
import logging
import math
import os
import threading
from collections.abc import Iterator
from functools import partial

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import peer_threads
from replication.bodies import body_holders, write_room
from replication.bodies.body_endpoints import FORWARDED_BODY_PATH
from replication.bodies.transfers import body_offers
from replication.bodies.transfers.transfer_locks import TransferLock
from replication.log.sending import link_breakers
from rs3gw.common import identity
from rs3gw.common.file_ranges import FileRange
from rs3gw.storage.disks.body_folders import BodyFile
from rs3gw.storage.errors import BodyMissing

logger = logging.getLogger(__name__)
PIECE_BYTES = 2**20
# Each piece wakes a thread here and one at the holder, so a stream waits this long for a whole one.
GATHER_SECONDS = 0.05
# A holder does not wait longer for the next bytes either.
PAUSE_SECONDS_MAX = 30.0
# No more than a peer has threads, so that no stream waits behind those of slow clients.
_stream_slots = threading.BoundedSemaphore(peer_threads.THREADS_MAX)


class UploadAbandoned(Exception):
    """The body was refused, or has stopped arriving."""


class Forwarding:
    """The streams of one arriving body. Pass it to `new_bodies.receive`, then `finish` or `abort`.

    Args:
        sha256: The name that the body will have if it is valid; "" if that is unknown.
    """

    def __init__(self, size_bytes: int, sha256: str = "") -> None:
        self._size_bytes, self._sha256 = size_bytes, sha256
        self._changed = threading.Condition()
        self._has_started = self._is_complete = self._is_aborted = False
        self._written_bytes = 0
        self._open_streams: set[str] = set()
        self._locks: dict[str, TransferLock] = {}

    def on_write(self, file: BodyFile, written_bytes: int) -> None:
        """Record that the temporary file has grown; the first call starts the streams."""
        with self._changed:
            if written_bytes // PIECE_BYTES > self._written_bytes // PIECE_BYTES:
                self._changed.notify_all()
            self._written_bytes = written_bytes
        if not self._has_started:
            self._has_started = True
            for node in _other_holders(self._sha256, self._size_bytes):
                self._start_stream(node, file)

    def finish(self, sha256: str) -> None:
        """Let the holders keep the body. Other senders of it now wait for these streams."""
        with self._changed:
            # Not earlier: a client could block the transfers of any body by declaring its hash.
            self._locks = {node_id: TransferLock(node_id, sha256) for node_id in self._open_streams}
            for lock in self._locks.values():
                lock.acquire()
            self._is_complete = True
            self._changed.notify_all()

    def abort(self) -> None:
        """Cut the streams off, so that the holders discard what they have received."""
        with self._changed:
            self._is_aborted = True
            self._changed.notify_all()

    def _start_stream(self, node: NodeInfo, file: BodyFile) -> None:
        if not _stream_slots.acquire(blocking=False):
            return
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self._end_stream, node.node_id)
            with self._changed:
                self._open_streams.add(node.node_id)
            # Without a free descriptor or thread, the body is sent after it has arrived.
            with contextlib.suppress(OSError, RuntimeError):
                reader = cleanup.enter_context(BodyFile(file.folder, os.dup(file.fileno())))
                key = (node.node_id, "PUT", FORWARDED_BODY_PATH)
                if peer_threads.threads.submit(key, partial(self._stream, node, reader)):
                    cleanup.pop_all()

    def _stream(self, node: NodeInfo, file: BodyFile) -> None:
        try:
            with file, _logged_failure(node):
                client = transport.client(node)
                if not self._sha256 or body_offers.lacks_body(client, self._sha256, 0):
                    client.send_stream("PUT", FORWARDED_BODY_PATH, self._follow(file), None)
        finally:
            self._end_stream(node.node_id)

    def _end_stream(self, node_id: str) -> None:
        with self._changed:
            self._open_streams.discard(node_id)
            if lock := self._locks.pop(node_id, None):
                lock.release()
        _stream_slots.release()

    def _follow(self, file: BodyFile) -> Iterator[bytes | FileRange]:
        """Yield the file as it grows, until the body is complete."""
        offset = 0
        while available_bytes := self._wait_for_bytes_after(offset):
            piece = FileRange(file.fileno(), offset, min(PIECE_BYTES, available_bytes))
            offset += len(piece)
            # One of several disks may hang, so only its own threads read it.
            yield piece if file.folder.disk is None else file.run(partial(bytes, piece))

    def _wait_for_bytes_after(self, offset: int) -> int:
        """Return how many bytes can be read after `offset`; 0 at the end of a valid body."""
        with self._changed:
            for _ in range(math.ceil(PAUSE_SECONDS_MAX / GATHER_SECONDS)):
                self._changed.wait_for(partial(self._is_piece_due, offset), GATHER_SECONDS)
                if self._is_aborted:
                    break
                if self._written_bytes > offset or self._is_complete:
                    return self._written_bytes - offset
        raise UploadAbandoned

    def _is_piece_due(self, offset: int) -> bool:
        return self._written_bytes >= offset + PIECE_BYTES or self._is_complete or self._is_aborted


def _other_holders(sha256: str, size_bytes: int) -> list[NodeInfo]:
    """Return the members that a write would wait for; none if they depend on an unknown hash."""
    if not sha256 and not body_holders.is_every_member_a_holder():
        return []
    others = [node for node in cluster_selectors.routable() if not node.is_self]
    usable = {node.node_id: node for node in link_breakers.usable_members(others)}
    targets = body_holders.write_target_ids(sha256 or "0" * 64, {identity.load().node_id, *usable})
    # A copy under way must not make its member look too full for that same copy.
    full = write_room.without_room(usable, 2 * size_bytes)
    return [usable[one] for one in targets if one in usable and one not in full]


@contextlib.contextmanager
def _logged_failure(node: NodeInfo) -> Iterator[None]:
    try:
        yield
    except (transport.PeerError, BodyMissing, UploadAbandoned) as error:
        logger.debug("a body was not forwarded to %s: %r", node.node_id, error)
    except Exception:
        logger.exception("a body was not forwarded to %s", node.node_id)
