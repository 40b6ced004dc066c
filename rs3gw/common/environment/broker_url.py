"""The broker of a node without RS3GW_BROKER_URL: a private Redis, or else named pipes."""

import hashlib
import shutil
import tempfile
from pathlib import Path

from rs3gw.common.environment.socket_directory import socket_directory

# A socket's address holds 107 bytes on Linux.
SOCKET_PATH_BYTES_MAX = 100
PIPES = "pipe://localhost"


def redis_program() -> str | None:
    """Return this machine's Valkey or Redis server, None if it has neither."""
    return shutil.which("valkey-server") or shutil.which("redis-server")


def socket_path(data_dir: Path) -> Path:
    """Return the broker's socket; a short path elsewhere when the data directory's is too long."""
    path = socket_directory(data_dir) / "broker.sock"
    if len(str(path).encode()) <= SOCKET_PATH_BYTES_MAX:
        return path
    digest = hashlib.sha256(str(data_dir).encode()).hexdigest()[:16]
    return Path(tempfile.gettempdir()) / f"rs3gw-{digest}" / "broker.sock"


def broker_url(data_dir: Path) -> str:
    """Return the address of the embedded broker for Celery."""
    return f"redis+socket://{socket_path(data_dir)}" if redis_program() else PIPES
