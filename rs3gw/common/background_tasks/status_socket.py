"""Lets the processes of a node read each other's run records and published values.

The worker may be a service or container of its own, so it shares only the data directory with the
web processes. Each process listens on a Unix socket there, and sends its records to every client.
That needs neither the database nor the broker, and writes nothing to the disk.
"""

import atexit
import json
import logging
import secrets
import socket
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, fields
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import clock, path_checks
from rs3gw.common.background_tasks import published_values, run_records
from rs3gw.common.background_tasks.run_records import RunReport
from rs3gw.common.environment.socket_directory import short_socket_path, socket_directory

logger = logging.getLogger(__name__)
TIMEOUT_SECONDS = 2.0
REOPEN_SECONDS = 10.0
RESPONSE_BYTES_MAX = 4 * 2**20
_RUN_FIELDS = tuple(field.name for field in fields(RunReport))


class Role(StrEnum):
    """The role of a process: it runs scheduled tasks, or tasks that messages start."""

    SCHEDULER = "scheduler"
    CONSUMER = "consumer"


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessReport:
    roles: Collection[str]
    uptime_seconds: float
    tasks: Mapping[str, RunReport]


class StatusSocket:
    """Serves the run records of this process."""

    def __init__(self, *roles: Role) -> None:
        self.roles = roles
        self._started_at = clock.monotonic()
        # Not the process id: two containers may have the same one.
        self._path = _directory() / f"{secrets.token_hex(8)}.sock"
        self._listener: socket.socket | None = None
        self._closed = threading.Event()

    def open(self) -> None:
        """Start to listen. If that fails, such as with a full disk, the thread retries."""
        try:
            self._listen()
        except OSError as error:
            logger.warning("cannot report the state of background tasks yet: %s", error)
        atexit.register(self.close)
        threading.Thread(target=self._serve, name="task-status", daemon=True).start()

    def close(self) -> None:
        self._closed.set()
        with suppress(OSError):
            self._path.unlink()
        if self._listener is not None:
            with self._listener, suppress(OSError):
                self._listener.shutdown(socket.SHUT_RDWR)

    def _listen(self) -> None:
        self._path.parent.parent.mkdir(mode=0o700, exist_ok=True)
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        _remove_stale_sockets(self._path.parent)
        if self._listener is not None:
            self._listener.close()
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.settimeout(REOPEN_SECONDS)
        # Renamed once it listens, so that no other process removes it as stale.
        new = self._path.with_suffix(".new")
        with short_socket_path(new) as address:
            self._listener.bind(address)
        self._listener.listen()
        new.rename(self._path)

    def _serve(self) -> None:
        while not self._closed.is_set():
            try:
                if self._listener is None or not path_checks.exists(self._path):
                    self._listen()
                else:
                    self._respond(self._listener.accept()[0])
            except TimeoutError:
                continue
            except OSError:
                self._closed.wait(REOPEN_SECONDS)

    def _respond(self, client: socket.socket) -> None:
        report = {
            "roles": self.roles,
            "uptime_seconds": clock.monotonic() - self._started_at,
            "tasks": {
                name: {field: getattr(runs, field) for field in _RUN_FIELDS}
                for name, runs in run_records.reports().items()
            },
            "values": published_values.copy_all(),
        }
        with client, suppress(OSError):
            client.settimeout(TIMEOUT_SECONDS)
            client.sendall(json.dumps(report).encode())


def serve(*roles: Role) -> None:
    """Report the runs of this process from now on. Further calls add roles."""
    own = _own_socket()
    own.roles = tuple({*own.roles, *roles})


@cache
def _own_socket() -> StatusSocket:
    own = StatusSocket()
    own.open()
    return own


def read_all(timeout_seconds: float = TIMEOUT_SECONDS) -> list[ProcessReport]:
    """Return the reports of this node's processes that respond in time."""
    return _read_each(_parse, timeout_seconds)


def read_values(timeout_seconds: float) -> list[dict[str, Any]]:
    """Return the published values of each process that responds in time."""
    return _read_each(lambda document: dict(document["values"]), timeout_seconds)


def is_role_running(role: Role, timeout_seconds: float) -> bool:
    return any(_read_each(lambda document: role in document["roles"], timeout_seconds))


def _read_each[T](parse: Callable[[Any], T], timeout_seconds: float) -> list[T]:
    clients, reports = [], []
    with ExitStack() as stack:
        for path in _directory().glob("*.sock"):
            with suppress(OSError):
                clients.append(stack.enter_context(_connect(path, timeout_seconds)))
        deadline = clock.monotonic() + timeout_seconds
        for client in clients:
            client.settimeout(max(0.01, deadline - clock.monotonic()))
            with suppress(OSError, ValueError, LookupError), client.makefile("rb") as response:
                reports.append(parse(json.loads(response.read(RESPONSE_BYTES_MAX))))
    return reports


def _parse(document: Any) -> ProcessReport:
    """Ignore unknown fields: during an upgrade, the worker may be of a later release."""
    tasks = {
        name: RunReport(**{key: values[key] for key in values.keys() & _RUN_FIELDS})
        for name, values in document["tasks"].items()
    }
    return ProcessReport(
        roles=document["roles"], uptime_seconds=document["uptime_seconds"], tasks=tasks
    )


def _directory() -> Path:
    return socket_directory(Path(settings.RS3GW_DATA_DIR)) / "tasks"


def _remove_stale_sockets(directory: Path) -> None:
    for path in directory.glob("*.sock"):
        with suppress(OSError):
            try:
                with _connect(path):
                    continue
            except ConnectionRefusedError:
                path.unlink()


@contextmanager
def _connect(path: Path, timeout_seconds: float = TIMEOUT_SECONDS) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(timeout_seconds)
        with short_socket_path(path) as address:
            client.connect(address)
        yield client
