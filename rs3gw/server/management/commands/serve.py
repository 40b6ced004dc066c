"""`rs3gw serve`: prepares a node and runs its web processes."""

import argparse
import logging.config
import os
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from django.conf import settings
from django.core.management import call_command
from django.core.management.base import CommandError, CommandParser
from django.db import connection, connections

from cluster import certificates
from rs3gw.common import data_location, identity
from rs3gw.common.environment import minio_variables, rehearsal_mark, silent_drives
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.management_command import NodeCommand
from rs3gw.server import (
    code_snapshot,
    drives_alone,
    first_buckets,
    first_start,
    index_watch,
    preloading,
    supervisor,
    token_startup,
    web_process,
)
from rs3gw.server.http import HttpServer
from rs3gw.server.supervisor import Child, Supervisor
from rs3gw.server.tls import Certificate

STOP_SECONDS_MAX = 40.0


class Command(NodeCommand):
    help = "Run the web processes of this node."
    requires_system_checks: list[str] = []

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument(
            "--init", action="store_true", help="initialise a new node first, like init_node"
        )
        parser.add_argument(
            "--worker", action="store_true", help="run the worker too, as a child of this process"
        )
        parser.add_argument("--on-drives", action="store_true", help=argparse.SUPPRESS)

    def handle(self, *args: Any, **options: Any) -> None:
        """Run until SIGTERM or SIGINT; a second one ends it at once."""
        # Without any settings, this one command starts a whole node.
        is_all_in_one = settings.RS3GW_HAS_OWN_KEY
        has_worker = options["worker"] or is_all_in_one
        is_on_drives = options["on_drives"]
        is_new_and_alone = not settings.RS3GW_CLUSTER_ENABLED and not identity.path().exists()
        try:
            _check_environment()
            certificate = _certificate()
            if is_on_drives and _run_in_child(partial(drives_alone.recover_index, self._print)):
                supervisor.restart_process()
            if token_startup.must_join():
                token_startup.join(certificate, self._print)
            _run_in_child(partial(self._prepare, may_create=options["init"] or is_all_in_one))
            certificates.validate_certificates()
            server = web_process.open_ports(certificate)
            # Only now: if the ports are taken, this node may be running already.
            data_location.take_in_use_lock()
            if is_on_drives or settings.RS3GW_MINIO_DRIVES:
                _run_in_child(partial(drives_alone.prepare_drives, self._print))
            _run_in_child(_join)
        except (Rs3gwError, OSError) as error:
            raise CommandError(str(error)) from error
        children = [
            Child(f"web {number}", partial(web_process.run, number, server, certificate))
            for number in range(settings.RS3GW_WEB_PROCESSES)
        ]
        if has_worker:
            children.append(Child("worker", partial(_run_worker, server), is_web=False))
        if is_on_drives and connection.vendor == "sqlite":
            children.append(_index_watcher(server))
        # Set-up jobs give a new node a few seconds, so it saves memory only from its next start on.
        if not is_new_and_alone:
            preloading.preload(has_worker=has_worker)
        code_snapshot.install()
        main = Supervisor(children, on_hangup=partial(web_process.reload_certificates, certificate))
        if settings.IS_REHEARSAL:
            rehearsal_mark.record_start(settings.RS3GW_DATA_DIR)
            self._print(rehearsal_mark.load(settings.RS3GW_DATA_DIR).describe_time())
        self._print(f"serving on {settings.RS3GW_BIND_ADDR}")
        main.run()
        if main.must_restart:
            server.release()
            supervisor.restart_process(
                *[f"--failed-drive={settings.RS3GW_DATA_DIR}"] * is_on_drives
            )
        server.close()
        main.stop(settings.RS3GW_DRAIN_SECONDS + STOP_SECONDS_MAX)

    def _prepare(self, *, may_create: bool) -> None:
        if may_create:
            self._create()
        first_start.check(has_tables=may_create)

    def _create(self) -> None:
        made = first_start.prepare(self._print, is_serving=True)
        if made.admin_password:
            scheme = "https" if settings.RS3GW_TLS_CERT else "http"
            self.stdout.write(f"admin {scheme}://{settings.RS3GW_BIND_ADDR}/admin/")
            self.stdout.write(f"user {made.admin_user} password {made.admin_password}")
        if made.is_from_minio:
            self.stdout.write(f"access key {made.access_key} with MINIO_ROOT_PASSWORD as secret")
            self.stdout.write(
                f"data in {settings.RS3GW_DATA_DIR}: a container needs its volume there"
            )
        elif made.access_key and not settings.RS3GW_INIT_SECRET_KEY:
            self.stdout.write(f"access key {made.access_key} secret {made.secret_key}")
        elif made.access_key and not settings.RS3GW_INIT_ACCESS_KEY:
            self.stdout.write(f"access key {made.access_key} with RS3GW_INIT_SECRET_KEY as secret")
        if made.keys_of_region:
            self.stdout.write(made.keys_of_region)

    def _print(self, text: str) -> None:
        self.stdout.write(text)
        self.stdout.flush()


def _check_environment() -> None:
    """Check the first buckets, read MinIO's file of variables, and find its drives that hang.

    This runs in the supervisor, so that all processes of the node inherit the results.
    """
    first_buckets.check()
    drives = settings.RS3GW_MINIO_DRIVES
    if drives:
        minio_variables.resolve()
    # Without its data directory, a node waits for all drives, because any may have its index.
    if drives and identity.path().exists():
        silent_drives.find(
            [one for one in drives if not settings.RS3GW_DATA_DIR.is_relative_to(one)]
        )


def _certificate() -> Certificate | None:
    if not settings.RS3GW_TLS_CERT:
        return None
    return Certificate(settings.RS3GW_TLS_CERT, settings.RS3GW_TLS_KEY)


def _run_in_child(work: Callable[[], bool | None]) -> bool:
    """Do work that uses the database or threads, which the supervisor must not have.

    If it fails, the child reports the error as this command would, and both end.
    """
    ours, theirs = os.pipe()
    if pid := supervisor.fork():
        os.close(theirs)
        # A child with a thread that hangs on a drive never ends, so it sends its result.
        result = os.read(ours, 1)
        os.close(ours)
        if not result:
            os.waitpid(pid, 0)
            sys.exit(1)
        return result == b"1"
    answer = work()
    connections.close_all()
    sys.stdout.flush()
    os.write(theirs, b"1" if answer else b"0")
    os._exit(0)


def _index_watcher(server: HttpServer) -> Child:
    is_elsewhere = _run_in_child(index_watch.check_at_start)

    def watch() -> None:
        server.close()
        index_watch.run(is_elsewhere_at_start=is_elsewhere)

    return Child("watch", watch, is_web=False)


def _join() -> None:
    first_start.join_cluster()
    if not settings.RS3GW_CLUSTER_ENABLED:
        first_buckets.create_missing()


def _run_worker(server: HttpServer) -> None:
    """Run `rs3gw worker` in this fork, which shares the loaded code with the web processes."""
    server.close()
    preloading.preload_for_worker()
    connection.settings_dict["OPTIONS"] = settings.WORKER_DATABASE["OPTIONS"]
    settings.LOGGING["formatters"]["json"]["process"] = "worker"
    logging.config.dictConfig(settings.LOGGING)
    supervisor.unblock_signals()
    call_command("worker")
