"""Opens TCP connections to members in such a way that a network cut ends them within seconds.

TCP doubles its pause after each lost packet. A connection that has lived through a cut therefore
stays silent for up to as long again after the network is back, and holds up every request that
waits behind it. So the kernel is told to give up a connection on which the member's machine
acknowledges nothing, and `cluster.rpc` sends the request again over a new connection.

A member that is only slow or frozen keeps its connections, because its kernel still acknowledges,
unless a large request has filled its buffers.
"""

import errno
import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress

# Seconds without an acknowledgement after which a connection counts as lost. It is the default
# time between heartbeats, so a connection works again no later than a heartbeat finds its member.
LOST_AFTER_SECONDS = 5
# Seconds of silence before the first keep-alive probe; one follows each second. Without probes, a
# request that waits for its answer would not notice a cut. Two are sent, since one may be lost.
PROBE_AFTER_SECONDS = LOST_AFTER_SECONDS - 2
_RESET_AT_CLOSE = struct.pack("ii", 1, 0)


def connect(host: str, port: int, timeout_seconds: float) -> socket.socket:
    """Return a connection to a member, whose operations have this timeout.

    Raises:
        OSError: There is no connection. `is_lost` says whether time is left for another attempt.
    """
    try:
        sock = socket.create_connection((host, port), min(timeout_seconds, LOST_AFTER_SECONDS))
    except TimeoutError:
        if timeout_seconds > LOST_AFTER_SECONDS:
            raise TimeoutError(errno.ETIMEDOUT, "timed out") from None
        raise
    sock.settimeout(timeout_seconds)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, PROBE_AFTER_SECONDS)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
    _give_up_after(sock, LOST_AFTER_SECONDS)
    return sock


def is_lost(error: Exception) -> bool:
    """Return whether an error says that a connection was given up before its caller's timeout."""
    return isinstance(error, TimeoutError) and error.errno == errno.ETIMEDOUT


@contextmanager
def allowing_pauses(sock: socket.socket, seconds: float) -> Iterator[None]:
    """Keep a connection through a longer pause, for a body that cannot be sent a second time.

    The kernel also gives up a connection whose receiver stops reading, as with a slow disk.
    """
    _give_up_after(sock, max(seconds, LOST_AFTER_SECONDS))
    yield
    _give_up_after(sock, LOST_AFTER_SECONDS)


def discard_unsent(sock: socket.socket) -> None:
    """Make closing a connection drop the bytes that the member has not acknowledged.

    Otherwise the kernel delivers an abandoned request when a cut ends. The claim of a key could
    then arrive after its release, and would block the key until it expires. The reset also lets a
    member that was frozen skip the requests for which nobody waits any more.
    """
    with suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_AT_CLOSE)


def _give_up_after(sock: socket.socket, seconds: float) -> None:
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(seconds * 1000))
