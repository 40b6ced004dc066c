"""Serves a backup from a temporary folder, as a node that can never be confirmed.

The node runs in child processes, which get the secrets from the backup and no other setting of this
machine. It has no worker and no cluster port.
"""

import os
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import IO, Any

from rs3gw.backup import services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core import unfinished_imports
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.common import clock
from rs3gw.common.environment import offline_commands

HOST = "127.0.0.1"
START_SECONDS_MAX = 300.0
STOP_SECONDS_MAX = 15.0
PROBE_SECONDS = 5.0
POLL_SECONDS = 0.1
LOG_CHARS_SHOWN = 2000
_PACKAGES = Path(__file__).resolve().parents[2]


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenBackup:
    """Where a backup is served, and a login and an access key that exist only there."""

    node_id: str
    region: str
    created_at: str
    has_bodies: bool
    has_index: bool
    importing_buckets: list[str]
    directory: Path
    s3_url: str
    admin_url: str
    admin_user: str
    admin_password: str
    access_key: str
    secret_key: str


@dataclass(frozen=True, slots=True, repr=False)
class Restorable:
    """A backup as `rs3gw backup restore` takes it; `words` name it there."""

    manifest: Mapping[str, Any]
    words: list[str]
    key: BackupKey
    secret_key: str = ""


def words_for(plan: Plan, file: str) -> list[str]:
    names = ("endpoint", "signing_region", "access_key") if plan.is_s3 else ()
    options = (f"--{name.replace('_', '-')}={getattr(plan, name)}" for name in names)
    return [f"{plan.destination}/{file}", *options]


@contextmanager
def serve_backup(
    file: Path | IO[bytes] | Restorable, key: BackupKey, *, port: int = 0, parent: str = ""
) -> Iterator[tuple[OpenBackup, subprocess.Popen[bytes]]]:
    """Restore and serve a backup; afterwards stop its process and remove its folder.

    Args:
        port: 0 for a free one.
        parent: Where the temporary folder is made; "" for the system's choice.
    """
    with ExitStack() as stack:
        try:
            made = tempfile.TemporaryDirectory(prefix="rs3gw-backup-", dir=parent or None)
            folder = Path(stack.enter_context(made)).resolve()
            source = file if isinstance(file, Restorable) else _from_file(file, key, folder)
        except OSError as error:
            raise BackupError(
                f"{error.filename or 'The temporary folder'}: {error.strerror}."
            ) from None
        # The port stays reserved during the restore, which may take long.
        with _reserve_port(port) as reserved:
            port = reserved.getsockname()[1]
            backup = _build_open_backup(source.manifest, folder, port)
            restore_into(folder, source, threading.Event())
        files = services.write_secrets(source.manifest["secrets"], folder / "secrets")
        environment = _environment(folder, source.manifest, port) | _first_login(backup)
        environment |= {f"RS3GW_{path.name.upper()}_FILE": str(path) for path in files}
        environment |= offline_commands.vault_settings
        server = stack.enter_context(_child_process(["serve", "--init"], folder, environment))
        _wait_until_listening(server, port, folder)
        yield backup, server


def _from_file(file: Path | IO[bytes], key: BackupKey, folder: Path) -> Restorable:
    path = _as_regular_file(file, folder)
    with path.open("rb") as stream:
        return Restorable(services.read_manifest_with_imports(stream, key), [str(path)], key)


def _as_regular_file(source: Path | IO[bytes], folder: Path) -> Path:
    """Return the path of a backup. It is read twice, so a stream is saved first."""
    if isinstance(source, Path):
        return source.resolve()
    with source, (folder / "backup").open("wb") as target:
        shutil.copyfileobj(source, target)
    return folder / "backup"


def _reserve_port(port: int) -> socket.socket:
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        reserved.bind((HOST, port))
    except (OSError, OverflowError) as error:
        reserved.close()
        raise BackupError(f"The port {port} cannot be used: {error}. Choose another.") from None
    return reserved


def _build_open_backup(manifest: Mapping[str, Any], folder: Path, port: int) -> OpenBackup:
    return OpenBackup(
        node_id=str(manifest["node_id"]),
        region=str(manifest["region"]),
        created_at=str(manifest["created_at"]),
        has_bodies=bool(manifest["has_bodies"]),
        has_index=services.has_index(manifest),
        importing_buckets=unfinished_imports.buckets_in(manifest),
        directory=folder,
        s3_url=f"http://{HOST}:{port}",
        admin_url=f"http://{HOST}:{port}/admin/",
        admin_user=f"backup-{secrets.token_hex(2)}",
        admin_password=secrets.token_urlsafe(12),
        access_key=f"BACKUP{secrets.token_hex(7).upper()}",
        secret_key=secrets.token_hex(20),
    )


def _environment(folder: Path, manifest: Mapping[str, Any], port: int) -> dict[str, str]:
    return {
        **{name: value for name, value in os.environ.items() if not name.startswith("RS3GW_")},
        "RS3GW_DATA_DIR": str(folder / "data"),
        "RS3GW_REGION": manifest["region"],
        "RS3GW_BIND_ADDR": f"{HOST}:{port}",
        "RS3GW_CLUSTER_ENABLED": "false",
        "RS3GW_REPLICATION_MODE": "async",
        "RS3GW_STAY_UNCONFIRMED": "true",
        "RS3GW_WEB_PROCESSES": "1",
        "RS3GW_DRAIN_SECONDS": "0",
    }


def _first_login(backup: OpenBackup) -> dict[str, str]:
    return {
        "RS3GW_INIT_ADMIN_USER": backup.admin_user,
        "RS3GW_INIT_ADMIN_PASSWORD": backup.admin_password,
        "RS3GW_INIT_ACCESS_KEY": backup.access_key,
        "RS3GW_INIT_SECRET_KEY": backup.secret_key,
    }


def restore_into(folder: Path, backup: Restorable, must_stop: threading.Event) -> bool:
    """Restore a backup as a node in this folder; return False if that was stopped."""
    option = "--passphrase-file" if backup.key.is_passphrase else "--key-file"
    arguments = ["backup", "restore", *backup.words, option, "/dev/stdin"]
    # A restore makes sure that nobody listens at its node's port. No secret touches the disk.
    with _reserve_port(0) as silent:
        environment = _environment(folder, backup.manifest, silent.getsockname()[1])
        environment |= services.known_secrets(backup.manifest["secrets"])
        environment["AWS_SECRET_ACCESS_KEY"] = backup.secret_key
        with _child_process(arguments, folder, environment, subprocess.PIPE) as process:
            assert process.stdin is not None
            with suppress(BrokenPipeError), process.stdin:
                process.stdin.write(backup.key.secret.encode())
            # It takes as long as the backup is large.
            while process.poll() is None:
                if must_stop.wait(POLL_SECONDS):
                    return False
    if process.returncode:
        raise BackupError(child_log_tail(folder).removeprefix("CommandError: "))
    return True


@contextmanager
def _child_process(
    arguments: list[str],
    folder: Path,
    environment: Mapping[str, str],
    stdin: int = subprocess.DEVNULL,
) -> Iterator[subprocess.Popen[bytes]]:
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(  # noqa: S603  (this program, with its own arguments)
            [sys.executable, "-m", "rs3gw", *arguments],
            cwd=_PACKAGES,
            env=environment,
            stdin=stdin,
            stdout=log,
            stderr=log,
        )
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def _wait_until_listening(server: subprocess.Popen[bytes], port: int, folder: Path) -> None:
    deadline = clock.monotonic() + START_SECONDS_MAX
    while server.poll() is None and clock.monotonic() < deadline:
        connection = HTTPConnection(HOST, port, timeout=PROBE_SECONDS)
        with suppress(OSError, HTTPException), closing(connection):
            connection.request("GET", "/healthz/live")
            if connection.getresponse().status == HTTPStatus.OK:
                return
        clock.sleep(POLL_SECONDS)
    raise BackupError(
        f"The backup was restored, but its node did not start: {child_log_tail(folder)}"
    )


def child_log_tail(folder: Path) -> str:
    """Return the tail of the latest child process's output."""
    return (folder / "log").read_text(errors="replace")[-LOG_CHARS_SHOWN:].strip()
