"""Which statements take SQLite's write lock."""

import pytest
from django.db import connection

from rs3gw.common import database


@pytest.mark.parametrize(
    ("ending", "is_write"),
    [("SELECT * FROM one", False), ("DELETE FROM cluster_seedcontact", True)],
)
def test_statement_that_begins_with_a_subquery_locks_only_to_write(
    transactional_db, ending, is_write
):
    locked = []
    connection.ensure_connection()
    connection.connection.set_trace_callback(
        lambda _: locked.append(connection.writer_lock.is_held)
    )
    try:
        database.execute(f"WITH one AS (SELECT 1)\n{ending}", ())
    finally:
        connection.connection.set_trace_callback(None)
    assert set(locked) == {is_write}
