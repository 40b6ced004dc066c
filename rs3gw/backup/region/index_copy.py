"""Brings the blocks of the next backup to the state of the node's database at one moment.

Most rows are read without a snapshot. A short one then covers what has changed meanwhile. Blocks
go into the catalog first, so that no snapshot waits for a destination.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import chain

from django.conf import settings

from rs3gw.backup import row_changes, tables
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.packs.index_blocks import ID_MAX, IndexRow
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.region.index_rows import TableRows
from rs3gw.backup.row_changes import Marks
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.common import identity

# The table with the contents of small objects. These go into packs, and are not copied as rows.
_SMALL_BODIES = "storage.inlinebody"


class IndexCopy:
    """`follower` is the name under which it has changes noted."""

    def __init__(
        self,
        packs: PackSet,
        follower: str,
        pause: Callable[[float], None],
        rows_of: type[TableRows] = TableRows,
    ) -> None:
        self._packs, self._follower, self._pause = packs, follower, pause
        self._file, self._blocks = packs.catalog.file, packs.blocks
        models = rows_of.models().items()
        self._tables = {name: rows_of(name, one) for name, one in models if name != _SMALL_BODIES}
        self.columns = {name: rows.columns for name, rows in self._tables.items()}

    def prepare(self) -> None:
        """Copy the changed rows without a snapshot, so that the later snapshot can be short."""
        self._begin()
        marks = row_changes.settled_marks(self._pause)
        with self._copying():
            self._copy_changes(marks, is_snapshot=False)

    def take_snapshot(self, on_snapshot: Callable[[], None] = lambda: None) -> None:
        """Bring the copy of the index up to date with one consistent snapshot of the database.

        Args:
            on_snapshot: Is called inside the snapshot, so its queries see the same state as the
                copy.
        """
        marks = row_changes.settled_marks(self._pause)
        with self._copying(), tables.snapshot():
            on_snapshot()
            self._copy_changes(marks, is_snapshot=True)
            with self._file.transaction():
                for table, rows in self._tables.items():
                    if table not in row_changes.TABLES:
                        self._blocks.drop_after(table, 0)
                        self._add(table, rows.numbered())

    def _begin(self) -> None:
        """Go on from the last backup or attempt, if every change since then was noted."""
        token, small_bytes_max = (
            row_changes.follow(self._follower),
            settings.RS3GW_INLINE_BODY_MAX_BYTES,
        )
        basis = [identity.load().actor, tables.last_migrations(), self.columns, small_bytes_max]
        is_same = (token, basis) == (self._file.fact("token"), self._file.fact("basis"))
        if not is_same:
            position = row_changes.settled_marks(self._pause).position
            with self._file.transaction():
                self._blocks.clear(self._tables, small_bytes_max)
                self._file.set_fact("basis", basis)
                self._file.set_fact("position", position)
                self._file.set_fact("last_ids", {})
        self._renew_token(token)

    @contextmanager
    def _copying(self) -> Iterator[None]:
        """After a crash in here, the database may have gone back, so the next copy begins anew."""
        token = self._file.fact("token")
        self._file.set_fact("token", None)
        try:
            yield
        except TransferInterrupted:
            self._renew_token(token)
            raise
        self._renew_token(token)

    def _renew_token(self, token: str) -> None:
        if not (token := row_changes.advance(self._follower, token, self._file.fact("position"))):
            raise BackupError("The node has stopped noting changes. The backup is made again.")
        self._file.set_fact("token", token)

    def _copy_changes(self, marks: Marks, *, is_snapshot: bool) -> None:
        """What lies beyond the marks is looked at again the next time."""
        start, last_ids = self._file.fact("position"), self._file.fact("last_ids")
        for position, changed in row_changes.after(start):
            for table, ids in changed.items():
                last_id = last_ids.get(table, 0)
                self._blocks.mark_stale(table, (one for one in ids if one <= last_id))
            self._file.set_fact("position", max(start, min(position, marks.position)))
            self._packs.inventory.on_read(0)
        for table, mark in marks.last_ids.items():
            rows, last_id = self._tables[table], last_ids.get(table, 0)
            self._blocks.drop_after(table, last_id)
            if not is_snapshot:
                self._blocks.merge_sparse(table, max(0, mark - last_id))
            stale = chain.from_iterable(map(rows.among, self._blocks.stale_ids(table)))
            new = rows.between(last_id, ID_MAX if is_snapshot else mark, is_snapshot=is_snapshot)
            self._add(table, chain(stale, new), mark)

    def _add(self, table: str, rows: Iterable[IndexRow], mark: int = 0) -> None:
        for last_id, size_bytes in self._blocks.add(table, rows):
            last_ids = self._file.fact("last_ids")
            if min(last_id, mark) > last_ids.get(table, 0):
                self._file.set_fact("last_ids", last_ids | {table: min(last_id, mark)})
            self._packs.inventory.on_read(size_bytes)
