"""Prepares a process for background work, under `rs3gw worker` or under `celery`.

A node's web process creates and upgrades the node, and its worker runs the background tasks. So a
worker first waits for the web process. It then starts a message broker of its own, an embedded
Redis server, unless RS3GW_BROKER_URL names another broker.
"""

import sys
from functools import cache
from typing import Any

from celery.signals import worker_init, worker_shutting_down
from django.conf import settings

from cluster.rpc import member_streams
from replication.models import CopyJob, CopyKind
from rs3gw.common import live_columns, shared_state, stopping
from rs3gw.common.background_tasks import clock_jumps, status_socket
from rs3gw.common.environment.broker_url import redis_program
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import operator_lines
from rs3gw.server.broker import EmbeddedBroker
from rs3gw.start import starting
from rs3gw.start.core.evidence import StartCommand


@cache
def prepare() -> EmbeddedBroker | None:
    """Wait until the node is ready, start the worker's helpers, and start the embedded broker.

    Only the first call in a process does anything.

    Returns:
        The running broker; None if the settings name a broker, or no Redis program was found.

    Raises:
        Rs3gwError: The web process has not prepared the node in time, or cannot.
    """
    operator_lines.log_what_python_prints()
    # Under `rs3gw serve`, the main process has started the node before it forked this worker.
    if not shared_state.has_supervisor():
        starting.start(StartCommand.WORK)
    member_streams.enabled.set()
    clock_jumps.start_watching()
    live_columns.copy_from_other_processes()
    _check_takeover_of_another_node()
    program = redis_program()
    if settings.RS3GW_BROKER_URL or program is None:
        return None
    broker = EmbeddedBroker(settings.RS3GW_DATA_DIR, program)
    broker.start()
    return broker


def _check_takeover_of_another_node() -> None:
    """Start the check of the objects that another node has imported from MinIO's drives, if needed.

    The node that took those drives over may be gone. A node that has the drives starts that check
    itself, before it serves.
    """
    imports = CopyJob.objects.filter(kind=CopyKind.IMPORT, region="")
    if not settings.RS3GW_MINIO_DRIVES and imports.exists():
        from rs3gw.importing.takeover import recheck

        recheck.adopt_unrecorded_imports()
        recheck.start_if_needed()


def connect_celery_signals() -> None:
    """Hook into the start and shutdown of `celery -A rs3gw worker`."""
    worker_init.connect(_prepare_worker)
    worker_shutting_down.connect(_stop)


def prepare_or_exit() -> None:
    """Call `prepare`, and exit if it fails. Celery would only log the error and go on."""
    try:
        prepare()
    except Rs3gwError as error:
        sys.exit(f"rs3gw: {error.message}")


def _prepare_worker(**_: Any) -> None:
    """Prepare a Celery worker at its start, and open the socket that reports its status."""
    prepare_or_exit()
    status_socket.serve(status_socket.Role.CONSUMER)


def _stop(**_: Any) -> None:
    """Tell the running tasks that the process is shutting down."""
    stopping.begin()
