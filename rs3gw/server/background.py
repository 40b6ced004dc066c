"""Prepares a process for background work, under `rs3gw worker` or under `celery`."""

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
from rs3gw.server.broker import EmbeddedBroker
from rs3gw.start import starting
from rs3gw.start.core.evidence import Way


@cache
def prepare() -> EmbeddedBroker | None:
    """Wait until the node has joined and is migrated; start and return its embedded broker.

    Raises:
        Rs3gwError: The web process has not prepared the node in time, or cannot.
    """
    # A supervisor has started the node before it forked this worker.
    if not shared_state.has_supervisor():
        starting.start(Way.WORK)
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
    """Check the objects from MinIO's drives if the node that took them over is gone.

    A node that has the drives starts that check itself, before it serves.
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
    """Like `prepare`, for the `celery` command, which would log a refusal and then go on."""
    try:
        prepare()
    except Rs3gwError as error:
        sys.exit(f"rs3gw: {error.message}")


def _prepare_worker(**_: Any) -> None:
    prepare_or_exit()
    status_socket.serve(status_socket.Role.CONSUMER)


def _stop(**_: Any) -> None:
    stopping.begin()
