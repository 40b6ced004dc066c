"""Gathers the bodies that are ready for a member while a request to that member is under way.

The gathered bodies go out in one request when the earlier request ends, as events do. A body that
finds no request under way goes out at once, so a single client never waits here.
"""

import queue
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from rs3gw.bodies.placing.file_endpoints import WRITES_MAX
from rs3gw.common import clock
from rs3gw.storage.core.file_segments import SEGMENT_BYTES

Item = TypeVar("Item")
# A request holds back the next request for at most this long. A loaded member answers sooner, so
# a longer request probably waits for a slow disk, which the next bodies may not need.
HOLD_SECONDS_MAX = 0.1


@dataclass(slots=True, eq=False)
class Batch(Generic[Item]):
    """The bodies of one request.

    Attributes:
        due_at: When the request goes out at the latest, by `clock.monotonic`.
        release: Gets a value when the request may go out earlier.
    """

    due_at: float
    items: list[Item] = field(default_factory=list)
    size_bytes: int = 0
    release: queue.SimpleQueue[None] = field(default_factory=queue.SimpleQueue)

    def has_room_for(self, size_bytes: int) -> bool:
        """Return whether the request stays within one segment, which bounds a holder's memory."""
        return len(self.items) < WRITES_MAX and self.size_bytes + size_bytes <= SEGMENT_BYTES


class MemberQueue(Generic[Item]):
    """The bodies that wait for the next request to one member."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._gathering: Batch[Item] | None = None
        self._held_until = 0.0

    def add(self, item: Item, size_bytes: int) -> Batch[Item] | None:
        """Queue a body. Return its batch if the batch is new; the caller then has to send it."""
        with self._lock:
            batch = before = self._gathering
            if batch is None or not batch.has_room_for(size_bytes):
                self._release_gathering()
                batch = self._gathering = Batch(self._held_until)
            batch.items.append(item)
            batch.size_bytes += size_bytes
            return None if batch is before else batch

    @contextmanager
    def sending(self, batch: Batch[Item]) -> Iterator[list[Item]]:
        """Wait for the turn of a batch, and yield its bodies. New bodies gather until the exit."""
        if (seconds := batch.due_at - clock.monotonic()) > 0:
            with suppress(queue.Empty):
                batch.release.get(timeout=min(seconds, HOLD_SECONDS_MAX))
        self._held_until = clock.monotonic() + HOLD_SECONDS_MAX
        try:
            yield self.close(batch)
        finally:
            with self._lock:
                self._held_until = 0.0
                self._release_gathering()

    def close(self, batch: Batch[Item]) -> list[Item]:
        """Let no further body join a batch, and return its bodies."""
        with self._lock:
            if self._gathering is batch:
                self._gathering = None
        return batch.items

    def _release_gathering(self) -> None:
        if self._gathering is not None:
            self._gathering.release.put(None)
