"""The main thread of a web process: asks for more processes under load, and ends its own without.

Python returns little memory to the system, and never unloads a module. So the last process ends
too if it has grown, once a fresh fork of the supervisor has taken over its connections.
"""

import contextlib
import mmap
import os
import select
import signal
import time
from pathlib import Path

from django.conf import settings

from replication.repair import catch_up
from rs3gw.common import clock, shared_state
from rs3gw.common.environment.cpu_cores import Affinity
from rs3gw.common.stopping import StopSignals
from rs3gw.server import app, first_buckets, supervisor
from rs3gw.server.http import HttpServer
from rs3gw.server.process_load import LONG_SECONDS, ProcessLoad, Sample

SAMPLE_SECONDS = 0.125
# Without a further call from a listener, the thread sleeps after this many samples.
SAMPLES_PER_WAKEUP = 3
GROWTH_BYTES_MAX = 10 * 2**20
RETRY_SECONDS = 0.5
# No process ends while another one is overloaded.
_overloaded_at_ms = shared_state.shared_integers()


def _private_bytes() -> int:
    """Return the resident memory that no file backs; copying a shared page does not change it."""
    with contextlib.suppress(OSError):
        _, resident, of_files, *_ = Path("/proc/self/statm").read_bytes().split()
        return (int(resident) - int(of_files)) * mmap.PAGESIZE
    return 0


class ProcessScaler:
    """Samples the load while there is some, and sleeps without a timeout while there is none."""

    def __init__(self, number: int, server: HttpServer, signals: StopSignals) -> None:
        self._number, self._server, self._signals = number, server, signals
        self._affinity = Affinity(supervisor.pool_at_fork.wanted[number])
        self._affinity_at = 0.0
        self._load = ProcessLoad(Sample(at=clock.monotonic(), processor_seconds=0.0))
        self._start_bytes = _private_bytes()
        # The quiet time before its replacement; None until the process has grown.
        self._replace_after_seconds: float | None = None
        self._is_ending = False
        self._wakeups, self._waker = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(self._waker, warn_on_full_buffer=False)
        server.call_on_activity(self._wake)

    def run(self) -> bool:
        """Return True when the process has ended its work, and False when it is asked to stop."""
        poller = select.poll()
        poller.register(self._wakeups, select.POLLIN)
        samples_left = SAMPLES_PER_WAKEUP
        while not self._signals.asked.is_set():
            with contextlib.suppress(BlockingIOError):
                os.read(self._wakeups, 4096)
                samples_left = SAMPLES_PER_WAKEUP
            self._server.rearm_activity()
            sleep_seconds: float | None = RETRY_SECONDS
            with contextlib.suppress(shared_state.SupervisorTimeout):
                sleep_seconds = self._step()
            if self._is_ending and self._server.hand_over_all():
                return True
            samples_left -= 1
            if samples_left > 0 or clock.monotonic() - self._load.worked_at < 2 * LONG_SECONDS:
                clock.sleep(SAMPLE_SECONDS)
            elif not self._signals.asked.is_set():
                self._affinity.release()
                self._server.rest()
                poller.poll(None if sleep_seconds is None else sleep_seconds * 1000)
        return False

    def _wake(self) -> None:
        with contextlib.suppress(BlockingIOError):
            os.write(self._waker, b"\0")

    def _step(self) -> float | None:
        """Act on a new sample; return the seconds until the next step of an idle process."""
        listeners, now = self._server.listeners, clock.monotonic()
        if settings.RS3GW_HOME_CORE and now >= self._affinity_at:
            self._affinity_at = now + Affinity.INTERVAL_SECONDS
            self._affinity.rebalance(sum(listener.answered_count for listener in listeners))
        if not settings.RS3GW_WEB_PROCESSES_SCALE:
            return None
        if self._is_ending:
            return RETRY_SECONDS
        active_counts = {listener: listener.publish_activity() for listener in listeners}
        busiest = max(listeners, key=active_counts.__getitem__)
        self._load.add(
            Sample(
                at=now,
                processor_seconds=time.process_time(),
                active_connections=active_counts[busiest],
                is_crowded=any(listener.is_crowded for listener in listeners),
                client_requests=app.ClientRequests.count,
            )
        )
        if self._load.is_overloaded:
            _overloaded_at_ms[0] = int(now * 1000)
            has_room = len(self._server.accepting()) < settings.RS3GW_WEB_PROCESSES
            # Long requests cannot move, so one spare process is enough for them.
            if has_room and not busiest.has_unused_process:
                supervisor.pool.add_process(is_node_ready=not catch_up.not_ready_reason())
        if now - self._load.worked_at < 2 * LONG_SECONDS:
            for listener in listeners:
                listener.spread_connections()
        return self._end_if_quiet(now)

    def _end_if_quiet(self, now: float) -> float | None:
        quiet_seconds = settings.RS3GW_WEB_QUIET_SECONDS
        needed_at = max(self._load.worked_at, _overloaded_at_ms[0] / 1000)
        if (left_seconds := needed_at + quiet_seconds - now) > 0:
            return float(left_seconds)
        if first_buckets.is_creating():
            return float(quiet_seconds)
        accepting = self._server.accepting()
        if len(accepting) > settings.RS3GW_WEB_PROCESSES_MIN:
            self._is_ending = supervisor.pool.request_end(self._number, accepting)
            return RETRY_SECONDS
        if self._replace_after_seconds is None:
            if _private_bytes() - self._start_bytes < GROWTH_BYTES_MAX:
                return None
            factor = supervisor.pool.replacement_delay_factor(now)
            self._replace_after_seconds = quiet_seconds * factor
        if (left_seconds := self._load.used_at + self._replace_after_seconds - now) > 0:
            return float(left_seconds)
        supervisor.pool.add_replacement(now, is_node_ready=not catch_up.not_ready_reason())
        return RETRY_SECONDS
