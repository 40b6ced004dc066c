"""Brings the rows of a restored backup to the end of the journal."""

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

BATCH_ROWS = 500
DAMAGED_FILES_SHOWN = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Continuation:
    """What the journal adds to one backup.

    Attributes:
        end: The position that the two reach together; 0 if the backup has none.
        doubt: Why the node may have answered later changes; "" if it has not.
    """

    records: Sequence[Record] = ()
    end: int = 0
    doubt: str


class FoundJournal:
    """The records on some disks. A disk that lacks one is helped out by the others.

    Args:
        backed_up: For each disk with a backup, the position up to which that has the changes.
    """

    def __init__(
        self, disks: Sequence[str], disk_keys: Sequence[str], backed_up: Mapping[str, int]
    ) -> None:
        self._keys = dict(map(journal_keys.of_disk_key, disk_keys))
        self._on_disks = dict[str, segments.OnDisk]()
        for disk in disks:
            with suppress(OSError):
                self._on_disks[disk] = segments.read_disk(disk)
        self._records = [record for one in self._on_disks.values() for record in one.records]
        self._backed_up = backed_up

    def last_position(self) -> int:
        return max([0, *self._backed_up.values(), *(one.span.last for one in self._records)])

    def continuation(self, link: JournalLink) -> Continuation:
        after, until = link.after, link.until
        if not after:
            return Continuation(doubt="The release that made this backup kept no journal.")
        readable = (one for one in self._records if segments.key_id_of(one) in self._keys)
        chains = Chains(after, readable)
        end = chains.end()
        if end < until:
            # Older rows would be mixed with the backup's newer ones.
            return Continuation(end=after, doubt=self._describe_gap(after))
        has_later = max(self._backed_up.values()) > end or any(
            one.span.last > end
            and not (chains.reaches(one.span.last) and segments.key_id_of(one) in self._keys)
            for one in self._records
        )
        doubt = self._describe_gap(end) if has_later else self._doubt_about_end(end)
        return Continuation(records=chains.records_up_to(end), end=end, doubt=doubt)

    def _doubt_about_end(self, end: int) -> str:
        for disk, own in self._on_disks.items():
            has_end = self._backed_up.get(disk) == end or own.last_position() >= end
            if has_end and not own.may_lack_end:
                return ""
        return "The node may have gone on while these disks were full or did not answer."

    def _describe_gap(self, end: int) -> str:
        times = [one.span.written_ms for one in self._records if one.span.last > end]
        text = "These disks lack a part of the journal"
        if times:
            text += f", so the changes up to {clock.from_ms(max(times)):%F %T} UTC are not all back"
        damaged = [file for one in self._on_disks.values() for file in one.damaged]
        return f"{text}." + f" Damaged: {', '.join(damaged[:DAMAGED_FILES_SHOWN])}." * bool(damaged)

    def replay(
        self, records: Sequence[Record], loader: tables.Loader, columns: Mapping[str, list[str]]
    ) -> None:
        """Give each row its last state in the records; `columns` are those of the backup.

        All old states go first. A backup has some rows that are newer than the first records, so
        states in between could break a unique constraint.
        """
        pending = defaultdict[str, set[Any]](set)
        for table, changes in self._newest_first(records):
            pending[table].update(changes.keys)
        for table, keys in pending.items():
            loader.delete_rows(table, keys)
        columns = {SMALL_BODIES: tables.columns_of(loader.model(SMALL_BODIES)), **columns}
        readers = {table: _RowReader(loader.model(table), columns[table]) for table in pending}
        newest = self._last_states(records, pending, readers)
        for batch in stream_batches.by_count(newest, BATCH_ROWS):
            by_table = defaultdict[str, list[list[Any]]](list)
            for table, row in batch:
                by_table[table].append(row)
            for table, rows in by_table.items():
                loader.insert_rows(table, columns[table], rows)

    def _last_states(
        self,
        records: Sequence[Record],
        pending: Mapping[str, set[Any]],
        readers: Mapping[str, "_RowReader"],
    ) -> Iterator[tuple[str, list[Any]]]:
        for table, changes in self._newest_first(records):
            keys, reader = pending[table], readers[table]
            # An earlier record may have a body as it was before the database damaged it.
            damaged = {r[0] for r in changes.rows if table == SMALL_BODIES and not _is_intact(r)}
            for row in changes.rows:
                if row[reader.key_at] in keys and row[reader.key_at] not in damaged:
                    yield table, reader.values(row)
            keys -= set(changes.keys) - damaged

    def _newest_first(self, records: Sequence[Record]) -> Iterator[tuple[str, TableChanges]]:
        for record in reversed(records):
            try:
                stored = segments.read_record(record)
            except OSError:
                raise DamagedFile(record.file) from None
            key = self._keys[segments.key_id_of(record)]
            yield from journal_format.unseal(record, stored, key).items()


def _is_intact(body_row: Sequence[Any]) -> bool:
    sha256, data, *_ = body_row
    return isinstance(data, bytes) and matches_hash(sha256, data)


class _RowReader:
    """Turns the values of either database's driver into those of a backup."""

    def __init__(self, model: tables.Model, columns: Sequence[str]) -> None:
        by_name = {field.attname: field for field in model._meta.concrete_fields}
        fields = [by_name[name] for name in columns]
        self.key_at = fields.index(model._meta.pk)
        self._conversions: list[tuple[int, Callable[[Any], Any]]] = [
            (at, _from_json if isinstance(field, models.JSONField) else database.to_datetime)
            for at, field in enumerate(fields)
            if isinstance(field, models.JSONField | models.DateTimeField)
        ]

    def values(self, row: list[Any]) -> list[Any]:
        for at, convert in self._conversions:
            if row[at] is not None:
                row[at] = convert(row[at])
        return row


def _from_json(stored: Any) -> Any:
    """Like Django, it takes damaged JSON as text."""
    try:
        return json.loads(stored)
    except (ValueError, TypeError):
        return stored
