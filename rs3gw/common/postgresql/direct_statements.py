"""Runs hand-written statements on PostgreSQL without the cursors of Django and psycopg.

Those cost more than the rest of a small statement. psycopg still quotes and converts all values.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from psycopg import Connection, errors, generators, pq
from psycopg.adapt import Transformer

CONNECTIONS_MAX = 500
_SUCCESS = frozenset({pq.ExecStatus.TUPLES_OK, pq.ExecStatus.COMMAND_OK})
_transformer_of = lru_cache(maxsize=CONNECTIONS_MAX)(Transformer)


class Result(NamedTuple):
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
    if not connection.autocommit and server.transaction_status == pq.TransactionStatus.IDLE:
        query = b"BEGIN; " + query
    with connection.lock:
        server.send_query(query)
        results = connection.wait(generators.execute(server))
    for result in results:
        if result.status not in _SUCCESS:
            raise errors.error_from_result(result)
    last, rows = results[-1], []
    if last.ntuples:
        transformer.set_pgresult(last)
        rows = transformer.load_rows(0, last.ntuples, tuple)
        transformer.set_pgresult(None)
    return Result(rows, last.command_tuples or 0)
