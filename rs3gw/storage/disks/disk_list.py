"""The list of this node's disks and their states, in a file that all its processes share.

It is no table, because it describes this machine: a backup must not bring it to another one.
"""

import json
import logging
import os
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, fields, replace
from pathlib import Path
from typing import Any

from django.conf import settings

from rs3gw.common import clock, process_state
from rs3gw.common.private_file import locked_directory, write_durably
from rs3gw.storage.core.disk_states import Disk, DiskState, DiskUse
from rs3gw.storage.core.drives import Drive
from rs3gw.storage.errors import DiskError

logger = logging.getLogger(__name__)
FILE_NAME = "disks.json"
_FIELDS = frozenset(field.name for field in fields(Disk))
_DRIVE_FIELDS = frozenset(field.name for field in fields(Drive))


@dataclass(frozen=True, slots=True)
class _Loaded:
    file_version: tuple[int, int, int] | None
    disks: tuple[Disk, ...]


_loaded: dict[str, _Loaded] = process_state.resettable({})


def all_disks(data_dir: Path | None = None) -> tuple[Disk, ...]:
    """Return the disks; none if this node keeps its bodies in the data directory.

    Raises:
        DiskError: The file is damaged.
    """
    path = f"{data_dir or settings.RS3GW_DATA_DIR}/{FILE_NAME}"
    version = _file_version(path)
    loaded = _loaded.get(path)
    if loaded is None or loaded.file_version != version:
        loaded = _loaded[path] = _Loaded(version, () if version is None else _read(path))
    return loaded.disks


def find(disk_id: str) -> Disk | None:
    return next((disk for disk in all_disks() if disk.id == disk_id), None)


def update(change: Callable[[tuple[Disk, ...]], Iterable[Disk]]) -> tuple[Disk, ...]:
    """Replace the list by what `change` makes of it; nothing is written if it is the same."""
    path = Path(settings.RS3GW_DATA_DIR) / FILE_NAME
    with locked_directory(path.parent):
        before = all_disks()
        after = tuple(change(before))
        if after != before:
            write_durably(path, json.dumps([asdict(disk) for disk in after], indent=1))
            _log_changes(before, after)
    return after


def update_disk(disk_id: str, **changes: Any) -> None:
    update(lambda disks: [replace(d, **changes) if d.id == disk_id else d for d in disks])


def forget(disk_id: str) -> None:
    update(lambda disks: [disk for disk in disks if disk.id != disk_id])


def report_problem(disk_id: str, state: DiskState, problem: str) -> None:
    """Record what a request found out about a disk, before the next probe does; never raises."""

    def reported(disk: Disk) -> Disk:
        is_mild = state in {DiskState.SLOW, DiskState.FULL}
        is_worse = disk.state == DiskState.OK or not is_mild
        if disk.id == disk_id and disk.is_working and (is_worse or disk.state == state):
            return disk.with_state(state, problem if is_worse else disk.problem, clock.now_ms())
        return disk

    if all(reported(disk) == disk for disk in all_disks()):
        return
    try:
        update(lambda disks: map(reported, disks))
    except OSError:
        logger.exception("the state of a disk could not be stored")


def _file_version(path: str) -> tuple[int, int, int] | None:
    try:
        status = os.stat(path)  # noqa: PTH116  (on the data path, where a `Path` costs too much)
    except FileNotFoundError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_size


def _read(path: str) -> tuple[Disk, ...]:
    try:
        return tuple(map(_parse, json.loads(Path(path).read_bytes())))
    except (ValueError, TypeError, KeyError) as error:
        raise DiskError(
            f"{path} is damaged ({error}). Delete it, start the node, and add each disk again."
        ) from None


def _parse(stored: dict[str, Any]) -> Disk:
    known = {name: stored[name] for name in _FIELDS.intersection(stored)}
    known["drives"] = tuple(
        Drive(**{name: drive[name] for name in _DRIVE_FIELDS.intersection(drive)})
        for drive in stored.get("drives", ())
    )
    known["cluster_ids"] = tuple(stored.get("cluster_ids", ()))
    known |= {"use": DiskUse(stored["use"]), "state": DiskState(stored["state"])}
    return Disk(**known)


def _log_changes(before: Iterable[Disk], after: Iterable[Disk]) -> None:
    states = {disk.id: disk.state for disk in before}
    for disk in after:
        if disk.problem and disk.state != states.get(disk.id):
            logger.error("the disk %s is %s: %s", disk.path or disk.id, disk.state, disk.problem)
        elif disk.state == DiskState.OK and states.get(disk.id) != DiskState.OK:
            logger.info("the disk %s works", disk.path)
