"""Reads and writes the files in which a node's disks have the shares of its secret key.

The settings read them, so this module needs no Django. `rs3gw.backup.on_disks.key_sharing` decides
which shares a disk has.
"""

import hashlib
from contextlib import suppress
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.crypto import key_shares
from rs3gw.common.crypto.key_shares import Share
from rs3gw.common.private_file import write_durably

PREFIX = "key-share-"
PATTERN = f"{PREFIX}*"


def read(folder: Path) -> dict[Path, Share | None]:
    """Return the share in each such file of a disk; None for a damaged one."""
    found = {}
    for file in path_checks.matching(folder, PATTERN):
        # The running node may be replacing its shares.
        with suppress(FileNotFoundError):
            found[file] = key_shares.parse(file.read_text("latin-1"))
    return found


def shares_in(folder: Path) -> list[Share]:
    """Return the undamaged shares on a disk."""
    return [share for share in read(folder).values() if share]


def write(folder: Path, share: Share) -> None:
    """Store a share durably, beside those of other splits."""
    write_durably(path_of(folder, share), share.to_text())


def path_of(folder: Path, share: Share) -> Path:
    """Return the file of a share. All shares of a split have the same name."""
    return folder / f"{PREFIX}{hashlib.sha256(share.split.sealed_keys.encode()).hexdigest()[:16]}"
