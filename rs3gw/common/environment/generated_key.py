"""Reads and stores the secret key that a node generates if RS3GW_SECRET_KEY is not set.

The key is a file in the node's data directory. The settings read it at every start, and the start
that creates the node stores it. If the data directory is one of several disks, the node replaces
the file by shares on all of them, so that no single drive has the key.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.crypto import key_shares
from rs3gw.common.environment import share_files, silent_drives
from rs3gw.common.errors import SettingError
from rs3gw.common.private_file import locked_directory, write_durably

FILE_NAME = "secret-key"
# The node's list of its disks, and the marker of a disk. The storage layer writes both.
_DISK_LIST, _MARKER = "disks.json", "rs3gw-disk.json"


def read(data_dir: Path) -> str:
    """Return the key in the file; "" if there is none, or if it is being erased."""
    try:
        text = (data_dir / FILE_NAME).read_text(encoding="ascii").strip()
    except FileNotFoundError:
        return ""
    return "" if "\0" in text else text


def store(data_dir: Path, key: str) -> str:
    """Store the key of a new node unless the folder has one, and return the key that is stored.

    The result differs from `key` if another process was quicker.
    """
    with locked_directory(data_dir):
        if not read(data_dir):
            write_durably(data_dir / FILE_NAME, f"{key}\n")
        return read(data_dir)


def read_for_settings(data_dir: Path, disks: Sequence[str]) -> str:
    """Return the generated key or ""; raise `SettingError` if its file cannot be read.

    Args:
        disks: The disks that the settings name. The node's list of disks adds further ones.
    """
    try:
        return read(data_dir) or _from_shares(data_dir, disks)
    except (OSError, UnicodeDecodeError) as error:
        why = f"its secret key cannot be read ({error}). Run this command as the node's user"
        raise SettingError("RS3GW_DATA_DIR", str(data_dir), why) from None


def refuse_too_few_shares(data_dir: Path) -> None:
    """Raise `SettingError` if the data directory of a node that lacks its key has a share."""
    if shares := share_files.shares_in(data_dir):
        raise SettingError(
            "RS3GW_DATA_DIR",
            str(data_dir),
            f"the node's secret key is shared among its drives, and takes "
            f"{min(share.split.threshold for share in shares)} of them. Mount the others, and name "
            "all of them. If they are lost, restore a backup: see docs/guide/disasters.md",
        )


def _from_shares(data_dir: Path, disks: Sequence[str]) -> str:
    """Return the key that the shares give, if the data directory is one of the disks; else ""."""
    own_shares = share_files.shares_in(data_dir)
    if not own_shares and not path_checks.exists(data_dir / _MARKER):
        return ""
    others = {Path(path) for path in (*disks, *_listed_paths(data_dir))} - {data_dir}
    answers = silent_drives.ask_each(sorted(others), share_files.shares_in)
    # A drive of another node may be among them.
    own_ids = {_disk_id(data_dir)}.union(*(share.split.disks for share in own_shares))
    found = (share for on_disk in (own_shares, *answers) for share in on_disk)
    shares = [share for share in found if own_ids.intersection(share.split.disks)]
    if not shares:
        return ""
    # An older split may have a key that has been replaced since.
    key_id = max(shares, key=lambda share: share.split.serial).split.key_id
    opened = key_shares.combine(share for share in shares if share.split.key_id == key_id)
    return next((keys[0] for keys in opened.values()), "")


def _listed_paths(data_dir: Path) -> Iterator[str]:
    """Yield the paths of the node's disks; none if their list is missing or damaged."""
    with suppress(FileNotFoundError, ValueError, LookupError, TypeError):
        listed = json.loads((data_dir / _DISK_LIST).read_bytes())
        yield from (disk["path"] for disk in listed if disk["path"])


def _disk_id(folder: Path) -> str:
    """Return the ID in a disk's marker; "" if that is absent or damaged."""
    with suppress(FileNotFoundError, ValueError, LookupError, TypeError):
        return str(json.loads((folder / _MARKER).read_bytes())["disk_id"])
    return ""
