"""Wakes the workers that wait at their lanes as soon as any process has added to the log.

They hold a named pipe open for reading. When a writer opens and closes it, the kernel wakes all of
them. Nothing is ever written, so nobody can block. Without the pipe, waiting is sleeping.
"""

import contextlib
import os
import select
from collections.abc import Callable
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock

# A worker on another machine is not woken, and sees new events after this time.
POLL_SECONDS = 0.1


def wake(shard: int) -> None:
    """Wake the workers that wait for a shard; opening fails at once if there are none."""
    with contextlib.suppress(OSError):
        os.close(os.open(f"{settings.RS3GW_DATA_DIR}/run/log-{shard}", os.O_WRONLY | os.O_NONBLOCK))


def wait_until(has_grown: Callable[[], bool], shard: int, seconds_max: float) -> bool:
    """Wait until a shard of the log has grown; return False if the time runs out first."""
    path, ends_at = f"{settings.RS3GW_DATA_DIR}/run/log-{shard}", clock.monotonic() + seconds_max
    while clock.monotonic() < ends_at:
        # The pipe is opened before the log is checked, so no change falls in between.
        pipe = _open(path)
        try:
            if has_grown():
                return True
            poller = select.poll()
            if pipe is not None:
                poller.register(pipe, select.POLLIN)
            poller.poll(POLL_SECONDS * 1000)
        finally:
            if pipe is not None:
                os.close(pipe)
    return False


def _open(path: str) -> int | None:
    with contextlib.suppress(OSError):
        if not Path(path).is_fifo():
            Path(path).parent.mkdir(mode=0o700, exist_ok=True)
            os.mkfifo(path, 0o600)
        return os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    return None
