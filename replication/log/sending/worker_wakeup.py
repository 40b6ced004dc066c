"""Wakes the workers when the log grows.

After a commit, the notifier queues a task for each lane with new events. It sends from a separate
thread, so a slow or dead broker never delays a write. Messages may be lost: the sweep finds every
lane with waiting events.

A web process may have been forked a moment ago, and its first message to the broker would cost it
200 ms of imports. So it writes the ids of the lanes to a named pipe, and a thread of the worker,
the relay, queues the tasks. Without a worker on this machine it queues them itself.

Workers that already wait at a lane hold a named pipe open for reading. When a writer opens and
closes it, the kernel wakes all of them. Nothing is written to it, so nobody can block.
"""

import contextlib
import logging
import os
import select
import struct
import threading
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from pathlib import Path

from celery import current_app
from django.conf import settings

from replication.log.sending import lanes
from rs3gw.common import clock
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.database import release_connections
from rs3gw.common.environment.socket_directory import socket_directory

TASK_DRAIN_LANE = "replication.tasks.drain_lane"
TASK_CARRY = "replication.tasks.carry"
logger = logging.getLogger(__name__)
PAUSE_SECONDS = 0.02
FAILURE_PAUSE_SECONDS = 1.0
EXPIRES_SECONDS = 5
# How long it is believed that no lane leads to another region. The sweep starts a new one.
NO_REGIONS_SECONDS = 0.25
# A worker on another machine is not woken, and sees new events after this time.
POLL_SECONDS = 0.1
_LANE_ID = struct.Struct("q")
RELAY_READ_BYTES = 512 * _LANE_ID.size


class WorkerNotifier:
    """Coalesces notifications into at most one message per `PAUSE_SECONDS`."""

    def __init__(self) -> None:
        self._shards: set[int] = set()
        self._for_members = False
        self._rung = threading.Event()
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None
        self._is_failing = False
        self._no_regions_until = 0.0
        self._has_relay = False

    def notify(self, shard: int, *, regions_only: bool = False) -> None:
        """Announce that a shard of the log has new events; return at once.

        Args:
            regions_only: The members have the events already.
        """
        if regions_only and clock.monotonic() < self._no_regions_until:
            return
        wake_workers(shard)
        with self._lock:
            if shard in self._shards and (regions_only or self._for_members):
                return
            self._shards.add(shard)
            self._for_members = self._for_members or not regions_only
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._loop, name="doorbell", daemon=True)
                self._thread.start()
        self._rung.set()

    def _loop(self) -> None:
        while True:
            self._rung.wait()
            self._rung.clear()
            with self._lock:
                shards, self._shards = self._shards, set()
                for_members, self._for_members = self._for_members, False
            if shards:
                self._send(sorted(shards), for_members=for_members)
            clock.sleep(FAILURE_PAUSE_SECONDS if self._is_failing else PAUSE_SECONDS)

    def _send(self, shards: list[int], *, for_members: bool) -> None:
        with self._logging_failure():
            if not for_members and not lanes.has_region_lanes():
                self._no_regions_until = clock.monotonic() + NO_REGIONS_SECONDS
                return
            lane_ids = lanes.waiting_lane_ids(shards, for_members=for_members)
            if lane_ids and not _write_to_relay(lane_ids):
                _queue_drain_tasks(lane_ids)

    def start_relay(self) -> None:
        """Queue the tasks for the other processes of this node from now on; for a worker."""
        with self._lock:
            if self._has_relay:
                return
            # Open for writing too: otherwise the pipe would report its end after each sender.
            pipe = _open_fifo(_relay_path(), os.O_RDWR)
            self._has_relay = pipe is not None
        if pipe is not None:
            threading.Thread(target=self._relay, args=[pipe], name="relay", daemon=True).start()

    def _relay(self, pipe: int) -> None:
        while True:
            # Each write is one id, so a read never ends in the middle of one.
            data = os.read(pipe, RELAY_READ_BYTES)
            with self._logging_failure():
                _queue_drain_tasks({lane_id for (lane_id,) in _LANE_ID.iter_unpack(data)})
            if self._is_failing:
                clock.sleep(FAILURE_PAUSE_SECONDS)

    @contextlib.contextmanager
    def _logging_failure(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001  (the broker may be down in many ways)
            if not self._is_failing:
                logger.warning(
                    "the broker does not answer; the periodic sweep starts the lanes instead: %s",
                    error,
                )
            self._is_failing = True
        else:
            self._is_failing = False
        finally:
            release_connections()


def _queue_drain_tasks(lane_ids: Iterable[int]) -> None:
    for lane_id in lane_ids:
        current_app.send_task(
            TASK_DRAIN_LANE,
            kwargs={"lane_id": lane_id},
            queue=Queue.REPLICATE.value,
            expires=EXPIRES_SECONDS,
            ignore_result=True,
            retry=False,
        )


def _pipe_path(name: str) -> str:
    return f"{socket_directory(settings.RS3GW_DATA_DIR)}/{name}"


def _relay_path() -> str:
    return _pipe_path("waiting-lanes")


def _write_to_relay(lane_ids: Iterable[int]) -> bool:
    """Pass lanes to a worker on this machine; return False if none runs or its pipe is full."""
    try:
        pipe = os.open(_relay_path(), os.O_WRONLY | os.O_NONBLOCK)
        try:
            for lane_id in lane_ids:
                os.write(pipe, _LANE_ID.pack(lane_id))
        finally:
            os.close(pipe)
    except OSError:
        return False
    return True


notifier = WorkerNotifier()


@cache
def notify_callback(shard: int) -> Callable[[], None]:
    """Return the same callback for all writes to a shard, so that a commit notifies once."""
    return lambda: notifier.notify(shard)


def wake_workers(shard: int) -> None:
    """Wake the workers that wait for a shard; opening fails at once if there are none."""
    with contextlib.suppress(OSError):
        os.close(os.open(_pipe_path(f"log-{shard}"), os.O_WRONLY | os.O_NONBLOCK))


def wait_for_log_growth(
    has_grown: Callable[[], bool],
    shard: int,
    seconds_max: float,
    poll_seconds: float = POLL_SECONDS,
) -> bool:
    """Wait until a shard of the log has grown; return False if the time runs out first."""
    path, ends_at = _pipe_path(f"log-{shard}"), clock.monotonic() + seconds_max
    while clock.monotonic() < ends_at:
        # The pipe is opened before the log is checked, so no change falls in between.
        pipe = _open_fifo(path, os.O_RDONLY | os.O_NONBLOCK)
        try:
            if has_grown():
                return True
            poller = select.poll()
            if pipe is not None:
                poller.register(pipe, select.POLLIN)
            poller.poll(poll_seconds * 1000)
        finally:
            if pipe is not None:
                os.close(pipe)
    return False


def _open_fifo(path: str, flags: int) -> int | None:
    with contextlib.suppress(OSError):
        if not Path(path).is_fifo():
            Path(path).parent.mkdir(mode=0o700, exist_ok=True)
            os.mkfifo(path, 0o600)
        return os.open(path, flags)
    return None
