"""Applies the journal to a restored backup, so that a recovery also gets the latest changes.

A node with too few peers to protect its database backs the database up to some of the disks that
store its objects. On the same disks it keeps a *journal*, an encrypted log of the rows that have
changed since. When the database is lost, `disk_recovery` uses a `FoundJournal` in two steps:

1. `continuation` finds how far the journal on the remaining disks continues a backup without a gap.
2. `replay` loads that part of the journal on top of the restored backup.

Each change of a row has a *position*, a sequence number. A *record* of the journal has the rows
that changed in a range of positions, its `span`. For example, a backup ends at position 100, and
the disks have records for 101-120, 121-150 and 171-180. The first two records are replayed. The
third lies beyond a gap, so the operator is warned that the changes after 150 are lost.

Small objects are stored in the database itself, in the table `SMALL_BODIES`, so the journal has
their bytes too. Those bytes are replayed only if they match their hash.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from django.db import models

from rs3gw.backup import tables
from rs3gw.backup.core import journal_format, stream_batches
from rs3gw.backup.core.backup_format import DamagedFile
from rs3gw.backup.core.journal_format import Chains, Record, TableChanges
from rs3gw.backup.journal import journal_keys, segments
from rs3gw.backup.journal.journal_link import JournalLink
from rs3gw.backup.journal.notes import SMALL_BODIES
from rs3gw.common import clock, database
from rs3gw.storage.rows import matches_hash

# The number of rows that are held in memory and inserted together.
BATCH_ROWS = 500
# The most damaged files that a message names.
DAMAGED_FILES_SHOWN = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Continuation:
    """What the journal adds to one backup.

    Attributes:
        records: The records to replay, the oldest first.
        end: The position that backup and records reach together; 0 if the backup has no position.
        doubt: A warning for the operator that changes after `end` may be lost, with the reason; ""
            if the journal is complete. After a warning, the recovered node deletes nothing until an
            operator confirms the recovery.
    """

    records: Sequence[Record] = ()
    end: int = 0
    doubt: str


class FoundJournal:
    """The journal's records on a set of disks. A record that one disk lacks may come from another.

    Args:
        disks: The paths of the disks. A disk that cannot be read is skipped.
        disk_keys: The secrets with which the node may have encrypted its backups on these disks.
            Records that none of them opens count as missing.
        backed_up: For the path of each disk with a backup, the last position in that backup.
            `continuation` needs at least one entry.

    Attributes:
        damaged_bodies: The size of each small body, by its hash, that `replay` found damaged.
    """

    def __init__(
        self, disks: Sequence[str], disk_keys: Sequence[str], backed_up: Mapping[str, int]
    ) -> None:
        # The keys that decrypt records, by their IDs. Each is derived from one of `disk_keys`.
        self._keys = dict(map(journal_keys.of_disk_key, disk_keys))
        self._on_disks = dict[str, segments.OnDisk]()
        for disk in disks:
            with suppress(OSError):
                self._on_disks[disk] = segments.read_disk(disk)
        self._records = [
            record for on_disk in self._on_disks.values() for record in on_disk.records
        ]
        self._backed_up = backed_up
        self.damaged_bodies: dict[str, int] = {}

    def last_position(self) -> int:
        """Return the highest position in any backup or record, even beyond a gap; 0 without any."""
        return max([0, *self._backed_up.values(), *(record.span.last for record in self._records)])

    def continuation(self, link: JournalLink) -> Continuation:
        """Return the records that continue a backup, and whether later changes may be lost.

        Args:
            link: The backup's positions. The database goes on changing while a backup is written,
                so the backup has all changes up to `link.after`, and may have some changes up to
                `link.until`. Both are 0 for a backup that was made without a journal.
        """
        after, until = link.after, link.until
        if not after:
            return Continuation(doubt="The release that made this backup kept no journal.")
        decryptable = (record for record in self._records if self._can_decrypt(record))
        # A chain is a series of records, each of which begins where the one before it ends. There
        # may be several chains from `after`, because the records of all disks are pooled here.
        chains = Chains(after, decryptable)
        # A replay may stop only where the database was consistent. That is not so after a record
        # that was too small for all waiting changes, and left the rest to the next record. `end` is
        # the last consistent position that a chain reaches, or else `after`.
        end = chains.end()
        if end < until:
            # The backup has some rows as new as `until`. A replay that ends earlier would mix older
            # rows with those, so nothing is replayed.
            return Continuation(end=after, doubt=self._gap_warning(after))
        # Two things show that changes after `end` are lost: a newer backup, or a later record that
        # lies beyond a gap or cannot be decrypted. Other later records do not count, because they
        # only begin a series of records that never reached a consistent position.
        has_newer_backup = max(self._backed_up.values()) > end
        has_lost_changes = has_newer_backup or any(
            not chains.reaches(record.span.last) or not self._can_decrypt(record)
            for record in self._records
            if record.span.last > end
        )
        doubt = (
            self._gap_warning(end) if has_lost_changes else self._warning_unless_end_is_proven(end)
        )
        return Continuation(records=chains.records_up_to(end), end=end, doubt=doubt)

    def _can_decrypt(self, record: Record) -> bool:
        return segments.key_id_of(record) in self._keys

    def _warning_unless_end_is_proven(self, end: int) -> str:
        """Return a warning, or "" if a disk proves that the journal really ends at `end`.

        The absence of later records is no proof by itself. If a write to a disk fails or is too
        slow, the node continues the journal on other disks, which may since have been lost. The
        node then tries to leave a marker file on the disk that it has passed over.

        So the proof is a disk whose backup or records get as far as `end`, and which has neither
        such a marker nor a journal file whose end is unreadable.
        """
        for disk, on_disk in self._on_disks.items():
            has_end = self._backed_up.get(disk) == end or on_disk.last_position() >= end
            # `may_lack_end` is True if the disk has the marker or such a file.
            if has_end and not on_disk.may_lack_end:
                return ""
        if any(on_disk.damaged for on_disk in self._on_disks.values()):
            return self._gap_warning(end)
        return "The node may have gone on while these disks were full or did not answer."

    def _gap_warning(self, end: int) -> str:
        """Return the warning that records after the position `end` are missing or damaged."""
        later_times_ms = [
            record.span.written_ms for record in self._records if record.span.last > end
        ]
        text = "These disks lack a part of the journal"
        if later_times_ms:
            latest_time = clock.from_ms(max(later_times_ms))
            text += f", so the changes up to {latest_time:%F %T} UTC are not all back"
        damaged = [file for on_disk in self._on_disks.values() for file in on_disk.damaged]
        if damaged:
            text += f". Damaged: {', '.join(damaged[:DAMAGED_FILES_SHOWN])}"
        return f"{text}."

    def replay(
        self, records: Sequence[Record], loader: tables.Loader, columns: Mapping[str, list[str]]
    ) -> None:
        """Update the restored database, so that each row in the records has its newest state.

        All those rows are deleted first, and then only their final states are inserted. Applying
        the records one by one could break a unique constraint, because the backup has some rows
        that are newer than the first records.

        Args:
            records: The records of a `Continuation`, the oldest first.
            loader: Deletes and inserts rows in the database into which the backup was restored.
            columns: The names of each table's columns, as the backup lists them.

        Raises:
            DamagedFile: A record can no longer be read.
        """
        # Collect the primary keys of all changed rows, and delete those rows.
        pending = defaultdict[str, set[Any]](set)
        for table, changes in self._changes_newest_first(records):
            pending[table].update(changes.keys)
        for table, keys in pending.items():
            loader.delete_rows(table, keys)
        # Insert the final states. A backup keeps the contents of small objects apart from its
        # tables, and so lists no columns for `SMALL_BODIES`. Those are taken from the model.
        columns = {SMALL_BODIES: tables.columns_of(loader.model(SMALL_BODIES)), **columns}
        converters = {
            table: _RowConverter(loader.model(table), columns[table]) for table in pending
        }
        final_rows = self._final_rows(records, pending, converters)
        for batch in stream_batches.by_count(final_rows, BATCH_ROWS):
            by_table = defaultdict[str, list[list[Any]]](list)
            for table, row in batch:
                by_table[table].append(row)
            for table, rows in by_table.items():
                loader.insert_rows(table, columns[table], rows)

    def _final_rows(
        self,
        records: Sequence[Record],
        pending: Mapping[str, set[Any]],
        converters: Mapping[str, _RowConverter],
    ) -> Iterator[tuple[str, list[Any]]]:
        """Yield the table and the newest values of each changed row, except for deleted rows.

        Args:
            pending: For each table, the primary keys of the rows whose newest state is still to be
                found. This method removes each key once it has seen that state.
        """
        for table, changes in self._changes_newest_first(records):
            pending_keys, converter = pending[table], converters[table]
            # Skip the content of a small object if it does not match its hash. An earlier record
            # may have it intact, or the backup, whose small objects are loaded after the replay.
            damaged = _damaged_bodies(changes.rows) if table == SMALL_BODIES else {}
            self.damaged_bodies |= damaged
            damaged_keys = set(damaged)
            for row in changes.rows:
                primary_key = row[converter.key_at]
                if primary_key in pending_keys and primary_key not in damaged_keys:
                    yield table, converter.values(row)
            # Update the set in `pending` in place, so that older records cannot override these
            # rows, or bring deleted rows back.
            pending_keys -= set(changes.keys) - damaged_keys

    def _changes_newest_first(
        self, records: Sequence[Record]
    ) -> Iterator[tuple[str, TableChanges]]:
        """Read and decrypt the records, the newest first, and yield each table's changes.

        In a `TableChanges`, `keys` has the primary keys of all inserted, updated and deleted rows.
        `rows` has the values of the rows that still exist.
        """
        for record in reversed(records):
            try:
                stored = segments.read_record(record)
            except OSError:
                raise DamagedFile(record.file) from None
            key = self._keys[segments.key_id_of(record)]
            yield from journal_format.unseal(record, stored, key).items()


def _damaged_bodies(body_rows: Sequence[Sequence[Any]]) -> dict[str, int]:
    """Return the size of each small object with wrong content, by its hash (the primary key).

    Each row is from the table `SMALL_BODIES`, and begins with the SHA-256 and the content.
    """
    damaged = {}
    for sha256, data, *_ in body_rows:
        if not isinstance(data, bytes):
            damaged[sha256] = 0
        elif not matches_hash(sha256, data):
            damaged[sha256] = len(data)
    return damaged


class _RowConverter:
    """Converts a row from the raw values of SQLite's or PostgreSQL's driver to Python's types."""

    def __init__(self, model: tables.Model, columns: Sequence[str]) -> None:
        by_name = {field.attname: field for field in model._meta.concrete_fields}
        fields = [by_name[name] for name in columns]
        # The index of the primary key within a row.
        self.key_at = fields.index(model._meta.pk)
        self._conversions: list[tuple[int, Callable[[Any], Any]]] = []
        for index, field in enumerate(fields):
            if isinstance(field, models.JSONField):
                self._conversions.append((index, _from_json))
            elif isinstance(field, models.DateTimeField):
                self._conversions.append((index, database.to_datetime))

    def values(self, row: list[Any]) -> list[Any]:
        """Convert the JSON and time columns of a row in place, and return the row."""
        for index, convert in self._conversions:
            if row[index] is not None:
                row[index] = convert(row[index])
        return row


def _from_json(stored: Any) -> Any:
    """Parse a JSON column. A value that cannot be parsed is returned as it is, as in Django."""
    try:
        return json.loads(stored)
    except ValueError, TypeError:
        return stored
