"""Loads rs3gw once, and runs its commands in forks of that process, each with its own settings.

Three things differ from a real node, all for speed: web and worker are one process without a
broker, most frequent tasks run every 10 to 60 seconds, and empty tables come from a copy.
"""

import gc
import os
import pkgutil
import secrets
import sqlite3
import sys
import tempfile
from contextlib import closing
from functools import partial
from importlib import import_module

import botocore.compat
import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection, connections
from django.urls import get_resolver
from django.utils import timezone
from django.utils.functional import empty

from rs3gw.__main__ import main
from rs3gw.common import clock
from tests.life.simulated.timeline import timeline, utcnow
from tests.life.world.hardware import own_host

TICK_SECONDS = 10
# A body needs many rounds of these to reach its final form.
AT_FULL_SPEED = ("replication.tasks.count_copies", "replication.tasks.run_disk_jobs")
SETTINGS = {
    "RS3GW_GOSSIP_INTERVAL": f"{TICK_SECONDS}s",
    "RS3GW_HEARTBEAT_INTERVAL": f"{TICK_SECONDS}s",
    "RS3GW_HEARTBEAT_TIMEOUT": f"{3 * TICK_SECONDS}s",
    "RS3GW_LAG_TARGET": f"{6 * TICK_SECONDS}s",
    "RS3GW_BROKER_URL": "memory://",
    "RS3GW_CLUSTER_TLS": "off",
    "RS3GW_WEB_PROCESSES": "1",
    "RS3GW_HOME_CORE": "false",
}


def load():
    clock.utcnow = timezone.now = utcnow
    botocore.compat.get_current_datetime = lambda **_: utcnow()
    clock.boot_id = lambda: f"{own_host()}-{timeline.hardware.boots}"
    with tempfile.TemporaryDirectory() as folder:
        os.environ |= SETTINGS | {
            "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
            "RS3GW_DATA_DIR": folder,
            "RS3GW_SECRET_KEY": secrets.token_hex(32),
        }
        sys.argv[1:] = ["migrate"]
        django.setup()
        _import_everything()
        _slow_down_schedule()
        _ask_drives_in_turn()
        _copy_empty_tables()
    gc.collect()
    gc.freeze()


def _import_everything():
    from django.contrib.auth.hashers import PBKDF2PasswordHasher

    from rs3gw.server import preloading
    from rs3gw.server.management.commands import serve

    get_resolver().check()
    get_resolver().reverse_dict  # noqa: B018  (it is computed at its first use)
    for package in map(import_module, ("rs3gw", "cluster", "replication")):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if module.name != "rs3gw.wsgi":
                import_module(module.name)
    preloading.preload(has_worker=True)
    PBKDF2PasswordHasher.iterations = 1
    serve.Command.handle = _serve


def _ask_drives_in_turn():
    """Do without child processes, which the simulated kernel would not know. No drive hangs."""
    from rs3gw.common.environment import silent_drives

    def ask_each(drives, ask, *_):
        return list(map(ask, drives))

    silent_drives.ask_each = silent_drives.start_each = ask_each


def _slow_down_schedule():
    from rs3gw.common.background_tasks import declarations
    from rs3gw.common.environment.cpu_cores import Affinity

    Affinity.INTERVAL_SECONDS = 3600
    for task in declarations.load_all():
        is_urgent = task.queue is declarations.Queue.PULSE
        for entry in () if task.name in AT_FULL_SPEED else task.schedule:
            seconds = entry.interval_seconds
            ticks = 1 if is_urgent or seconds <= 5 else 2 if seconds <= 10 else 6
            object.__setattr__(entry, "interval_seconds", max(seconds, ticks * TICK_SECONDS))


def _copy_empty_tables():
    from rs3gw.server.management.commands.migrate import Command

    if not (child := os.fork()):
        os.fsync = os.fdatasync = lambda _: None
        call_command("migrate", verbosity=0)
        os._exit(0)
    os.waitpid(child, 0)
    tables, migrate = sqlite3.connect(":memory:"), Command.handle
    with closing(sqlite3.connect(settings.DATABASES["default"]["NAME"])) as migrated:
        migrated.backup(tables)

    def copy_or_migrate(*arguments, **options):
        if connection.introspection.table_names():
            return migrate(*arguments, **options)
        return tables.backup(connection.connection)

    Command.handle = copy_or_migrate


def run_command(words, environment, folder):
    from replication.log.sending import lanes

    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[:] = ["rs3gw", *words]
    # Forget what the import has read or drawn.
    del sys.modules["rs3gw.settings"], connections["default"], connections.settings
    settings._wrapped, connections._settings = empty, None
    lanes._PROCESS = secrets.token_hex(4)
    main()


def _start(command, options):
    """Start the node as `serve` does, and return what it calls once its ports are open."""
    from rs3gw.server.management.commands import serve
    from rs3gw.start import serving_steps, starting

    way = serve.way_of(options)
    command.show_credentials(starting.start(way, command.say))
    return partial(serving_steps.begin, way, command.say)


def _serve(command, **options):
    from rs3gw.celery import NodeApp, app
    from rs3gw.common import data_location, stopping
    from rs3gw.common.background_tasks import status_socket
    from rs3gw.common.background_tasks.broker_fallback import BrokerFallback
    from rs3gw.server import rehearsal_guards, supervisor, web_process
    from rs3gw.server.beat import Beat

    class Worker(BrokerFallback):
        def send(self, *message):
            """A real one ends at once. Here, the web server drains in the same process."""
            return None if stopping.is_stopping() else super().send(*message)

    if settings.IS_REHEARSAL:
        rehearsal_guards.install()
    gc.set_threshold(50_000)
    gc.enable()
    begin_serving = _start(command, options)
    server = web_process.open_ports(None)
    data_location.take_in_use_lock()
    NodeApp.fallback = Worker(settings.RS3GW_WORKER_THREADS, settings.RS3GW_CARRY_THREADS)
    NodeApp.fallback._retry_at = float("inf")
    begin_serving()
    Beat(app, settings.RS3GW_WORKER_THREADS).start()
    status_socket.serve(status_socket.Role.SCHEDULER)
    supervisor.is_node_stopping = lambda: True
    web_process.run(0, server, None)
