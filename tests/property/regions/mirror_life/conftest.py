"""Makes new lives of a mirror."""

import contextlib
import shutil
import socket
from datetime import timedelta

import pytest
from django.db import connection

from cluster import connections
from cluster.rpc import peer_threads
from cluster.services import worker_memory
from replication.log.visibility import promise_requests
from replication.regions.sync_status import canaries
from rs3gw.celery import NodeTask, app
from rs3gw.common import commit_detection
from rs3gw.common.background_tasks import status_socket
from rs3gw.common.cache import Expiring
from rs3gw.common.sqlite import lock_holds
from tests.property.regions.mirror_life import node_memory
from tests.property.regions.mirror_life.life import Life
from tests.property.regions.mirror_life.scheduled_nodes import TICK_SECONDS, Line, Node
from tests.property.regions.mirror_life.simulated_machine import Machine


@pytest.fixture
def small_limits(settings, tmp_path):
    """Settings with which a few small objects reach the limits, and a tick is one heartbeat."""
    settings.RS3GW_DATA_DIR = tmp_path
    settings.RS3GW_CLUSTER_ENABLED = True
    settings.RS3GW_REPLICATION_FACTOR = 0
    settings.RS3GW_INLINE_BODY_MAX_BYTES = 100
    settings.RS3GW_DELETE_GUARD_COUNT = 2
    settings.RS3GW_REGION_OUTBOX_MAX_AGE_SECONDS = 86_400
    for name, ticks in (
        ("GOSSIP_INTERVAL", 1),
        ("HEARTBEAT_INTERVAL", 1),
        ("HEARTBEAT_TIMEOUT", 3),
    ):
        setattr(settings, f"RS3GW_{name}_SECONDS", ticks * TICK_SECONDS)
        setattr(settings, f"RS3GW_{name}", timedelta(seconds=ticks * TICK_SECONDS))
    # A restore checks that nothing listens at the node's address.
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        settings.RS3GW_BIND_ADDR = f"127.0.0.1:{unused.getsockname()[1]}"
        yield


@pytest.fixture
def new_life(transactional_db, one_thread, small_limits, tmp_path):
    """A context manager that yields a `Life` whose mirror has just begun."""
    connection.ensure_connection()

    @contextlib.contextmanager
    def make():
        line, directory = Line(), tmp_path / "life"
        with pytest.MonkeyPatch.context() as patch, contextlib.ExitStack() as cleanup:
            Machine(patch)
            _run_on_nodes(patch, line)
            cleanup.callback(shutil.rmtree, directory)
            yield Life(line, directory, cleanup)

    return make


def _run_on_nodes(patch, line):
    def send_task(name, **options):
        Node.running.queue(name, **options)

    def count_hold(*_, has_changed_settings):
        if Node.running:
            Node.running.settings_changes += has_changed_settings

    patch.setattr(connections, "connect", line.connect)
    patch.setattr(peer_threads.threads, "submit", lambda _, work: work() or True)
    patch.setattr(status_socket, "is_role_running", lambda *_: True)
    patch.setattr(app, "send_task", send_task)
    patch.setattr(NodeTask, "apply_async", lambda task, **options: send_task(task.name, **options))
    patch.setattr(worker_memory, "WorkerMemory", lambda: Node.running.worker_memory())
    patch.setattr(commit_detection, "quiet_marker", lambda: Node.running.quiet_marker())
    patch.setattr(
        commit_detection, "quiet_settings_marker", lambda: Node.running.quiet_settings_marker()
    )
    patch.setattr(
        commit_detection, "settings_marker", lambda: Node.running and Node.running.settings_marker()
    )
    patch.setattr(lock_holds, "record", count_hold)
    # A thread closes its connection at its end, and that would delete the node's database.
    patch.setattr(connection, "close", lambda: None)
    # No thread renews promises, so the next request asks for them.
    patch.setattr(promise_requests, "renewer", type(promise_requests.renewer)())
    patch.setattr(Expiring, "get", node_memory.get_and_remember)
    # Nothing arrives while a request waits.
    patch.setattr(canaries, "GRACE_SECONDS", 0)
