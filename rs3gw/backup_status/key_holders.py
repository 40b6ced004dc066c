"""Says which drives should have a share of the node's secret key, and which ones have.

A node shares its key if it keeps its index on its disks, so that they are enough to recover it. It
also does if its generated key would otherwise lie whole on one of its drives.
`rs3gw.backup.on_disks.key_sharing` writes the shares, and the record that is read here.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from django.conf import settings

from rs3gw.backup_status.core import key_threshold
from rs3gw.common import json_codec, path_checks, unchanged_files
from rs3gw.common.private_file import write_durably
from rs3gw.storage.core.disk_states import MARKER_NAME, Disk, DiskUse, by_drive
from rs3gw.storage.disks import disk_list

FILE_NAME = "key-holders.json"


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """The shares that the node should have. Without any, `threshold` is 0.

    Attributes:
        threshold: How many drives give the key.
        drives: The working disks of each drive that gets a share.
        disk_ids: The disks that may have a share, including those that are away.
    """

    threshold: int = 0
    drives: list[list[Disk]] = field(default_factory=list)
    disk_ids: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """The shares that the node has last found or written.

    Attributes:
        problem: Why a working disk has none; "" if all have one.
    """

    threshold: int = 0
    disk_ids: list[str] = field(default_factory=list)
    problem: str = ""

    def fulfils(self, wanted: Wanted) -> bool:
        """Return whether any `wanted.threshold` of the working drives give the key."""
        holders = {disk.id for drive in wanted.drives for disk in drive}
        return not holders or (self.threshold <= wanted.threshold and holders <= {*self.disk_ids})

    def spare_drives(self) -> int:
        """Return how many more drives may fail before the rest no longer give the key."""
        working = [d for d in disk_list.all_disks() if d.is_working and d.id in self.disk_ids]
        return max(0, len(by_drive(working)) - self.threshold)


def wanted(backup_count: int, unusable_ids: Collection[str] = ()) -> Wanted:
    """Return the shares that the node should have now.

    Args:
        backup_count: On how many disks the node keeps its index: one more than may fail, or 0.
        unusable_ids: Disks that count as working, but cannot take a share.
    """
    if not settings.RS3GW_KEY_ON_DISKS or not (backup_count or is_data_directory_a_disk()):
        return Wanted()
    disks = list(filter(_may_hold_share, disk_list.all_disks()))
    drives = by_drive(disks)
    usable = ([d for d in one if d.is_working and d.id not in unusable_ids] for one in drives)
    working = list(filter(None, usable))
    threshold = key_threshold.threshold(
        drives=len(drives), working=len(working), may_fail=max(0, backup_count - 1)
    )
    # Without an index on the disks, shares only serve to keep the key off any single drive.
    if not backup_count and (threshold == 1 or not settings.RS3GW_HAS_OWN_KEY):
        return Wanted()
    return Wanted(threshold=threshold, drives=working, disk_ids=frozenset(d.id for d in disks))


def is_data_directory_a_disk() -> bool:
    """Return whether the data directory is one of the disks, as under `rs3gw server`."""
    return path_checks.exists(Path(settings.RS3GW_DATA_DIR, MARKER_NAME))


def is_only_in_shares() -> bool:
    """Return whether this node keeps no whole key once it has shares, and needs them to start."""
    return settings.RS3GW_HAS_OWN_KEY and is_data_directory_a_disk()


def _may_hold_share(disk: Disk) -> bool:
    # A drained disk is about to be taken out, unless the index is on it.
    has_index = disk.use == DiskUse.DRAINED and disk.path == str(settings.RS3GW_DATA_DIR)
    return has_index or disk.use in {DiskUse.IN_USE, DiskUse.DRAINING}


def load() -> Record:
    """Read the record; return an empty one if its file is absent or damaged."""
    try:
        return json_codec.decode(Record, json.loads(unchanged_files.read_bytes(_path())))
    except FileNotFoundError, ValueError:
        return Record()


def save(record: Record) -> None:
    """Write the record durably, unless it is unchanged."""
    if record != load():
        write_durably(_path(), json.dumps(json_codec.encode(record)))


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR, FILE_NAME)
