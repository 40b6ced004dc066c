"""Reads the buckets and current objects of a backup, on any node."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from replication.log.errors import ControlError
from replication.regions.agreed import region_instance
from rs3gw.backup.core.backup_format import BackupError, DamagedBackup
from rs3gw.backup.core.region_format import (
    BUCKETS,
    VERSIONS,
    Block,
    HeadName,
    Index,
    Row,
    newest_first,
)
from rs3gw.backup.packs import pack_reads
from rs3gw.backup.region import backed_up_versions, source_reads
from rs3gw.backup_status import node_backups
from rs3gw.backup_status.core import backup_lines
from rs3gw.bodies.core.body_spans import Span
from rs3gw.common import clock
from rs3gw.storage.selectors import SERVED_STATES

UNREADABLE = "No running node can read the backup. Check its destination and the node that made it."


class NotInBackups(ControlError):
    """Waiting does not help."""


def backups() -> list[HeadName]:
    """Return those of all schedules, keys and destinations, the newest first and rivals last."""
    files = {name for one in node_backups.sources() for name in one.backups}
    names = newest_first(HeadName.among(files), clock.utcnow())
    return sorted(names, key=rivals_among(names).__contains__)


def rivals_among(names: Iterable[HeadName]) -> set[HeadName]:
    """Return those that another instance of the region has made since this one began."""
    own = region_instance.own()
    later = (name for name in names if clock.to_ms(name.made_at) > own.begun_ms)
    line = own.id[: backup_lines.LINE_CHARS]
    return {name for name in later if backup_lines.line_of(str(name)) != line}


def named(backup: str) -> list[HeadName]:
    """Return the backup with this name or path; for "", all of them."""
    wanted = backup.rpartition("/")[2]
    if names := [name for name in backups() if wanted in ("", str(name))]:
        return names
    raise NotInBackups("This region has no such backup. `rs3gw backup find` lists them.")


@dataclass(frozen=True, slots=True)
class BackedUpIndex:
    """The index of one backup. Reading rows raises `DamagedBackup`."""

    index: Index

    @property
    def version_blocks(self) -> list[Block]:
        return [block for block in self.index.blocks if block.table == VERSIONS]

    def buckets(self) -> dict[str, Row]:
        found = pack_reads.read_rows(_read, self.index, BUCKETS)
        return {row["name"]: row for row in found if row["state"] in SERVED_STATES}

    def versions(self, block: Block) -> Iterator[Row]:
        return pack_reads.read_rows(_read, replace(self.index, blocks=[block]), VERSIONS)

    def objects(self, block: Block) -> Iterator[Row]:
        return filter(backed_up_versions.is_current, self.versions(block))


def open_index(backup: str) -> BackedUpIndex:
    """Raise `BackupError` unless the destination has the backup now, whatever is cached of it."""
    index = source_reads.read_index(backup)
    if index is None:
        raise BackupError(UNREADABLE)
    blocks = [block for block in index.blocks if block.table in (BUCKETS, VERSIONS)]
    found = source_reads.find([name for block in blocks for name in block.body_names], backup)
    parts = (twins for block in blocks for twins in (block.base, block.changes) if twins)
    if any(found.isdisjoint(twins.names) for twins in parts):
        raise DamagedBackup("a part of its index is missing")
    return BackedUpIndex(index)


def _read(sha256: str, size_bytes: int) -> bytes:
    return b"".join(source_reads.read(Span(sha256, size_bytes, 0, size_bytes)))
