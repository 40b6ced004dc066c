"""A write outside a transaction is committed before SQLite's writer lock is given back."""

import sqlite3
from contextlib import closing

from django.db.utils import ConnectionHandler

from rs3gw.common.environment.database_url import database_settings


def test_write_with_returning_is_committed_before_its_rows_are_fetched(tmp_path, django_db_blocker):
    found = database_settings(f"sqlite:///{tmp_path}/own", connections_max=2)
    with (
        django_db_blocker.unblock(),
        closing(ConnectionHandler({"default": found})["default"]) as own,
        closing(sqlite3.connect(found["NAME"], timeout=0, isolation_level=None)) as other,
        own.cursor() as cursor,
    ):
        cursor.execute("CREATE TABLE t (n)")
        cursor.execute("INSERT INTO t VALUES (1), (2), (3), (%s) RETURNING n", [4])

        assert other.execute("UPDATE t SET n = n + 10").rowcount == 4
        assert (cursor.fetchone(), cursor.fetchmany(1)) == ((1,), [(2,)])
        assert (list(cursor), cursor.fetchone(), cursor.rowcount) == ([(3,), (4,)], None, 4)
        cursor.execute("DELETE FROM t WHERE n = 11 RETURNING n")
        assert cursor.fetchall() == [(11,)]
        cursor.execute("SELECT count(*) FROM t")
        assert cursor.fetchall() == [(3,)]
