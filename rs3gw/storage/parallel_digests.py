"""Computes the slowest hash of a large body in a second thread, while the first one receives it."""

import queue
import threading
from collections.abc import Callable, Generator, Iterable, Iterator

from rs3gw.storage.core.checksums import Digests

# Starting a thread does not pay for less.
THREAD_AFTER_BYTES = 2**20
QUEUED_CHUNKS_MAX = 4


def hashed(chunks: Iterable[bytes], digests: Digests) -> Generator[bytes, None, None]:
    """Yield chunks, and add them to the digests, which are complete when the iteration has ended.

    Close the generator if it is not read to its end.
    """
    iterator = iter(chunks)
    for chunk in iterator:
        digests.update(chunk)
        yield chunk
        if digests.size_bytes >= THREAD_AFTER_BYTES:
            yield from _hashed_in_two_threads(iterator, digests)
            return


def _hashed_in_two_threads(chunks: Iterator[bytes], digests: Digests) -> Iterator[bytes]:
    waiting: queue.Queue[bytes | None] = queue.Queue(QUEUED_CHUNKS_MAX)
    arguments = (waiting, digests.split_off_slowest())
    thread = threading.Thread(target=_update_all, args=arguments, name="hash", daemon=True)
    thread.start()
    try:
        for chunk in chunks:
            waiting.put(chunk)
            digests.update(chunk)
            yield chunk
    finally:
        waiting.put(None)
        thread.join()


def _update_all(waiting: queue.Queue[bytes | None], update: Callable[[bytes], None]) -> None:
    for chunk in iter(waiting.get, None):
        update(chunk)
