"""Lets a busy process use its freed memory again, and returns it to the system after a burst."""

import ctypes
import gc
import threading
import time

from rs3gw.common import clock

CHECK_SECONDS = 20.0
# An interval with more processor time than this is part of a burst.
BURST_SECONDS = 0.5
_libc = ctypes.CDLL(None)
# The options of `mallopt`.
_TRIM_THRESHOLD, _MMAP_THRESHOLD, _ARENA_MAX = -1, -3, -8


def keep_for_reuse() -> None:
    """Call it before the first thread starts.

    By default, the C library gives the buffers of each stripe back to the system, and to get them
    again takes longer than to code them. It also gives threads heaps that it can never shrink.
    """
    if hasattr(_libc, "malloc_trim"):
        _libc.mallopt(_ARENA_MAX, 1)
        _libc.mallopt(_MMAP_THRESHOLD, 4 * 2**20)
        _libc.mallopt(_TRIM_THRESHOLD, 64 * 2**20)


def release() -> None:
    # Only the GNU C library has this function.
    if hasattr(_libc, "malloc_trim"):
        _libc.malloc_trim(0)


def release_after_bursts() -> None:
    """Start a thread that releases memory after each busy interval.

    It does not wait for a quiet one, which a node with steady clients never has.
    """

    def watch() -> None:
        was_busy, used_seconds = True, time.process_time()
        while True:
            clock.sleep(CHECK_SECONDS)
            is_busy = time.process_time() - used_seconds > BURST_SECONDS
            if was_busy and not is_busy:
                # This stops all threads for a moment.
                gc.collect()
            if was_busy:
                release()
            was_busy, used_seconds = is_busy, time.process_time()

    threading.Thread(target=watch, name="free-memory", daemon=True).start()
