"""Notices a jump of the wall clock before a request or a task works with the new time."""

import logging
import math
import threading

from rs3gw.common import clock, process_state
from rs3gw.common.background_tasks import published_values
from rs3gw.common.slots import Slot

logger = logging.getLogger(__name__)
JUMP_SECONDS_MIN = 1.0
# After a smaller step back, times in memory are soon right again.
FORGET_SECONDS_MIN = 30.0
# Called outside of transactions, at the first check of a process and after each jump.
on_jump: Slot[[], None] = Slot()
# Called before `on_jump` if the clock has leapt ahead, as when a snapshot with memory was resumed.
on_leap: Slot[[], None] = Slot()
LEAP_SECONDS_MIN = 60.0
_lock = threading.Lock()
# The wall clock minus the monotonic one; empty in a process that does not watch.
_offset: list[float] = process_state.resettable([])


def start_watching() -> None:
    """Turn `check` on. Servers and workers do; a command may run with another clock than theirs."""
    _offset[:] = [-math.inf]


def check() -> None:
    """Handle a jump, or wait until another thread has. Without one, this only reads two clocks."""
    if not _offset or abs(clock.now() - clock.monotonic() - _offset[0]) < JUMP_SECONDS_MIN:
        return
    with _lock:
        offset = clock.now() - clock.monotonic()
        if abs(offset - _offset[0]) < JUMP_SECONDS_MIN:
            return
        if _offset[0] - offset > FORGET_SECONDS_MIN:
            published_values.forget_all()
        try:
            if LEAP_SECONDS_MIN < offset - _offset[0] < math.inf:
                on_leap()
            on_jump()
        except Exception:
            # Requests must go on, for example on a full disk. A background task tries again.
            logger.exception("cannot check whether the clock has jumped")
        _offset[0] = offset
