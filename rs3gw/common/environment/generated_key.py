"""Reads and stores the secret key that a node generates if RS3GW_SECRET_KEY is not set.

The key is a file in the node's data directory. The settings read it at every start, and the start
that creates the node stores it.
"""

from pathlib import Path

from rs3gw.common.errors import SettingError
from rs3gw.common.private_file import locked_directory, write_durably

FILE_NAME = "secret-key"


def read(data_dir: Path) -> str:
    """Return the generated key; "" if there is none."""
    try:
        return (data_dir / FILE_NAME).read_text(encoding="ascii").strip()
    except FileNotFoundError:
        return ""


def store(data_dir: Path, key: str) -> str:
    """Store the key of a new node unless the folder has one, and return the key that is stored.

    The result differs from `key` if another process was quicker.
    """
    with locked_directory(data_dir):
        if not read(data_dir):
            write_durably(data_dir / FILE_NAME, f"{key}\n")
        return read(data_dir)


def read_for_settings(data_dir: Path) -> str:
    """Return the generated key or ""; raise `SettingError` if its file cannot be read."""
    try:
        return read(data_dir)
    except (OSError, UnicodeDecodeError) as error:
        why = f"its secret key cannot be read ({error}). Run this command as the node's user"
        raise SettingError("RS3GW_DATA_DIR", str(data_dir), why) from None
