"""Keeps a batch of items within its job's bandwidth limit, and ends it when the job is paused."""

import math
import threading
from bisect import bisect
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import wait
from dataclasses import replace
from functools import partial
from itertools import accumulate

from cluster.errors import PeerError
from cluster.rpc import peer_threads
from replication.models import HealingItem, HealingJob, ItemKind
from rs3gw.bodies import body_queue, body_requests, copy_proofs
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.transfers import transfer_runs
from rs3gw.bodies.transfers.body_transfers import Paced, Transfer
from rs3gw.common import clock, stopping
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import StorageError

# A batch has fewer items if they are large, or if the limit allows little.
ITEMS_MIN = 8
BYTES_MAX = 2**30
PROVEN_BYTES_MAX = 2**28
SECONDS_MAX = 10
POLL_SECONDS = 0.5
THREADS = 6


class Batch:
    """The first of some items; only the thread that made it may call its methods.

    Without `gives_way`, it does not end for more urgent items: its work could not be resumed.
    """

    def __init__(self, items: Sequence[HealingItem], *, gives_way: bool = True) -> None:
        self._gives_way = gives_way and items[0].kind == ItemKind.FETCH
        job = HealingJob.objects.filter(pk=items[0].job).first()
        self.pace = body_requests.pace if job is None else body_requests.pace_of(job)
        totals = list(accumulate(item.size_bytes for item in items))
        count = bisect(totals, min(BYTES_MAX, self.pace.bytes_per_second() * SECONDS_MAX))
        self.items = items[: max(ITEMS_MIN, count)]
        self._began_at = self._asked_at = clock.monotonic()
        self._is_halted = False

    def is_halted(self) -> bool:
        """Return whether its job has stopped, or it takes long while a more urgent item waits."""
        now, first = clock.monotonic(), self.items[0]
        if not self._is_halted and now - self._asked_at >= POLL_SECONDS:
            self._asked_at = now
            self._is_halted = first.job not in body_queue.running_jobs()
            if now - self._began_at > 2 * SECONDS_MAX and self._gives_way:
                waiting = body_queue.due(ItemKind.FETCH, first.disk, limit=1)
                self._is_halted |= any(one.live_copies < first.live_copies for one in waiting)
        peer_threads.release_database()
        return self._is_halted or stopping.is_stopping()

    def run_side_by_side(
        self,
        items: Sequence[HealingItem],
        copy: Callable[[HealingItem, Paced], None],
        record: Callable[[Sequence[HealingItem]], None],
        must_end: Callable[[], bool] = lambda: False,
    ) -> dict[HealingItem, str]:
        """Copy bodies in threads, and `record` now and then which are done; return the errors."""
        waiting, done, is_halted = deque(items), deque[HealingItem](), threading.Event()
        paced, problems = partial(self.pace.paced, is_halted=is_halted.is_set), {}

        def work() -> None:
            while not is_halted.is_set():
                try:
                    item = waiting.popleft()
                except IndexError:
                    return
                try:
                    copy(item, paced)
                    done.append(item)
                except TransferInterrupted:
                    return
                except (OSError, StorageError) as error:
                    problems[item] = str(getattr(error, "strerror", None) or error)

        key = (f"copy {self.items[0].disk}", "", "")
        running = {peer_threads.start(key, work) for _ in items[:THREADS]}
        try:
            while running:
                peer_threads.release_database()
                ended, running = wait(running, POLL_SECONDS)
                record([done.popleft() for _ in range(len(done))])
                for one in ended:
                    one.result()
                if running and (self.is_halted() or must_end()):
                    is_halted.set()
        finally:
            is_halted.set()
        return problems

    def transfer(
        self,
        transfers: Sequence[Transfer],
        record: Callable[[Sequence[Body]], None],
        peer_bytes_per_second: float = math.inf,
    ) -> None:
        """Run transfers, and `record` now and then what has arrived: each commit takes a sync."""
        recorded_at = clock.monotonic()

        def record_stored() -> None:
            if stored := [body for transfer in transfers for body in transfer.take_stored()]:
                record(stored)

        def must_end() -> bool:
            nonlocal recorded_at
            if clock.monotonic() - recorded_at >= POLL_SECONDS:
                record_stored()
                recorded_at = clock.monotonic()
            return self.is_halted()

        def lowest_limit() -> float:
            return min(self.pace.bytes_per_second(), peer_bytes_per_second)

        pacing = replace(self.pace.pacing(must_end), bytes_per_second=lowest_limit)
        transfer_runs.run(transfers, pacing)
        record_stored()


def first_to_prove(items: Sequence[HealingItem]) -> Sequence[HealingItem]:
    """Return as many items as another node reads from a hard disk within seconds."""
    totals = list(accumulate(item.size_bytes for item in items[: copy_proofs.BODIES_MAX]))
    return items[: max(1, bisect(totals, PROVEN_BYTES_MAX))]


def error_text(transfer: Transfer) -> str:
    """Return what has ended a transfer; raise an error that nobody expects."""
    if isinstance(transfer.error, PeerError | StorageError):
        return transfer.error.message
    if transfer.error is None or isinstance(transfer.error, TransferInterrupted):
        return ""
    raise transfer.error
