"""Wakes the worker with Celery messages, and names the tasks and queues of replication.

After a commit, the doorbell tells the worker which lanes have new events. It sends from a thread of
its own, so a slow or dead broker never delays a write. Messages may be lost: the sweep finds lanes
that nobody was told about.
"""

import logging
import threading
from collections.abc import Callable
from functools import cache

from celery import current_app

from replication.log import lanes, wakeup
from rs3gw.common import clock
from rs3gw.common.database import release_connections

QUEUE_REPLICATE = "replicate"
QUEUE_CARRY = "carry"
QUEUE_MAINTAIN = "maintain"
TASK_DRAIN_LANE = "replication.tasks.drain_lane"
TASK_CARRY = "replication.tasks.carry"
TASK_SWEEP = "replication.tasks.sweep"
TASK_TRIM_LOG = "replication.tasks.trim_log"
TASK_CLOSE_GAPS = "replication.tasks.close_gaps"
TASK_CANARIES = "replication.tasks.send_canaries"
TASK_COMPARE = "replication.tasks.compare"
TASK_FORGET = "replication.tasks.forget"
TASK_TIDY = "replication.tasks.tidy"
TASK_HEAL = "replication.tasks.heal"
TASK_SCRUB = "replication.tasks.scrub"
TASK_WORK_ON_JOBS = "replication.tasks.work_on_jobs"
TASK_TAKE_HISTORY = "replication.tasks.take_history"
TASK_LOOK_AGAIN = "replication.tasks.look_again"
logger = logging.getLogger(__name__)
REST_SECONDS = 0.02
FAILURE_REST_SECONDS = 1.0
EXPIRES_SECONDS = 5


class Doorbell:
    """Collects calls and sends at most one message per `REST_SECONDS`."""

    def __init__(self) -> None:
        self._shards: set[int] = set()
        self._for_members = False
        self._rung = threading.Event()
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None
        self._is_failing = False

    def ring(self, shard: int, *, regions_only: bool = False) -> None:
        """Announce that a shard of the log has new events; return at once.

        Args:
            regions_only: The members have the events already.
        """
        wakeup.wake(shard)
        with self._lock:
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
            clock.sleep(FAILURE_REST_SECONDS if self._is_failing else REST_SECONDS)

    def _send(self, shards: list[int], *, for_members: bool) -> None:
        try:
            for lane_id in lanes.grown_lane_ids(shards, for_members=for_members):
                current_app.send_task(
                    TASK_DRAIN_LANE,
                    kwargs={"lane_id": lane_id},
                    queue=QUEUE_REPLICATE,
                    expires=EXPIRES_SECONDS,
                    ignore_result=True,
                    retry=False,
                )
        except Exception as error:  # noqa: BLE001  (the broker may be down in many ways)
            if not self._is_failing:
                logger.warning(
                    "the broker does not answer; lanes are woken by the sweep: %s", error
                )
            self._is_failing = True
        else:
            self._is_failing = False
        finally:
            release_connections()


doorbell = Doorbell()


@cache
def ringer(shard: int) -> Callable[[], None]:
    """Return the same function for all writes to a shard, so that a commit rings once."""
    return lambda: doorbell.ring(shard)
