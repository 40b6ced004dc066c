"""The only file that reads a clock or waits.

Everything that decides takes `now` as an argument; the edges of the program read it here,
so that a test can set the time.
"""

import time
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

# Wall-clock seconds since 1970-01-01 UTC.
now = time.time
# The wall clock as an aware datetime.
utcnow: Callable[[], datetime] = partial(datetime.now, UTC)
# Seconds of a clock that never steps back; only differences have a meaning.
monotonic = time.monotonic
# Blocks the calling thread for so many seconds.
sleep = time.sleep


def now_ms() -> int:
    """Return wall-clock milliseconds since 1970-01-01 UTC."""
    return time.time_ns() // 1_000_000


def uptime_ms() -> int:
    """Return the milliseconds since this machine has booted, including those that it slept."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def boot_id() -> str:
    """Return a text that changes when this machine boots; "" if the system hides it."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    except OSError:
        return ""


def from_ms(milliseconds: int) -> datetime:
    """Return the aware UTC datetime that lies `milliseconds` after 1970-01-01."""
    return datetime.fromtimestamp(milliseconds / 1000, UTC)


def to_ms(moment: datetime) -> int:
    """Return the whole milliseconds from 1970-01-01 to an aware datetime; undoes `from_ms`."""
    return round(moment.timestamp() * 1000)
