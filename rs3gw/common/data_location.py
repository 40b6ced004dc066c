"""Detects that the data directory is a copy, by a record of where the node last ran.

A false alarm stops replication, so only two findings count:

- The directory at the recorded path still holds this node, and is not this directory.
- The files are new, and so is the machine. Either alone is normal: `mv` to another disk makes new
  files, and a container gets a new host name. Device numbers are not used, as a remount changes
  them.
"""

import fcntl
import json
import logging
import os
import secrets
import socket
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from django.conf import settings

from rs3gw.common import copy_signs, identity, path_checks
from rs3gw.common.private_file import locked_directory, write_durably

logger = logging.getLogger(__name__)
FILE_NAME = "location.json"
# An empty file that is never written again, so that only copying changes its inode.
ANCHOR_NAME = "location.anchor"
MACHINE_ID = Path("/etc/machine-id")


@dataclass(frozen=True, slots=True, kw_only=True)
class Location:
    """Where a data directory is; `inode` and `changed_ns` are those of its anchor."""

    path: str
    host: str
    machine_id: str
    inode: int
    changed_ns: int

    def has_files_of(self, other: Location) -> bool:
        """`chown` changes the time, and some file systems renumber inodes at each mount."""
        return self.inode == other.inode or self.changed_ns == other.changed_ns

    def is_on_machine_of(self, other: Location) -> bool:
        machine_ids = {self.machine_id, other.machine_id} - {""}
        return self.host == other.host and len(machine_ids) < 2


def is_recorded() -> bool:
    return path_checks.exists(_directory() / FILE_NAME)


def why_copy() -> str:
    """Return the evidence that the data directory is a copy of another; "" if there is none."""
    directory = _directory()
    former, now = _recorded_location(directory), _location_of(directory)
    if former is None or former == now or not path_checks.exists(identity.path()):
        return ""
    return _evidence_of_copy(former, now)


def detect_copy() -> None:
    """Report it if the data directory is a copy, before a command uses it without a start."""
    if reason := why_copy():
        copy_signs.report(copy_signs.Signs(copy_reason=reason))
    if is_recorded() and _recorded_location(_directory()) != _location_of(_directory()):
        record()


def record() -> None:
    """Record the present location as the right one; a full disk does not stop the start."""
    directory = _directory()
    try:
        with locked_directory(directory):
            if not path_checks.exists(directory / ANCHOR_NAME):
                (directory / ANCHOR_NAME).touch()
            if (now := _location_of(directory)) != _recorded_location(directory):
                write_durably(directory / FILE_NAME, json.dumps(asdict(now)), mode=0o644)
    except OSError as error:
        logger.warning("the location of the data directory cannot be recorded: %s", error)


def take_in_use_lock() -> None:
    """Take a shared lock that marks the data directory as served, until this process ends."""
    with suppress(OSError):
        fcntl.flock(os.open(_directory() / ANCHOR_NAME, os.O_RDONLY), fcntl.LOCK_SH | fcntl.LOCK_NB)


def may_be_in_use() -> bool:
    """Return whether another process may be serving this very directory."""
    try:
        with (_directory() / ANCHOR_NAME).open("r+b") as anchor:
            fcntl.flock(anchor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        return True
    return False


def _evidence_of_copy(former: Location, now: Location) -> str:
    """Return why the directory is a copy; "" if nothing proves that."""
    if former.path != now.path and _is_original_at_old_path(former, now):
        return f"Its data directory is a copy of {former.path}."
    if not now.has_files_of(former) and not now.is_on_machine_of(former):
        return f"Its data directory is a copy of {former.path} on {former.host}."
    return ""


def _is_original_at_old_path(former: Location, now: Location) -> bool:
    """Return whether the former path still holds this node, in another directory."""
    there = Path(former.path)
    try:
        found = identity.Identity(**json.loads((there / identity.FILE_NAME).read_text("utf-8")))
    except PermissionError:
        # The original belongs to another user.
        return path_checks.seems_to_exist(there) and not now.has_files_of(former)
    except OSError, ValueError, TypeError:
        return False
    if found.node_id != identity.load().node_id or _is_same_as_data_dir(there):
        return False
    if found.actor != identity.load().actor and _location_of(there).changed_ns != former.changed_ns:
        # A start before the setting was changed has made a new node of this name there.
        return False
    # If this directory was moved and a copy was left in its place, that one is the copy.
    return _location_of(there).has_files_of(former) or not now.has_files_of(former)


def _is_same_as_data_dir(other: Path) -> bool:
    """Return whether a path is another way to the data directory, such as a second mount."""
    if other.samefile(_directory()):
        return True
    probe = _directory() / f"location.{secrets.token_hex(8)}"
    try:
        probe.touch()
        return path_checks.exists(other / probe.name)
    except OSError:
        return True
    finally:
        with suppress(OSError):
            probe.unlink()


def _location_of(directory: Path) -> Location:
    inode = changed_ns = 0
    machine_id = ""
    with suppress(OSError):
        anchor = (directory / ANCHOR_NAME).stat()
        inode, changed_ns = anchor.st_ino, anchor.st_ctime_ns
    with suppress(OSError, ValueError):
        # A container's machine id comes from its image, if it has one.
        machine_id = MACHINE_ID.read_text(encoding="ascii").strip()
    return Location(
        path=str(directory),
        host=socket.gethostname(),
        machine_id=machine_id,
        inode=inode,
        changed_ns=changed_ns,
    )


def _recorded_location(directory: Path) -> Location | None:
    try:
        return Location(**json.loads((directory / FILE_NAME).read_text(encoding="utf-8")))
    except FileNotFoundError, NotADirectoryError, ValueError, TypeError:
        return None


def _directory() -> Path:
    return Path(settings.RS3GW_DATA_DIR)
