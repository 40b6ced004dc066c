"""Database migrations at startup: the web process runs them, and the worker waits for it."""

import logging
from pathlib import Path

from django.apps import apps
from django.core.management import call_command
from django.db import DatabaseError, connection
from django.db.migrations import Migration
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.recorder import MigrationRecorder

from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage.models import ClockShard
from rs3gw.version import VERSION

logger = logging.getLogger(__name__)
WAIT_SECONDS_MAX = 600.0
POLL_SECONDS = 0.5


class TablesMissing(Rs3gwError):
    code = "TablesMissing"
    default_message = (
        "The tables of this node are missing or from an older release, or its database does not "
        "answer. `rs3gw serve --init` or `rs3gw init-node` creates the tables."
    )


class TablesNewer(Rs3gwError):
    code = "TablesNewer"
    default_message = "A newer release of rs3gw has changed this database."


def ensure_tables() -> None:
    """Run the pending migrations."""
    if not MigrationRecorder(connection).has_table() or pending():
        call_command("migrate", verbosity=0, interactive=False)


def check() -> None:
    """Raise `TablesMissing` or `TablesNewer` unless the database matches this release."""
    if pending():
        raise TablesMissing


def wait_for_tables() -> None:
    """Wait until the web process has migrated and initialised the database.

    Raises:
        TablesMissing: It has not for `WAIT_SECONDS_MAX`.
        TablesNewer: This release is older than the tables.
    """
    if _are_tables_ready():
        return
    logger.info(
        "waiting for the web process to prepare the database, %.0f minutes at most",
        WAIT_SECONDS_MAX / 60,
    )
    # The pool would log every failed connection attempt.
    pool_logger = logging.getLogger("psycopg.pool")
    pool_logger.disabled = True
    deadline = clock.monotonic() + WAIT_SECONDS_MAX
    try:
        while not _are_tables_ready():
            if clock.monotonic() > deadline:
                raise TablesMissing
            clock.sleep(POLL_SECONDS)
    finally:
        pool_logger.disabled = False


def _are_tables_ready() -> bool:
    try:
        return not pending() and ClockShard.objects.exists()
    except DatabaseError:
        return False
    finally:
        connection.close()


def migration_names() -> set[tuple[str, str]]:
    """Return the app and name of each migration of this release, without importing it."""
    return {
        (app.label, path.stem)
        for app in apps.get_app_configs()
        for path in Path(app.path, "migrations").glob("[!_~.]*.py")
    }


def pending() -> list[Migration]:
    """Return the pending migrations in order.

    Raises:
        TablesNewer: This release is older than the tables.
    """
    if MigrationRecorder(connection).applied_migrations().keys() == migration_names():
        return []
    executor = MigrationExecutor(connection)
    loader = executor.loader
    known = loader.disk_migrations.keys() | loader.replacements.keys()
    newer = [
        f"{app}.{name}"
        for app, name in sorted(loader.applied_migrations.keys() - known)
        if app in loader.migrated_apps
    ]
    if newer:
        raise TablesNewer(
            f"A newer release of rs3gw has changed this database ({newer[0]}), and this one, "
            f"{VERSION}, could damage it. Start the newer release again, or restore a backup that "
            "this release made."
        )
    return [migration for migration, _ in executor.migration_plan(loader.graph.leaf_nodes())]
