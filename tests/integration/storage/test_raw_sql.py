"""Raw SQL sent straight to the driver behaves like SQL sent through Django."""

import threading

import pytest
from django.db import IntegrityError, ProgrammingError, connection, transaction
from django.db.utils import OperationalError
from django.test.utils import CaptureQueriesContext

from rs3gw.common import database
from rs3gw.storage.models import ClockShard

_ADD = "INSERT INTO storage_clockshard (shard, actor, seq, position, hlc) VALUES (%s, %s, 0, 0, 0)"
_COUNT = "SELECT COUNT(*) FROM storage_clockshard WHERE shard %% 2 = %s"


@pytest.fixture
def odd(db):
    ClockShard.objects.all().delete()
    for shard in (1, 2, 3):
        database.execute(_ADD, (shard, 100 + shard))


def test_raw_sql_returns_rows_and_keeps_literal_percent_sign(odd):
    assert database.fetch_one(_COUNT, (1,)) == (2,)
    assert database.fetch_all("SELECT shard FROM storage_clockshard ORDER BY 1", ()) == [
        (1,),
        (2,),
        (3,),
    ]
    assert database.fetch_one("SELECT shard FROM storage_clockshard WHERE shard = %s", (9,)) is None


def test_raw_sql_raises_django_exceptions(odd):
    with pytest.raises(IntegrityError), transaction.atomic():
        database.execute(_ADD, (1, 7))
    with pytest.raises((OperationalError, ProgrammingError)), transaction.atomic():
        database.fetch_one("SELECT nothing FROM nowhere", ())
    assert database.fetch_one(_COUNT, (1,)) == (2,)


def test_raw_sql_is_seen_by_query_capture(odd):
    with CaptureQueriesContext(connection) as queries:
        database.fetch_one(_COUNT, (1,))
    assert len(queries) == 1


@pytest.mark.django_db(transaction=True)
def test_write_outside_transaction_waits_for_write_lock():
    """SQLite would fail instead: the lock of all writers is taken for it."""
    ClockShard.objects.all().delete()
    done = threading.Event()

    def write():
        try:
            database.execute(_ADD, (5, 105))
            done.set()
        finally:
            connection.close()

    other = threading.Thread(target=write)
    with transaction.atomic():
        database.execute(_ADD, (4, 104))
        other.start()
    other.join(timeout=60)
    assert done.is_set()
    assert ClockShard.objects.count() == 2
