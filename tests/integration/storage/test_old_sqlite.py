"""SQLite 3.34, which RHEL 9 has, does not know `RETURNING`."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from rs3gw.notifications import queue
from rs3gw.storage import rows


@pytest.fixture
def without_returning(bucket, monkeypatch):
    monkeypatch.setattr(connection.features, "can_return_columns_from_insert", False)
    with CaptureQueriesContext(connection) as queries:
        yield
    if connection.vendor == "sqlite":
        assert [query for query in queries if "RETURNING" in query["sql"]] == []


def test_objects_are_written_and_replaced_without_returning_clause(without_returning, bucket, put):
    put("key", b"old")
    [old] = rows.read_siblings(bucket.pk, "key")
    put("key", b"new")
    [new] = rows.read_siblings(bucket.pk, "key")
    assert new.stamp.seq == old.stamp.seq + 1


def test_sequence_numbers_are_assigned_without_returning_clause(without_returning):
    assert rows.allocate_position(0) + 1 == rows.allocate_position(0)
    items = [queue.append("hook", "stream", 7, "rule", "{}") for _ in range(2)]
    assert [(item.number, item.hlc) for item in items] == [(1, 7), (2, 8)]
