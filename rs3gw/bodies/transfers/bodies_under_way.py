"""Keeps the threads of a process from sending one body to one peer twice at once.

Many keys may have the same content, and a first copy runs beside the lane that has its recent
objects. Unlike a `TransferLock`, a claim is cheap enough for small bodies.
"""

import threading
from collections.abc import Hashable, Iterator, Sequence
from contextlib import contextmanager

from rs3gw.common import process_state
from rs3gw.storage.disks.body_locations import Body

WAIT_SECONDS = 0.25
_claimed: set[tuple[Hashable, Body]] = process_state.resettable(set())
_released = threading.Condition()


@contextmanager
def claim(peer: Hashable, bodies: Sequence[Body]) -> Iterator[list[Body]]:
    """Yield those of the bodies that nobody else is sending; wait a moment if there are none."""
    with _released:
        free = _released.wait_for(
            lambda: [body for body in bodies if (peer, body) not in _claimed], WAIT_SECONDS
        )
        _claimed.update((peer, body) for body in free)
    try:
        yield free
    finally:
        with _released:
            _claimed.difference_update((peer, body) for body in free)
            _released.notify_all()
