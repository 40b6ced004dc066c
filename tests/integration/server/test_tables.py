"""A node's tables: made by one of its processes, awaited by the other."""

import pytest
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder

from rs3gw.server import tables


def test_it_gives_up_with_a_word_on_what_to_do(monkeypatch):
    monkeypatch.setattr(tables, "pending", lambda: ["a migration"])
    monkeypatch.setattr(tables, "WAIT_SECONDS_MAX", -1)

    with pytest.raises(tables.TablesMissing, match="serve --init"):
        tables.wait_for_tables()


def test_tables_that_are_there_are_left_alone(db, monkeypatch):
    monkeypatch.setattr(tables, "call_command", lambda *_, **__: pytest.fail("nothing is behind"))

    tables.ensure_tables()


def test_an_older_release_refuses_what_a_newer_one_has_changed(db):
    MigrationRecorder(connection).record_applied("storage", "0999_of_a_newer_release")
    for start in (tables.ensure_tables, tables.check, tables.wait_for_tables):
        with pytest.raises(tables.TablesNewer, match=r"storage\.0999_of_a_newer_release"):
            start()
