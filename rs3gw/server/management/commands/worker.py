"""`manage.py worker`: the worker process of a node."""

import logging
import os
import threading
from collections.abc import Sequence
from typing import Any

from celery import Celery
from celery.worker import WorkController
from django.conf import settings
from django.core.management.base import CommandError
from kombu.asynchronous import set_event_loop

from rs3gw.celery import NodeApp, app, make_app
from rs3gw.common import clock, live_columns, stopping
from rs3gw.common.background_tasks import message_threads, status_socket
from rs3gw.common.background_tasks.broker_fallback import BrokerFallback
from rs3gw.common.background_tasks.declarations import Queue
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import operator_lines
from rs3gw.common.management_command import NodeCommand
from rs3gw.common.stopping import StopSignals
from rs3gw.server import background, free_memory
from rs3gw.server.beat import Beat

logger = logging.getLogger(__name__)
RESTART_SECONDS = 1.0
POLL_SECONDS = 0.05
_starting = threading.Lock()

TRANSFER_QUEUES = (Queue.REPLICATE.value, Queue.MAINTAIN.value)


class Command(NodeCommand):
    help = "Run the worker process of this node."
    requires_system_checks: list[str] = []

    def handle(self, *args: Any, **options: Any) -> None:
        """Run until SIGTERM or SIGINT; running tasks finish their current batch."""
        try:
            broker = background.prepare()
        except Rs3gwError as error:
            raise CommandError(error.message) from None
        fallback = BrokerFallback(settings.RS3GW_WORKER_THREADS, settings.RS3GW_CARRY_THREADS)
        NodeApp.fallback = fallback
        workers = [
            SupervisedWorker(app, list(TRANSFER_QUEUES), settings.RS3GW_WORKER_THREADS),
            SupervisedWorker(
                make_app("rs3gw-carry"), [Queue.CARRY.value], settings.RS3GW_CARRY_THREADS
            ),
        ]
        signals = StopSignals()
        signals.install()
        for worker in workers:
            worker.start()
        beat = Beat(app, settings.RS3GW_WORKER_THREADS)
        beat.start()
        status_socket.serve(status_socket.Role.SCHEDULER)
        free_memory.release_after_bursts()
        self.stdout.write(operator_lines.formatted("working"))
        self.stdout.flush()
        signals.wait()
        stopping.begin()
        has_ended = _stop([beat, fallback, *workers], signals.forced)
        if broker is not None:
            broker.stop()
        if not has_ended or message_threads.has_hanging_runs():
            # A task's threads would keep the process alive. The task runs again after the next
            # start.
            self.stdout.flush()
            os._exit(0)


def _stop(
    working: Sequence[Beat | BrokerFallback | SupervisedWorker], forced: threading.Event
) -> bool:
    """Let running tasks finish; return whether they did in time."""
    ended = threading.Event()

    def run() -> None:
        threads = [threading.Thread(target=each.stop, daemon=True) for each in working]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        message_threads.wait_for_runs_aside(stopping.TASKS_SECONDS_MAX)
        live_columns.write_all()
        ended.set()

    threading.Thread(target=run, daemon=True).start()
    deadline = clock.monotonic() + stopping.TASKS_SECONDS_MAX
    while not ended.wait(POLL_SECONDS):
        if forced.is_set() or clock.monotonic() > deadline:
            logger.warning(
                "stopped in the middle of a task, which will run again after the next start"
            )
            return False
    return True


class SupervisedWorker:
    """A Celery worker for some queues, restarted if it exits.

    Transfers and large bodies have one each, so that short tasks do not wait behind long ones.
    """

    def __init__(self, application: Celery, queues: list[str], threads: int) -> None:
        self._application = application
        self._queues = queues
        self._threads = threads
        self._stopping = threading.Event()
        self._controller: WorkController | None = None

    def start(self) -> None:
        name = f"worker-{self._queues[0]}"
        with _starting:
            self._controller = self._new_controller()
        threading.Thread(target=self._run, name=name, daemon=True).start()

    def stop(self) -> None:
        """Stop taking tasks; those under way end or are done again later."""
        self._stopping.set()
        if self._controller is not None:
            self._controller.stop()

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                assert self._controller is not None
                self._controller.start()
            except Exception:
                logger.exception("the worker of %s failed", self._queues)
            if not self._stopping.wait(RESTART_SECONDS):
                logger.warning("the worker of %s exited; restarting it", self._queues)
                with _starting:
                    self._controller = self._new_controller()

    def _new_controller(self) -> WorkController:
        # Celery takes over the event loop of this process when there is one; two workers on one
        # loop close each other's sockets.
        set_event_loop(None)
        return WorkController(
            app=self._application,
            hostname=f"{self._queues[0]}@{settings.RS3GW_BIND_ADDR}",
            pool="threads",
            concurrency=self._threads,
            queues=self._queues,
            without_gossip=True,
            without_mingle=True,
            without_heartbeat=True,
            loglevel="WARNING",
        )
