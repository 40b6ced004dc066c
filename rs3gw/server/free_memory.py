"""Tunes glibc's allocator: a busy process reuses freed memory, and returns it after a burst.

The node's processes call `keep_for_reuse` once at their start, and run `release_after_bursts` in
the background. With another C library than glibc, the allocator is left as it is.
"""

import ctypes
import gc
import threading
import time

from rs3gw.common import clock

# The length of the interval after which the background thread checks how busy the process was.
CHECK_SECONDS = 20.0
# An interval in which the process has used more processor time than this counts as busy.
BURST_SECONDS = 0.5
_libc = ctypes.CDLL(None)
# The numbers of the options M_TRIM_THRESHOLD, M_MMAP_THRESHOLD and M_ARENA_MAX of `mallopt(3)`.
_TRIM_THRESHOLD, _MMAP_THRESHOLD, _ARENA_MAX = -1, -3, -8


def keep_for_reuse() -> None:
    """Make glibc keep freed memory for reuse, in one heap that all threads share.

    Call this before the first thread starts, because by default glibc gives threads heaps of their
    own, which it can never shrink.

    By default, glibc also returns large buffers to the system as soon as they are freed. Erasure
    coding allocates such buffers for each stripe of an object, and getting them from the system
    again takes longer than the coding itself. With these options, buffers below 4 MiB come from the
    heap, and up to 64 MiB of free memory stay at the top of the heap.
    """
    if hasattr(_libc, "malloc_trim"):
        _libc.mallopt(_ARENA_MAX, 1)
        _libc.mallopt(_MMAP_THRESHOLD, 4 * 2**20)
        _libc.mallopt(_TRIM_THRESHOLD, 64 * 2**20)


def release() -> None:
    """Return the heap's free memory to the operating system, if the C library is glibc."""
    # Only glibc has `malloc_trim`.
    if hasattr(_libc, "malloc_trim"):
        _libc.malloc_trim(0)


def release_after_bursts() -> None:
    """Start a thread that returns free memory to the system, one interval after each busy interval.

    The thread does not wait for a quiet interval, because a node with steady clients never has one.
    When a quiet interval does follow a busy one, the thread also collects Python's garbage.
    """

    def watch() -> None:
        was_busy, used_seconds = True, time.process_time()
        while True:
            clock.sleep(CHECK_SECONDS)
            is_busy = time.process_time() - used_seconds > BURST_SECONDS
            if was_busy and not is_busy:
                # A full collection pauses all threads for a moment, so it waits for a quiet time.
                gc.collect()
            if was_busy:
                release()
            was_busy, used_seconds = is_busy, time.process_time()

    threading.Thread(target=watch, name="free-memory", daemon=True).start()
