"""Batches the bodies that several threads send to the same node into shared requests.

A body is the stored bytes of an object, and a *member* is another node of this region. While one
request to a member is under way, further bodies for that member gather in a batch. The batch goes
out as one request when the earlier request ends. A body that finds no request under way goes out at
once, so a single client never waits here.

This module only does the batching and the timing, and `member_files` sends the requests. That
module has a `MemberQueue` for each member, and calls the queue's `add` for each body. Whenever
`add` returns a batch, the caller sends it inside `with member_queue.sending(batch)`.
"""

import queue
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from rs3gw.bodies.placing.file_endpoints import WRITES_MAX
from rs3gw.common import clock
from rs3gw.storage.core.file_segments import SEGMENT_BYTES

# The longest time in seconds that a batch waits for the earlier request to end. Even a busy member
# answers sooner. A request that takes longer is probably waiting for a slow disk, and the bodies in
# the batch may be meant for other disks.
HOLD_SECONDS_MAX = 0.1


@dataclass(slots=True, eq=False)
class Batch[Item]:
    """The bodies that will go out in one request.

    Attributes:
        due_at: When the request goes out at the latest, by `clock.monotonic`.
        items: The caller's object for each body. This module does not look into the items.
        size_bytes: The total size of the bodies.
        release: Used like an event. The sending thread waits on this queue, so putting a value
            into it lets the request go out before `due_at`.
    """

    due_at: float
    items: list[Item] = field(default_factory=list)
    size_bytes: int = 0
    release: queue.SimpleQueue[None] = field(default_factory=queue.SimpleQueue)

    def has_room_for(self, size_bytes: int) -> bool:
        """Return whether another body of this size fits into the request.

        A request carries at most `WRITES_MAX` bodies, and at most `SEGMENT_BYTES` (about 2 MiB) in
        total, which bounds the receiver's memory.
        """
        return len(self.items) < WRITES_MAX and self.size_bytes + size_bytes <= SEGMENT_BYTES


class MemberQueue[Item]:
    """The bodies that wait for the next request to one member."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # The batch that further bodies may still join, if there is one.
        self._gathering: Batch[Item] | None = None
        # Until when, by `clock.monotonic`, a new batch must wait; 0 if it may go out at once.
        self._held_until = 0.0

    def add(self, item: Item, size_bytes: int) -> Batch[Item] | None:
        """Add a body to the batch that is gathering, or to a new batch if none has room.

        A batch that has no room for the body goes out at once, without further waiting.

        Returns:
            The batch if it is new; the caller must then send it, inside `sending`. None if the body
            has joined a batch that an earlier caller will send.
        """
        with self._lock:
            batch = previous_batch = self._gathering
            if batch is None or not batch.has_room_for(size_bytes):
                self._release_gathering()
                batch = self._gathering = Batch(due_at=self._held_until)
            batch.items.append(item)
            batch.size_bytes += size_bytes
            # Only the caller that began a batch gets it, so exactly one thread sends it.
            return None if batch is previous_batch else batch

    @contextmanager
    def sending(self, batch: Batch[Item]) -> Iterator[list[Item]]:
        """Wait until a batch may go out, close it, and yield its bodies for the caller to send.

        The next batch is held back until the `with` block ends, or for `HOLD_SECONDS_MAX`.
        """
        wait_seconds = batch.due_at - clock.monotonic()
        if wait_seconds > 0:
            with suppress(queue.Empty):
                batch.release.get(timeout=min(wait_seconds, HOLD_SECONDS_MAX))
        # This single assignment needs no lock: it only affects how long the next batch waits.
        self._held_until = clock.monotonic() + HOLD_SECONDS_MAX
        try:
            yield self.close(batch)
        finally:
            with self._lock:
                self._held_until = 0.0
                self._release_gathering()

    def close(self, batch: Batch[Item]) -> list[Item]:
        """Let no further body join a batch, and return its bodies.

        `sending` calls this. Call it directly only for a batch that cannot be sent.
        """
        with self._lock:
            if self._gathering is batch:
                self._gathering = None
        return batch.items

    def _release_gathering(self) -> None:
        """Let the batch that is gathering go out now. The caller holds the lock."""
        if self._gathering is not None:
            self._gathering.release.put(None)
