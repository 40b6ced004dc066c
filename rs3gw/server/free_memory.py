"""Returns the memory that a burst of work has left unused to the system."""

import ctypes
import gc
import threading
import time

from rs3gw.common import clock

CHECK_SECONDS = 20.0
# An interval with more processor time than this is part of a burst.
BURST_SECONDS = 0.5
_libc = ctypes.CDLL(None)


def release() -> None:
    # Only the GNU C library has this function.
    if hasattr(_libc, "malloc_trim"):
        _libc.malloc_trim(0)


def release_after_bursts() -> None:
    """Start a thread that releases memory in the first quiet interval after a busy one."""

    def watch() -> None:
        was_busy, used_seconds = True, time.process_time()
        while True:
            clock.sleep(CHECK_SECONDS)
            is_busy = time.process_time() - used_seconds > BURST_SECONDS
            if was_busy and not is_busy:
                gc.collect()
                release()
            was_busy, used_seconds = is_busy, time.process_time()

    threading.Thread(target=watch, name="free-memory", daemon=True).start()
