"""Computes MD5 and SHA-256 of a large body in threads of their own, while it is being received."""

import contextlib
import queue
import threading
from collections.abc import Callable, Generator, Iterable, Iterator

from rs3gw.common import crowd
from rs3gw.storage.core.checksums import Digests

# Starting threads does not pay for less.
THREADS_AFTER_BYTES = 2**20
THREADS_FROM_SIZE_BYTES = 4 * 2**20
QUEUED_CHUNKS_MAX = 4
Update = Callable[[bytes], None]


def hashed(chunks: Iterable[bytes], digests: Digests, expected_bytes: int = 0) -> Generator[bytes]:
    """Yield chunks, and add them to the digests, which are complete when the iteration has ended.

    Close the generator if it is not read to its end.
    """
    iterator = iter(chunks)
    is_modest = 0 < expected_bytes < THREADS_FROM_SIZE_BYTES
    threads_after_bytes = THREADS_FROM_SIZE_BYTES if is_modest else THREADS_AFTER_BYTES
    for chunk in iterator:
        digests.update(chunk)
        yield chunk
        # The next one may take long to arrive.
        del chunk
        if digests.size_bytes >= threads_after_bytes and not crowd.is_present():
            yield from _hashed_in_threads(iterator, digests)
            return


def _hashed_in_threads(chunks: Iterator[bytes], digests: Digests) -> Iterator[bytes]:
    with contextlib.ExitStack() as threads:
        updates = [threads.enter_context(_in_thread(one)) for one in digests.split_off_slow()]
        for chunk in chunks:
            for update in updates:
                update(chunk)
            digests.update(chunk)
            yield chunk


@contextlib.contextmanager
def _in_thread(update: Update) -> Iterator[Update]:
    """Yield a function that queues chunks for `update`; leaving waits until all are done."""
    waiting: queue.Queue[bytes | None] = queue.Queue(QUEUED_CHUNKS_MAX)

    def work() -> None:
        for chunk in iter(waiting.get, None):
            update(chunk)

    thread = threading.Thread(target=work, name="hash", daemon=True)
    thread.start()
    try:
        yield waiting.put
    finally:
        waiting.put(None)
        thread.join()
