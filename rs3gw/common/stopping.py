"""Whether this process was asked to stop; long jobs check it between two steps."""

import signal
import threading
from types import FrameType

from rs3gw.common import process_state

# Python runs signal handlers only in the main thread, which does not wake up if the kernel delivers
# the signal to another one.
POLL_SECONDS = 1.0
# The longest that a node takes to stop. The systemd units, compose and the chart wait as long.
NODE_SECONDS_MAX = 600
# Within that time, first the running requests and then the worker's tasks get so long to end.
REQUESTS_SECONDS_MAX, TASKS_SECONDS_MAX = 540, 30
_stop_requested = process_state.resettable(threading.Event())


def begin() -> None:
    """Ask all long jobs of this process to stop."""
    _stop_requested.set()


def is_stopping() -> bool:
    return _stop_requested.is_set()


class StopSignals:
    """The first SIGTERM or SIGINT sets `asked` for a graceful stop; the second sets `forced`."""

    def __init__(self) -> None:
        self.asked = threading.Event()
        self.forced = threading.Event()

    def install(self) -> None:
        """Install the signal handlers; call it in the main thread."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self.receive)

    def receive(self, number: int = signal.SIGTERM, frame: FrameType | None = None) -> None:
        (self.forced if self.asked.is_set() else self.asked).set()

    def wait(self) -> None:
        """Wait until the process is asked to stop."""
        while not self.asked.wait(POLL_SECONDS):
            pass
