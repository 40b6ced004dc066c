"""Carries notes over connections of their own, since a signed request costs as much as the write.

A signed request opens a stream. After that each message is a count and that many notes, and is
confirmed with one byte. While there is no stream, notes go as ordinary requests.
"""

import contextlib
import socket
import struct
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import starmap

from cluster.errors import PeerError, PeerTimeout
from cluster.rpc import start_calls
from cluster.rpc.peer_threads import threads
from replication.log.core.promises import PROMISE_SECONDS, Note
from replication.log.member_endpoints import (
    NOTE_CHANGES,
    NOTE_STREAM_PATH,
    QUICK_SECONDS,
    ChangeNotes,
)
from replication.log.visibility.promise_table import Member
from rs3gw.common import clock, process_state
from rs3gw.common.web.taken_connections import IncompleteRecordError, TakenConnection

# Then the sender must sign again, so a removed node or a replaced secret loses its stream.
STREAM_SECONDS = 20.0
REOPEN_SECONDS = 3.0
STREAMS_MAX = 256
RECEIVE_BYTES = 64 * 1024
CONFIRMED = b"+"
_COUNT, _NOTE = struct.Struct("!H"), struct.Struct("!qHq")
_receivers = threading.BoundedSemaphore(STREAMS_MAX)


@dataclass(frozen=True, slots=True)
class _Stream:
    sock: socket.socket
    ends_at: float


# By node id. A stream is taken out while it is in use.
_streams: dict[str, _Stream] = process_state.resettable({})
_reopen_at: dict[str, float] = process_state.resettable({})


def send(messages: Sequence[tuple[Member, list[Note]]]) -> dict[str, PeerError]:
    """Send notes to all members at once; return the errors of those that did not confirm."""
    deadline = clock.monotonic() + PROMISE_SECONDS
    streams = list(starmap(_write, messages))
    errors: dict[str, PeerError] = {}
    requests = []
    for (member, notes), stream in zip(messages, streams, strict=True):
        node_id = member.node.node_id
        try:
            if stream is None or not _await_confirmation(node_id, stream, deadline):
                requests.append((member.client, ChangeNotes(notes=notes)))
                _open_in_background(member)
        except TimeoutError:
            errors[node_id] = PeerTimeout(f"{node_id} does not confirm a note.")
    if requests:
        errors |= start_calls(NOTE_CHANGES, requests, timeout_seconds=PROMISE_SECONDS).wait().errors
    return errors


def _write(member: Member, notes: Sequence[Note]) -> _Stream | None:
    """Return the stream that has taken the notes, if there is one."""
    stream = _streams.pop(member.node.node_id, None)
    if stream is None:
        return None
    if clock.monotonic() < stream.ends_at:
        with contextlib.suppress(OSError):
            stream.sock.sendall(_COUNT.pack(len(notes)) + b"".join(starmap(_NOTE.pack, notes)))
            return stream
    stream.sock.close()
    return None


def _await_confirmation(node_id: str, stream: _Stream, deadline: float) -> bool:
    """Keep a stream that confirms, and close any other; raise `TimeoutError` at the deadline."""
    try:
        stream.sock.settimeout(max(0.001, deadline - clock.monotonic()))
        if stream.sock.recv(1) == CONFIRMED:
            _streams[node_id] = stream
            return True
    except TimeoutError:
        stream.sock.close()
        raise
    except OSError:
        pass
    stream.sock.close()
    return False


def _open_in_background(member: Member) -> None:
    node_id, now = member.node.node_id, clock.monotonic()
    if now >= _reopen_at.get(node_id, 0.0):
        _reopen_at[node_id] = now + REOPEN_SECONDS
        threads.submit((node_id, "POST", NOTE_STREAM_PATH), partial(_open, member))


def _open(member: Member) -> None:
    now = clock.monotonic()
    with contextlib.suppress(PeerError, OSError):
        sock = member.client.take_connection(NOTE_STREAM_PATH, timeout_seconds=QUICK_SECONDS)
        # An empty message shows whether a proxy between the nodes lets the stream through.
        sock.sendall(_COUNT.pack(0))
        stream = _Stream(sock, now + STREAM_SECONDS)
        _await_confirmation(member.node.node_id, stream, now + QUICK_SECONDS)


def start_receiving(member: Member, connection: TakenConnection) -> None:
    if _receivers.acquire(blocking=False):
        name = f"notes-{member.node.node_id}"
        threading.Thread(target=_receive, args=(member, connection), name=name, daemon=True).start()
    else:
        connection.close()


def _receive(member: Member, connection: TakenConnection) -> None:
    ends_at, message = clock.monotonic() + STREAM_SECONDS, b""
    with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
        stack.callback(_receivers.release)
        stack.callback(connection.close)
        while clock.monotonic() < ends_at:
            try:
                data = connection.receive(STREAM_SECONDS, RECEIVE_BYTES)
            except IncompleteRecordError:
                continue
            message += data
            size_bytes = _COUNT.size + int.from_bytes(message[: _COUNT.size]) * _NOTE.size
            if not data or len(message) > size_bytes:
                return
            if len(message) == size_bytes:
                member.record_notes(_NOTE.iter_unpack(message[_COUNT.size :]))
                connection.send(CONFIRMED)
                message = b""
