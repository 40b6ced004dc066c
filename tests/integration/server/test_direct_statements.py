"""On PostgreSQL, hand-written statements do what they would do on Django's cursor."""

import uuid
from datetime import UTC, datetime
from decimal import Decimal

import pytest
from django.db import DataError, IntegrityError, OperationalError, connection, transaction

from replication.models import BodyChange
from rs3gw.common import database

pytestmark = pytest.mark.django_db(transaction=True)
INSERT = "INSERT INTO replication_bodychange (sha256) VALUES (%s)"
VALUES = (
    *(None, True, -1, 2**63 - 1, Decimal("1.5"), uuid.UUID(int=1), [1, 2]),
    *("", "it's \\' 100%s; --", "größe 🙂", bytes(range(256)), datetime(2030, 1, 2, tzinfo=UTC)),
)


def test_values_come_back_as_from_a_cursor():
    statement = f"SELECT {'%s, ' * len(VALUES)} 7 %% 4, 1-%s, CAST('[1]' AS jsonb)"
    with connection.cursor() as cursor:
        cursor.execute(statement, (*VALUES, -1))
        expected = cursor.fetchall()

    assert database.fetch_all(statement, (*VALUES, -1)) == expected == [(*VALUES, 3, 2, "[1]")]


def test_first_statement_of_a_transaction_is_rolled_back():
    with transaction.atomic():
        assert database.execute(INSERT, ["a"]) == 1
        transaction.set_rollback(True)

    assert not BodyChange.objects.exists()


def test_errors_are_those_of_django():
    with pytest.raises(IntegrityError) as raised, transaction.atomic():
        database.execute(INSERT, [None])
    with pytest.raises(DataError):
        database.execute(INSERT, ["a\0b"])

    assert raised.value.__cause__.sqlstate == "23502"
    assert database.fetch_one("SELECT 1", ()) == (1,)


def test_commit_that_the_server_refuses_raises():
    with pytest.raises(IntegrityError), transaction.atomic():
        database.execute(
            "INSERT INTO storage_partreference (version_id, sha256) VALUES (-1, '')", ()
        )


def test_lost_connection_is_an_operational_error():
    for statement in ("SELECT pg_terminate_backend(pg_backend_pid())", "SELECT 1"):
        with pytest.raises(OperationalError):
            database.fetch_all(statement, ())
    database.release_connections()

    assert database.fetch_one("SELECT 1", ()) == (1,)
