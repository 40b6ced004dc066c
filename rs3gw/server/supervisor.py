"""The main process of `rs3gw serve`: it forks the worker and the web processes.

It has loaded the code and opened the ports, so a new process starts at once and shares most
of its memory. Threads and database connections do not survive a fork, so the supervisor has none.
"""

import contextlib
import ctypes
import gc
import logging
import os
import signal
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from multiprocessing.connection import Connection, Pipe, wait

from rs3gw.common import clock, shared_state, stopping
from rs3gw.common.background_tasks import worker_exits
from rs3gw.server import free_memory

logger = logging.getLogger(__name__)
RESTART_SECONDS_MIN = 2.0
# How long a child that has ended its work may take to exit.
EXIT_SECONDS_MAX = 10
# Tells a web process not to wait for its requests. A second SIGTERM cannot say that: systemd
# signals all processes of a service, and then the supervisor does it again.
FORCE_STOP = signal.SIGUSR1
_RESTART = signal.SIGUSR2
_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD, FORCE_STOP, _RESTART)
_PR_SET_PDEATHSIG, _PR_SET_NAME = 1, 15
_libc = ctypes.CDLL(None)
_is_stopping = shared_state.shared_integers()
# The name of the child that runs the background tasks.
WORKER = "worker"


def die_with_parent() -> None:
    """Make the kernel kill this process when its parent thread ends; also for `preexec_fn`."""
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def fork() -> int:
    """Fork a child that does not outlive this process; return its id, and 0 in the child."""
    sys.stdout.flush()
    sys.stderr.flush()
    parent, child = os.getpid(), os.fork()
    if not child:
        die_with_parent()
        if os.getppid() != parent:
            os._exit(1)
    return child


def unblock_signals() -> None:
    """Unblock signals; a child calls this after it has set its handlers."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)


def ask_for_restart() -> None:
    """From a child, ask the supervisor to kill all children and to restart the node."""
    os.kill(os.getppid(), _RESTART)


def is_node_stopping() -> bool:
    """Return whether the supervisor was asked to stop, and not only one of its children."""
    return bool(_is_stopping[0])


@dataclass(slots=True)
class Child:
    """A process that is kept running. The worker stops last: it sends the last writes."""

    name: str
    run: Callable[[], object]
    is_web: bool = True
    pid: int = 0
    start_at: float = 0.0
    pipe: Connection | None = None

    def record_exit(self) -> None:
        """Note that the process has exited or could not start, to detect a worker's crash loop."""
        if self.name == WORKER:
            worker_exits.record()


class Supervisor:
    def __init__(self, children: Sequence[Child], *, on_hangup: Callable[[], None]) -> None:
        self._children = children
        self._on_hangup = on_hangup
        self.must_restart = False
        self._signals, signalled = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(signalled)
        for number in _SIGNALS:
            signal.signal(number, lambda *_: None)

    def run(self) -> None:
        """Keep the children running until SIGTERM or SIGINT, or until one asks for a restart."""
        # Otherwise the garbage collector of each child writes to the pages that they share.
        gc.freeze()
        free_memory.release()
        # Collect the exit status of the children that ran the start, for which nobody has waited.
        self._reap()
        while not is_node_stopping() and not self.must_restart:
            for child in self._children:
                if not child.pid and child.start_at <= clock.monotonic():
                    self._start(child)
            starts = [child.start_at for child in self._children if not child.pid]
            self._wait(min(starts) - clock.monotonic() if starts else None)

    def stop(self) -> None:
        """Stop the web processes, then the worker; kill those that overrun their time."""
        for is_web in (True, False):
            work_seconds = stopping.REQUESTS_SECONDS_MAX if is_web else stopping.TASKS_SECONDS_MAX
            deadline = clock.monotonic() + work_seconds + EXIT_SECONDS_MAX
            self._send(signal.SIGTERM, is_web=is_web)
            while self._running(is_web=is_web) and clock.monotonic() < deadline:
                self._wait(deadline - clock.monotonic())
            self._send(signal.SIGKILL, is_web=is_web)

    def _start(self, child: Child) -> None:
        child.start_at = clock.monotonic() + RESTART_SECONDS_MIN
        ours, theirs = Pipe()
        signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
        try:
            child.pid = fork()
        except OSError:
            logger.exception("process %r cannot be started", child.name)
            child.record_exit()
        else:
            if not child.pid:
                signal.set_wakeup_fd(-1)
                for number in _SIGNALS:
                    signal.signal(number, signal.SIG_DFL)
                _libc.prctl(_PR_SET_NAME, f"rs3gw {child.name}".encode())
                shared_state.connect(theirs)
                child.run()
                sys.exit()
            child.pipe = ours
        unblock_signals()
        theirs.close()

    def _wait(self, seconds: float | None) -> None:
        """Wait for signals and for calls of the children, and handle them."""
        ready = wait([self._signals, *(c.pipe for c in self._children if c.pipe)], seconds)
        for child in self._children:
            if child.pipe is not None and child.pipe in ready:
                try:
                    shared_state.handle_call(child.pipe)
                except EOFError, OSError:
                    child.pipe = None
        for number in os.read(self._signals, 256) if self._signals in ready else b"":
            if number == signal.SIGCHLD:
                self._reap()
            elif number == signal.SIGHUP:
                self._on_hangup()
                self._send(signal.SIGHUP)
            elif number == _RESTART:
                self.must_restart = not is_node_stopping()
                for is_web in (True, False) if self.must_restart else ():
                    self._send(signal.SIGKILL, is_web=is_web)
            elif is_node_stopping():
                self._send(FORCE_STOP)
            else:
                _is_stopping[0] = True

    def _reap(self) -> None:
        with contextlib.suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                for child in [child for child in self._children if child.pid == ended[0]]:
                    child.pid, child.pipe = 0, None
                    if not is_node_stopping() and not self.must_restart:
                        child.record_exit()
                        status = os.waitstatus_to_exitcode(ended[1])
                        logger.warning(
                            "process %r exited with status %d; restarting it", child.name, status
                        )

    def _running(self, *, is_web: bool) -> list[int]:
        return [child.pid for child in self._children if child.pid and child.is_web == is_web]

    def _send(self, number: int, *, is_web: bool = True) -> None:
        for pid in self._running(is_web=is_web):
            os.kill(pid, number)
