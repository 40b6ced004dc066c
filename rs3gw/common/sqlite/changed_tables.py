"""Finds the tables whose foreign keys a migration may have broken.

Django would check all tables after each migration, and so read a row for every object.
"""

import sqlite3

_REFERENCES = (
    'SELECT t.name, k."table", k."from", k."to" '
    "FROM sqlite_master t, pragma_foreign_key_list(t.name) k WHERE t.type = 'table'"
)
# Django rebuilds a table under this name, and keeps the keys of its rows.
_REBUILT = "new__"


class ChangedTables:
    """Hears of each statement and trigger of a connection, as its authorizer."""

    def __init__(self) -> None:
        self._changes: set[tuple[int, str, str | None]] = set()
        self._dropping: str | None = None

    def record(self, action: int, table: str | None, column: str | None, *_: object) -> int:
        # SQLite reports a dropped table as a delete too.
        is_drop = action == sqlite3.SQLITE_DELETE and table == self._dropping
        self._dropping = table if action == sqlite3.SQLITE_DROP_TABLE else None
        if table and not is_drop:
            self._changes.add((action, table.removeprefix(_REBUILT), column))
        return sqlite3.SQLITE_OK

    def to_check(self, connection: sqlite3.Connection) -> list[str]:
        """Return the tables with new references, or with references to rows that may be gone."""
        found = set()
        for table, parent, column, key in connection.execute(_REFERENCES).fetchall():
            risks = {
                (sqlite3.SQLITE_INSERT, table, None),
                (sqlite3.SQLITE_UPDATE, table, column),
                (sqlite3.SQLITE_DELETE, parent, None),
                (sqlite3.SQLITE_UPDATE, parent, key),
            }
            if risks & self._changes:
                found.add(table)
        return sorted(found)
