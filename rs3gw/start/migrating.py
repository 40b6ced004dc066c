"""Finds and runs the Django migrations that the node's database lacks.

A start uses this module to upgrade the tables, and to refuse a database that a newer release has
migrated already.
"""

from pathlib import Path

from django.apps import apps
from django.core.management import call_command
from django.db import connection
from django.db.migrations import Migration
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.recorder import MigrationRecorder

from rs3gw.common import path_checks
from rs3gw.common.errors import Rs3gwError
from rs3gw.version import VERSION


class TablesNewer(Rs3gwError):
    """The database has a migration that this release does not know."""

    code = "TablesNewer"
    default_message = "A newer release of rs3gw has changed this database."


def run() -> None:
    """Create the tables, or run their pending migrations."""
    call_command("migrate", verbosity=0, interactive=False)


def has_pending() -> bool:
    """Return whether the tables have yet to be created, or lack a migration of this release.

    Raises:
        TablesNewer: The database has a migration that this release does not know.
    """
    was_ever_migrated = MigrationRecorder(connection).has_table()
    return not was_ever_migrated or bool(pending())


def migration_names() -> set[tuple[str, str]]:
    """Return the app and name of each migration of this release, from the names of the files."""
    # Like Django, this skips the files whose names begin with "_", "~" or ".".
    return {
        (app.label, path.stem)
        for app in apps.get_app_configs()
        for path in path_checks.matching(Path(app.path, "migrations"), "[!_~.]*.py")
    }


def pending() -> list[Migration]:
    """Return the pending migrations in order.

    Raises:
        TablesNewer: This release is older than the tables.
    """
    # In the usual case nothing is pending. Comparing names shows that without importing every
    # migration.
    if MigrationRecorder(connection).applied_migrations().keys() == migration_names():
        return []
    executor = MigrationExecutor(connection)
    loader = executor.loader
    # `replacements` are the squashed migrations, each of which stands for several others.
    known = loader.disk_migrations.keys() | loader.replacements.keys()
    # Ignore the records of apps that are not installed, or that have no migrations in this release.
    unknown_names = [
        f"{app}.{name}"
        for app, name in sorted(loader.applied_migrations.keys() - known)
        if app in loader.migrated_apps
    ]
    if unknown_names:
        example = unknown_names[0]
        raise TablesNewer(
            f"A newer release of rs3gw has changed this database ({example}), and this one, "
            f"{VERSION}, could damage it. Start the newer release again, or restore a backup that "
            "this release made."
        )
    # The leaves of the graph are the last migration of each app.
    plan = executor.migration_plan(loader.graph.leaf_nodes())
    return [migration for migration, _is_backwards in plan]
