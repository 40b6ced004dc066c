"""Runs a worker's own messages in its own threads while the broker does not take them.

The scheduled tasks find all waiting work, and need no broker. So with this, nothing does.
"""

import logging
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from rs3gw.common import clock
from rs3gw.common.background_tasks import declarations, message_threads
from rs3gw.common.background_tasks.declarations import Declaration, Queue
from rs3gw.common.logs import request_ids

logger = logging.getLogger(__name__)
# A dead broker takes seconds to fail, so it is not asked again for this long.
RETRY_SECONDS = 30.0
# Further messages are dropped; a scheduled task sends them again.
WAITING_MAX = 1000


class BrokerFallback:
    """Its threads start at the first failure. Large bodies have their own, as with a broker."""

    def __init__(self, threads: int, carry_threads: int) -> None:
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix="fallback")
        self._carry_threads = ThreadPoolExecutor(carry_threads, thread_name_prefix="fallback-carry")
        self._waiting: set[str] = set()
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._retry_at = 0.0

    def send(
        self,
        publish: Callable[[], Any],
        task: Any,
        arguments: Mapping[str, Any],
        delay_seconds: float,
    ) -> Any:
        """Publish the message for a Celery task, or else queue the task in this process."""
        if clock.monotonic() >= self._retry_at:
            try:
                result = publish()
            except Exception as error:  # noqa: BLE001  (the broker may be down in many ways)
                if not self._retry_at:
                    logger.warning("the broker fails, so this worker does without it: %s", error)
                self._retry_at = clock.monotonic() + RETRY_SECONDS
            else:
                self._retry_at = 0.0
                return result
        declared = declarations.find(task.name) or Declaration(name=task.name, description="")
        threads = self._carry_threads if declared.queue is Queue.CARRY else self._threads
        message = f"{task.name} {sorted(arguments.items())}"
        with self._lock:
            has_room = len(self._waiting) < WAITING_MAX and not self._stopping.is_set()
            if has_room and message not in self._waiting:
                self._waiting.add(message)
                work = partial(task, **arguments)
                threads.submit(self._run, message, declared, work, delay_seconds)
        return None

    def stop(self) -> None:
        """Start no further task, and wait for the running ones."""
        with self._lock:
            self._stopping.set()
        self._threads.shutdown()
        self._carry_threads.shutdown()

    def _run(
        self, message: str, task: Declaration, work: Callable[[], object], delay_seconds: float
    ) -> None:
        if self._stopping.wait(delay_seconds):
            return
        self._waiting.discard(message)
        request_ids.begin(task=task.name)
        try:
            message_threads.run(task, work)
        except Exception:
            logger.exception("%s failed", task.name)
        finally:
            request_ids.end()
