"""Runs hand-written statements on PostgreSQL without the cursors of Django and psycopg.

Those cost more than the rest of a small statement. psycopg still quotes and converts all values.
As on SQLite, Ctrl-C takes effect when the statement has ended.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from psycopg import Connection, OperationalError, errors, pq
from psycopg.adapt import Transformer

CONNECTIONS_MAX = 500
_SUCCESS = frozenset({pq.ExecStatus.TUPLES_OK, pq.ExecStatus.COMMAND_OK})
_IDLE = pq.TransactionStatus.IDLE
_transformer_of = lru_cache(maxsize=CONNECTIONS_MAX)(Transformer)


@dataclass(slots=True)
class Result:
    """As much of a cursor as `rs3gw.common.database` uses."""

    rows: list[tuple[Any, ...]]
    rowcount: int

    def fetchall(self) -> list[tuple[Any, ...]]:
        return self.rows

    def fetchone(self) -> tuple[Any, ...] | None:
        return self.rows[0] if self.rows else None

    def close(self) -> None:
        """Nothing is open."""


def run(connection: Connection, statement: str, parameters: Sequence[Any]) -> Result:
    """Run a statement in which `%s` marks the parameters; raise psycopg's errors."""
    server, transformer = connection.pgconn, _transformer_of(connection)
    values = [b"NULL" if one is None else transformer.as_literal(one) for one in parameters]
    query = statement.encode() % tuple(values)
    if server.transaction_status == _IDLE and not connection.autocommit:
        query = b"BEGIN; " + query
    with connection.lock:
        result = server.exec_(query)
    if result.status not in _SUCCESS:
        error = errors.error_from_result(result)
        raise OperationalError(str(error)) if connection.closed else error
    if not (count := result.ntuples):
        return Result([], result.command_tuples or 0)
    transformer.set_pgresult(result)
    rows = transformer.load_rows(0, count, tuple)
    transformer.set_pgresult(None)
    return Result(rows, count)
