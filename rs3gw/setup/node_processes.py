"""Runs the node's own commands as its user, and starts the node."""

import http.client
import os
import pwd
import shutil
import ssl
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from rs3gw.common import clock, path_checks
from rs3gw.common.environment import env_file
from rs3gw.common.environment.systemd_node import UNITS, USER
from rs3gw.common.installation import management_command_line
from rs3gw.setup.core.choices import SetupError
from rs3gw.setup.node_files import NodeFiles

START_SECONDS = 120.0
STOP_SECONDS = 60.0
POLL_SECONDS = 0.25
_LOOPBACK_FOR = {"0.0.0.0": "127.0.0.1", "[::]": "[::1]"}  # noqa: S104


def run(files: NodeFiles, settings: Path, *words: str, typed: str = "", **variables: str) -> None:
    """Run a command of the node; raise `SetupError` with its message if it fails."""
    # `join` may wait for a person, `backup` says what it could not restore, and `init_node` how far
    # it has listed MinIO's drives.
    output = None if words[0] in ("join", "backup", "init_node") else subprocess.DEVNULL
    options = _as_node(files, settings, variables)
    _run(management_command_line(*words), input=typed, stdout=output, **options)


def answer_of(files: NodeFiles, *words: str) -> str:
    """Like `run`, and return the output."""
    options = _as_node(files, files.settings, {})
    return _run(management_command_line(*words), input="", stdout=subprocess.PIPE, **options)


def output_of(*words: str, **variables: str) -> str:
    """Run a command that needs no node, as this user."""
    # Without any setting, it would become the service's user.
    environment = _environment() | variables | {"RS3GW_DATA_DIR": os.devnull}
    return _run(management_command_line(*words), env=environment, stdout=subprocess.PIPE)


def install_service() -> None:
    if os.geteuid() != 0:
        raise SetupError("Only root can set up the service. Run the command again with sudo.")
    if not shutil.which("systemctl") or not path_checks.seems_to_exist("/run/systemd/system"):
        raise SetupError(
            "systemd does not run on this machine. Run `rs3gw setup --dir FOLDER` without "
            "--systemd, and then `rs3gw serve` in that folder."
        )
    words = management_command_line("systemd", "--install")
    _run(words, env=_environment(), cwd="/", stdout=subprocess.DEVNULL)


def start_service(files: NodeFiles, *, must_restart: bool) -> None:
    _run(["systemctl", "daemon-reload"])
    _run(["systemctl", "enable", *UNITS])
    _run(["systemctl", "restart" if must_restart else "start", *UNITS])
    if problem := _wait_until_ready(files.values()):
        raise SetupError(
            f"The service is installed, but not ready yet ({problem}). `rs3gw status` and "
            "`journalctl -u rs3gw-web` say more. It is safe to run this command again."
        )


@contextmanager
def service_stopped(files: NodeFiles) -> Iterator[None]:
    """Stop the node's systemd service for this block; start it again after a `SetupError`."""
    if not files.is_service:
        yield
        return
    _run(["systemctl", "stop", *UNITS])
    try:
        yield
    except SetupError:
        _run(["systemctl", "start", *UNITS])
        raise


def is_running(files: NodeFiles) -> bool:
    return not _health_problem(files.values(), "live")


@contextmanager
def running(files: NodeFiles) -> Iterator[None]:
    """Run the node for a moment, unless it runs already."""
    if is_running(files):
        yield
        return
    words = management_command_line("serve", "--init", "--worker")
    briefly = {"RS3GW_DRAIN_SECONDS": "0", "RS3GW_WEB_PROCESSES": "1"}
    options = _as_node(files, files.settings, briefly)
    with tempfile.TemporaryFile("w+") as log:
        node = subprocess.Popen(words, stdout=log, stderr=log, **options)  # noqa: S603
        try:
            if problem := _wait_until_ready(files.values(), node):
                log.seek(0)
                raise SetupError(f"The node did not start ({problem}):\n{log.read()}")
            yield
        finally:
            node.terminate()
            node.wait(STOP_SECONDS)


def _run(words: list[str], **options: Any) -> str:
    done = subprocess.run(words, stderr=subprocess.PIPE, text=True, check=False, **options)  # noqa: S603
    if done.returncode:
        raise SetupError(done.stderr.strip().removeprefix("CommandError: ").removeprefix("rs3gw: "))
    return done.stdout or ""


def _environment() -> dict[str, str]:
    """Return this shell's variables without its settings, which may be another node's."""
    return {name: value for name, value in os.environ.items() if not name.startswith("RS3GW_")}


def _as_node(files: NodeFiles, settings: Path, variables: Mapping[str, str]) -> dict[str, Any]:
    environment = {**_environment(), **variables, env_file.VARIABLE: str(settings)}
    if not files.is_service:
        return {"env": environment, "cwd": settings.parent}
    user = pwd.getpwnam(USER)
    return {
        "env": environment | {"HOME": user.pw_dir},
        "cwd": "/",
        "user": USER,
        "group": user.pw_gid,
        "extra_groups": os.getgrouplist(USER, user.pw_gid),
        "umask": 0o077,
    }


def _wait_until_ready(values: Mapping[str, str], node: subprocess.Popen[Any] | None = None) -> str:
    """Return why the node is still not ready; "" once it is."""
    deadline = clock.monotonic() + START_SECONDS
    while (problem := _health_problem(values, "ready")) and clock.monotonic() < deadline:
        if node and node.poll() is not None:
            break
        clock.sleep(POLL_SECONDS)
    return problem


def _health_problem(values: Mapping[str, str], check: str) -> str:
    host, _, port = values.get("RS3GW_BIND_ADDR", "127.0.0.1:9000").rpartition(":")
    address = f"{_LOOPBACK_FOR.get(host, host)}:{port}"
    try:
        with closing(_connection(address, values.get("RS3GW_TLS_CERT", ""))) as connection:
            connection.request("GET", f"/healthz/{check}")
            response = connection.getresponse()
            text = response.read(500).decode(errors="replace") or response.reason
    except OSError, http.client.HTTPException:
        return f"no answer at {address}"
    return "" if response.status == http.client.OK else text


def _connection(address: str, certificate: str) -> http.client.HTTPConnection:
    if not certificate:
        return http.client.HTTPConnection(address, timeout=5)
    # Trusts the node's own certificate, which is for its public name.
    context = ssl.create_default_context(cafile=certificate)
    context.check_hostname, context.verify_flags = False, ssl.VERIFY_X509_PARTIAL_CHAIN
    return http.client.HTTPSConnection(address, timeout=5, context=context)
