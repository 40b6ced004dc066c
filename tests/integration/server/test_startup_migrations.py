"""A node's tables: made by one of its processes, awaited by the other."""

from dataclasses import replace

import pytest
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from rs3gw.start import folder_locks, migrating, starting
from rs3gw.start.core.evidence import StartCommand
from rs3gw.start.core.verdict import Action, decide
from rs3gw.start.starting import StartRefused
from tests.helpers import starts


def test_waiting_for_migrations_times_out_with_advice(db, monkeypatch):
    monkeypatch.setattr(starting, "decide", lambda found: replace(decide(found), wait_seconds=-1))

    with pytest.raises(StartRefused, match="serve --init"):
        starts.start(StartCommand.WORK)


def test_existing_tables_are_left_unchanged(db, monkeypatch):
    monkeypatch.setattr(
        migrating, "call_command", lambda *_, **__: pytest.fail("nothing is behind")
    )

    starts.initialise()


@pytest.mark.parametrize(
    "way", [StartCommand.SERVE, StartCommand.INITIALISE, StartCommand.MIGRATE, StartCommand.WORK]
)
def test_older_release_refuses_newer_schema(db, way):
    starts.initialise()
    MigrationRecorder(connection).record_applied("storage", "0999_of_a_newer_release")
    with pytest.raises(StartRefused, match=r"storage\.0999_of_a_newer_release"):
        starts.start(way)


def test_names_of_migrations_are_those_that_django_finds():
    assert migrating.migration_names() == MigrationLoader(None).disk_migrations.keys()


def test_upgrade_does_not_wait_for_its_own_lock_on_a_full_drive(db, settings, monkeypatch):
    starts.initialise()
    pending, lock = [True, False], settings.RS3GW_DATA_DIR / folder_locks.FILE_NAME
    monkeypatch.setattr(migrating, "has_pending", lambda: pending.pop(0))
    # A full drive has the lock's file, but not the name of its holder.
    monkeypatch.setattr(migrating, "run", lambda: lock.write_text(""))

    assert starting.start(StartCommand.SERVE, say=pytest.fail).action is Action.GO_ON
