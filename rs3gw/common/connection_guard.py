"""Lets a rehearsal's processes connect only through the clients that send nothing but reads.

Python reports each use of a socket to its audit hooks, whichever library makes it. So a client that
knows nothing of rehearsals cannot connect. This guards against mistakes, and is no sandbox.
"""

import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from rs3gw.common.environment import rehearsal_mark

_SENDING = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})
_is_reading = ContextVar("is_reading", default=False)


class RefusedInRehearsal(PermissionError):
    """It is an `OSError`, which every client expects from a connection."""

    def __init__(self) -> None:
        super().__init__(rehearsal_mark.REFUSAL)


def install() -> None:
    """Guard this process and its forks until they end. Other nodes have no hook, and no cost."""
    sys.addaudithook(_check)


@contextmanager
def only_reading() -> Iterator[None]:
    """Allow connections; the caller sees to it that a rehearsal changes nothing through them."""
    token = _is_reading.set(True)
    try:
        yield
    finally:
        _is_reading.reset(token)


def _check(event: str, arguments: tuple[Any, ...]) -> None:
    if event in _SENDING and not _is_reading.get():
        sock, address = arguments
        # Without an address it answers a client. Unix sockets join the node's own processes.
        if address is not None and sock.family != socket.AF_UNIX:
            raise RefusedInRehearsal
