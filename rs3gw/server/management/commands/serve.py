"""`rs3gw serve`: starts a node, opens its ports, and supervises its processes.

The process of this command becomes the supervisor. It forks the web processes, which share the
ports, and optionally the worker for background tasks and two small watchers. Because it forks, it
must never hold a database connection or a thread. So all steps of the start that need either run in
short-lived children, through `_run_in_child`.

`rs3gw server` (MinIO's command line) and `manage.py runserver` are translated into this command,
and set its hidden options.

A start (`rs3gw.start`) examines the node's folders and database, and then creates, upgrades or
opens the node. A `StartCommand` tells it which command has asked, and so what it may do. The
resulting `Action` says what it did. The *index* is the metadata of all objects in the database.
"""

import argparse
import logging.config
import os
import signal
import sys
from collections.abc import Callable
from functools import partial
from multiprocessing.connection import Pipe
from typing import Any

from django.conf import settings
from django.core.management import call_command
from django.core.management.base import CommandError, CommandParser
from django.db import connection, connections

from cluster import certificates
from rs3gw.common import data_location, identity, installation, path_checks
from rs3gw.common.environment import env, minio_variables, rehearsal_mark, silent_drives
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import operator_lines
from rs3gw.common.management_command import NodeCommand
from rs3gw.server import (
    code_snapshot,
    code_watch,
    index_watch,
    preloading,
    secret_key_change,
    supervisor,
    token_startup,
    web_process,
)
from rs3gw.server.http import HttpServer
from rs3gw.server.supervisor import Child, Supervisor
from rs3gw.server.tls import Certificate
from rs3gw.start import first_buckets, serving_steps, starting
from rs3gw.start.carrying_out import Started
from rs3gw.start.core.evidence import StartCommand
from rs3gw.start.core.verdict import Action
from rs3gw.storage.disks import disk_totals

logger = logging.getLogger(__name__)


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
        # `rs3gw server` passes this option if it was given several drives.
        parser.add_argument("--on-drives", action="store_true", help=argparse.SUPPRESS)
        # `runserver` passes the next two options.
        parser.add_argument("--no-worker", action="store_true", help=argparse.SUPPRESS)
        parser.add_argument("--reload", action="store_true", help=argparse.SUPPRESS)

    def handle(self, *args: Any, **options: Any) -> None:
        """Start the node, and serve until SIGTERM or SIGINT. A second signal ends it at once."""
        operator_lines.log_what_python_prints()
        way = way_of(options)
        # A node that has generated its own secret key runs the worker too, so that without any
        # settings this one command starts a whole node.
        has_worker = options["worker"] or (settings.RS3GW_HAS_OWN_KEY and not options["no_worker"])
        try:
            _check_environment()
            certificate = _certificate()
            started = starting.start(way, self.say, _run_in_child)
            # This flag lets processes record the time of each change of a disk. That had to wait
            # until the start had noted which files on the disks the database may have missed. The
            # start did so in a child, so the flag is set here, for all later children to inherit.
            disk_totals.has_noted_start.set()
            # The node was given a token with which it joins an existing region.
            if started.action is Action.JOIN:
                token_startup.join(certificate, self.say)
            self.show_credentials(started)
            certificates.validate_certificates()
            server = web_process.open_ports(certificate)
            # This shows other commands that the data directory is being served.
            data_location.take_in_use_lock()
            # Loading code before the fork saves memory, but takes time. A new standalone node skips
            # it once, because scripts that create buckets after a first start wait only seconds.
            is_new = started.action in {Action.CREATE, Action.TAKE_OVER}
            is_preloaded = settings.RS3GW_CLUSTER_ENABLED or not is_new or options["reload"]
            preload = partial(preloading.preload, has_worker=has_worker) if is_preloaded else None
            _run_in_child(partial(self._begin, way), meanwhile=preload)
        except KeyboardInterrupt:
            sys.exit(128 + signal.SIGINT)
        except (Rs3gwError, OSError) as error:
            raise CommandError(str(error)) from error
        children = _children(server, certificate, options, has_worker=has_worker)
        # From now on, this project's modules are imported from a snapshot of their files.
        code_snapshot.install()
        node_supervisor = Supervisor(
            children, on_hangup=partial(web_process.reload_certificates, certificate)
        )
        # A rehearsal is a node that only tries out a restore from a backup.
        if settings.IS_REHEARSAL:
            rehearsal_mark.record_start(settings.RS3GW_DATA_DIR)
            self.say(rehearsal_mark.load(settings.RS3GW_DATA_DIR).describe_time())
        if options["no_worker"]:
            self._show_what_runserver_serves()
        self.say(f"serving on {settings.RS3GW_BIND_ADDR}")
        node_supervisor.run()
        # A watcher has asked for a restart, because the code has changed or the database's drive
        # has failed.
        if node_supervisor.must_restart:
            # Stop listening, even in children that hang, so that the ports can be opened again.
            server.release()
            failed = [f"--failed-drive={settings.RS3GW_DATA_DIR}"] if options["on_drives"] else []
            # This replaces the process, and does not return.
            installation.restart_process(*failed)
        server.close()
        node_supervisor.stop()

    def _begin(self, way: StartCommand) -> None:
        """Log problems with the settings, and start the node's work once its ports are open."""
        for warning in env.empty_variable_warnings():
            logger.warning("%s", warning)
        # This finds the secrets in the default database that no key of this node decrypts.
        for problem in secret_key_change.check(["default"]):
            logger.warning("%s %s", problem.msg, problem.hint)
        serving_steps.begin(way, self.say)

    def show_credentials(self, started: Started) -> None:
        """Print the login and the access key that the start has created.

        A secret key is printed only if it was generated, and not if a variable has supplied it.
        """
        key = started.key
        if started.admin_password:
            self.say(f"admin {_admin_url()}")
            self.say(f"user {started.admin_user} password {started.admin_password}")
        if key.is_from_minio:
            self.say(f"access key {key.access_key} with MINIO_ROOT_PASSWORD as secret")
            self.say(f"data in {settings.RS3GW_DATA_DIR}: a container needs its volume there")
        elif key.access_key and not settings.RS3GW_INIT_SECRET_KEY:
            self.say(f"access key {key.access_key} secret {key.secret_key}")
        elif key.access_key and not settings.RS3GW_INIT_ACCESS_KEY:
            self.say(f"access key {key.access_key} with RS3GW_INIT_SECRET_KEY as secret")
        # A node that joins others has a message about the region's access keys here.
        if key.keys_of_region:
            self.say(key.keys_of_region)

    def _show_what_runserver_serves(self) -> None:
        """Tell a user of `runserver` which ports are served, and that no worker runs."""
        self.say(f"The admin is at {_admin_url()}, and S3 is on the same port.")
        if settings.RS3GW_CLUSTER_ENABLED:
            self.say("The cluster port is served too.")
        else:
            self.say("There is no cluster port, because RS3GW_CLUSTER_ENABLED is not true.")
        self.say("Background tasks need `celery -A rs3gw worker` and `celery -A rs3gw beat`.")

    def say(self, text: str) -> None:
        """Print a line at once, in the format of the log."""
        self.stdout.write(operator_lines.formatted(text))
        self.stdout.flush()


def _children(
    server: HttpServer,
    certificate: Certificate | None,
    options: dict[str, Any],
    *,
    has_worker: bool,
) -> list[Child]:
    """Return the processes that the supervisor keeps running.

    Every child inherits the open ports. Those that serve no requests call `server.close()` first.
    """
    children = [
        Child(f"web {number}", partial(web_process.run, number, server, certificate))
        for number in range(settings.RS3GW_WEB_PROCESSES)
    ]
    if has_worker:
        children.append(Child(supervisor.WORKER, partial(_run_worker, server), is_web=False))
    if options["on_drives"] and connection.vendor == "sqlite":
        children.append(_index_watcher(server))
    if options["reload"]:
        children.append(Child("reload", partial(_watch_code, server), is_web=False))
    return children


def way_of(options: dict[str, Any]) -> StartCommand:
    """Return the kind of start that these options ask for."""
    if options["on_drives"]:
        return StartCommand.SERVE_DRIVES
    return (
        StartCommand.CREATE_AND_SERVE
        if options["init"] or settings.RS3GW_HAS_OWN_KEY
        else StartCommand.SERVE
    )


def _admin_url() -> str:
    scheme = "https" if settings.RS3GW_TLS_CERT else "http"
    return f"{scheme}://{settings.RS3GW_BIND_ADDR}/admin/"


def _check_environment() -> None:
    """Check the settings that are needed before a start, and find MinIO's drives that hang.

    The settings are the names of the buckets to create at first, and MinIO's file of environment
    variables. This runs in the supervisor, so that all processes of the node inherit the results.
    """
    first_buckets.check()
    drives = settings.RS3GW_MINIO_DRIVES
    # For a new node, that file may say that MinIO's volume is in another folder.
    # A node is new if it has no identity file yet.
    if drives or (
        minio_variables.CONFIG_FILE in os.environ and not path_checks.exists(identity.path())
    ):
        # Apply the file's variables to `os.environ`.
        minio_variables.resolve()
    # `find` remembers the drives that hang. The drive with the data directory is not tested.
    silent_drives.find(
        [drive for drive in drives if not settings.RS3GW_DATA_DIR.is_relative_to(drive)]
    )


def _certificate() -> Certificate | None:
    """Load the TLS certificate of the S3 port; return None if the port speaks plain HTTP."""
    if not settings.RS3GW_TLS_CERT:
        return None
    return Certificate(settings.RS3GW_TLS_CERT, settings.RS3GW_TLS_KEY)


def _run_in_child[Result](
    work: Callable[[], Result], *, meanwhile: Callable[[], None] | None = None
) -> Result:
    """Call `work` in a forked child, and return its result, which must be picklable.

    This is for work that uses the database or threads, which the supervisor must not have. If
    `work` raises, the exception travels up the child's own copy of the stack, so the child reports
    it as this command would. The parent then exits with status 1.

    Args:
        meanwhile: What this process does before it waits for the child.
    """
    reading_end, writing_end = Pipe(duplex=False)
    if pid := supervisor.fork():
        writing_end.close()
        if meanwhile:
            meanwhile()
        # Wait for the result, and not for the child's exit: a child with a thread that hangs on a
        # drive never ends.
        try:
            with reading_end:
                result: Result = reading_end.recv()
        except EOFError:
            os.waitpid(pid, 0)
            sys.exit(1)
        return result
    # Only the child gets here.
    answer = work()
    connections.close_all()
    sys.stdout.flush()
    writing_end.send(answer)
    os._exit(0)


def _index_watcher(server: HttpServer) -> Child:
    """Return the child that has the node restarted if the drive with the database fails."""
    # Whether another drive has the whole index too.
    is_elsewhere = _run_in_child(index_watch.check_at_start)

    def watch() -> None:
        server.close()
        index_watch.run(is_elsewhere_at_start=is_elsewhere)

    return Child("watch", watch, is_web=False)


def _watch_code(server: HttpServer) -> None:
    """Run the child that has the node restarted if a source file changes."""
    server.close()
    code_watch.run()


def _run_worker(server: HttpServer) -> None:
    """Run `rs3gw worker` in this fork, which shares the loaded code with the web processes."""
    server.close()
    preloading.preload_for_worker()
    # The settings were read for a web process, so switch to the worker's database options and log.
    connection.settings_dict["OPTIONS"] = settings.WORKER_DATABASE["OPTIONS"]
    settings.LOGGING["formatters"]["json"]["process"] = "worker"
    logging.config.dictConfig(settings.LOGGING)
    supervisor.unblock_signals()
    call_command("worker")
