"""A node's tables: made by one of its processes, awaited by the other."""

import pytest
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from rs3gw.server import migrating


def test_waiting_for_migrations_times_out_with_advice(monkeypatch):
    monkeypatch.setattr(migrating, "pending", lambda: ["a migration"])
    monkeypatch.setattr(migrating, "WAIT_SECONDS_MAX", -1)

    with pytest.raises(migrating.TablesMissing, match="serve --init"):
        migrating.wait_for_tables()


def test_existing_tables_are_left_unchanged(db, monkeypatch):
    monkeypatch.setattr(
        migrating, "call_command", lambda *_, **__: pytest.fail("nothing is behind")
    )

    migrating.ensure_tables()


def test_older_release_refuses_newer_schema(db):
    MigrationRecorder(connection).record_applied("storage", "0999_of_a_newer_release")
    for start in (migrating.ensure_tables, migrating.check, migrating.wait_for_tables):
        with pytest.raises(migrating.TablesNewer, match=r"storage\.0999_of_a_newer_release"):
            start()


def test_names_of_migrations_are_those_that_django_finds():
    assert migrating.migration_names() == MigrationLoader(None).disk_migrations.keys()
