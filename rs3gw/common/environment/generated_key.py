"""The secret key that a node generates in its data directory if none is configured."""

import os
import secrets
from pathlib import Path

FILE_NAME = "secret-key"


def read(data_dir: Path) -> str:
    """Return the generated key; "" if there is none."""
    try:
        return (data_dir / FILE_NAME).read_text(encoding="ascii").strip()
    except FileNotFoundError:
        return ""


def make(data_dir: Path) -> str:
    """Generate the key of a new node, in a file that only its user can read.

    Return "" for a data directory that is in use: its secrets need the key that sealed them.
    """
    if (data_dir / "rs3gw.sqlite3").exists():
        return ""
    data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        target = os.open(data_dir / FILE_NAME, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        return read(data_dir)
    with os.fdopen(target, "w", encoding="ascii") as file:
        file.write(secrets.token_hex(32) + "\n")
        file.flush()
        os.fsync(file.fileno())
    return read(data_dir)
