"""The health check of the image: exits with status 0 if what this container runs is working.

A container that serves is asked on its S3 port, which also reports a worker that crashes again and
again. A container that runs only a worker or Celery's scheduler has no port, and is asked on its
status socket in the data directory. This script imports nothing of rs3gw, so that it starts fast.
"""

import glob
import json
import os
import re
import socket
import ssl
import struct
import sys
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path

TIMEOUT_SECONDS = 4
EVERYWHERE = ("", "0.0.0.0", "[::]")  # noqa: S104  (it is asked for, not listened on)
PROCESSES = Path("/proc")
WEB_COMMAND = re.compile(r"(rs3gw|manage\.py|minio|silo) (serve|server|runserver)\b")
WORKER_COMMAND = re.compile(r"(rs3gw|manage\.py) worker\b|celery .*\b(worker|beat)\b")


def command_of(process: Path) -> str:
    """Return the command line of a process in /proc, or "" if it cannot be read."""
    try:
        return os.fsdecode((process / "cmdline").read_bytes()).replace("\0", " ")
    except OSError:
        return ""


def container_command() -> str:
    """Return the command that says what this container runs.

    That is the command of its first process. If the first process is a script or a process manager,
    the commands of all processes are returned, one on each line.
    """
    first = command_of(PROCESSES / "1")
    if WEB_COMMAND.search(first) or WORKER_COMMAND.search(first):
        return first
    return "\n".join(map(command_of, PROCESSES.glob("[0-9]*")))


def address(command: str) -> str:
    """Return where the node listens; with MinIO's command, that may be in the command line."""
    usual = os.environ.get("RS3GW_BIND_ADDR") or ":9000"
    if not re.search(r"(rs3gw|minio|silo) server ", command):
        return usual
    named = re.search(r""" --?address[ ='"]+(\S*:\d+)""", command)
    return named[1] if named else os.environ.get("MINIO_ADDRESS") or usual


def web_problem(command: str) -> str:
    """Ask the S3 port, and return what is wrong, or "" if the node is healthy."""
    try:
        status, text = ask_port(address(command), has_tls=bool(os.environ.get("RS3GW_TLS_CERT")))
        # The port answers plain HTTP with 400 if the node has found MinIO's certificate.
        if status == 400:
            status, text = ask_port(address(command), has_tls=True)
    except (OSError, HTTPException) as error:
        return f"no answer: {error}"
    return "" if status == 200 else f"status {status}: {text}"


def ask_port(host_and_port: str, *, has_tls: bool) -> tuple[int, str]:
    """Return the status and the text of the node's health check."""
    host, _, port = host_and_port.rpartition(":")
    if host in EVERYWHERE:
        host = "127.0.0.1"
    connection = HTTPConnection(host, int(port), timeout=TIMEOUT_SECONDS)
    if has_tls:
        # The certificate is for the name that clients use; nobody stands between here and there.
        unchecked = ssl._create_unverified_context()  # noqa: S323
        connection = HTTPSConnection(host, int(port), timeout=TIMEOUT_SECONDS, context=unchecked)
    try:
        connection.request("GET", "/healthz/processes")
        response = connection.getresponse()
        return response.status, response.read(200).decode(errors="replace")
    finally:
        connection.close()


def status_sockets() -> list[Path]:
    """Return the status sockets of the node's processes, in all its containers."""
    data_dir = glob.escape(os.environ.get("RS3GW_DATA_DIR") or "data")
    # The variable may name a range of drives, such as /data{1...4}.
    data_dir = re.sub(r"\{\d+\.\.\.\d+\}", "*", data_dir)
    folders = (
        f"{data_dir}/run",
        # On a drive of MinIO, the node's files are in a hidden folder.
        f"{data_dir}/.rs3gw/run",
        # A node uses this folder if the file system of its data directory has no sockets.
        "/dev/shm/rs3gw-run-*",  # noqa: S108
    )
    return [Path(path) for one in folders for path in glob.glob(f"{one}/tasks/*.sock")]  # noqa: PTH207


def is_answered_in_this_container(path: Path) -> bool:
    """Return whether a worker or scheduler of this container answers on a status socket."""
    with suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as client:
        client.settimeout(TIMEOUT_SECONDS)
        # The address of a socket has at most 107 bytes, so the folder is named by a descriptor.
        folder = os.open(path.parent, os.O_PATH)
        try:
            client.connect(f"/proc/self/fd/{folder}/{path.name}")
        finally:
            os.close(folder)
        # Linux reports the process ID 0 for a process of another container.
        [process_id] = struct.unpack(
            "i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 4)
        )
        with client.makefile("rb") as report:
            # Web processes have status sockets too, but report no role.
            return process_id != 0 and bool(json.load(report)["roles"])
    return False


def problem() -> str:
    """Return what is wrong with this container, or "" if it is healthy."""
    command = container_command()
    if WEB_COMMAND.search(command) or not WORKER_COMMAND.search(command):
        return web_problem(command)
    if any(map(is_answered_in_this_container, status_sockets())):
        return ""
    return "no answer from the worker or scheduler: it hangs, or still waits for the web process"


if __name__ == "__main__":
    sys.exit(problem() or 0)
