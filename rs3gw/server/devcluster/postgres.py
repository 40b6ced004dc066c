"""A PostgreSQL server for one node of a development cluster."""

import os
import shutil
import subprocess
from pathlib import Path

from rs3gw.server.devcluster.state import DevClusterError

HOST = "127.0.0.1"


def _program(name: str) -> str:
    paths = sorted(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
    if not paths:
        raise DevClusterError("PostgreSQL is not installed: apt-get install postgresql")
    return str(paths[-1])


def _as_ordinary_user() -> list[str]:
    if os.geteuid() != 0:
        return []
    return ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]


def initialise(directory: Path) -> None:
    """Make a database directory, unless there is one."""
    if (directory / "PG_VERSION").exists():
        return
    directory.mkdir(parents=True, exist_ok=True)
    if os.geteuid() == 0:
        shutil.chown(directory, "postgres", "postgres")
        for parent in directory.parents:
            # The server's user must be able to reach its directory.
            if not parent.stat().st_mode & 0o001:
                parent.chmod(0o711)
    args = [_program("initdb"), "-D", str(directory), "-U", "rs3gw", "-A", "trust"]
    subprocess.run(  # noqa: S603  (no user input)
        [*_as_ordinary_user(), *args, "-E", "UTF8", "--locale=C.UTF-8"],
        check=True,
        capture_output=True,
        cwd="/",
    )


def command(directory: Path, port: int) -> list[str]:
    """Return the server's command line: a TCP port on loopback, no Unix socket."""
    args = [_program("postgres"), "-D", str(directory), "-c", f"port={port}"]
    args += ["-c", f"listen_addresses={HOST}", "-c", "unix_socket_directories="]
    return [*_as_ordinary_user(), *args]


def url(port: int) -> str:
    """Return the node's RS3GW_DATABASE_URL."""
    return f"postgres://rs3gw@{HOST}:{port}/postgres"
