"""`rs3gw migrate`: Django's command, with a shortcut for an empty SQLite database."""

from pathlib import Path
from typing import Any

from django.apps import apps
from django.core.checks import Tags
from django.core.management.base import CommandError
from django.core.management.commands import migrate
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection
from django.db.migrations.recorder import MigrationRecorder

from rs3gw.backup import tables
from rs3gw.backup.journal import notes, opening
from rs3gw.common import clock, path_checks
from rs3gw.common.management_command import NodeCommand, ReportCommand
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.s3.models import S3User
from rs3gw.start import database_checks, migrating, starting
from rs3gw.start.core.evidence import StartCommand

# With one of these, the caller asks for something other than the newest tables.
_OTHER_OPTIONS = ("app_label", "fake", "plan", "check_unapplied", "prune")


class Command(NodeCommand, migrate.Command):
    requires_system_checks = [*ReportCommand.requires_system_checks, Tags.database, Tags.models]

    def execute(self, *args: Any, **options: Any) -> Any:
        """Check that the node's folders and database may be migrated, and run Django's command."""
        # This must come before Django's system checks, which use the database too. A start or a
        # restore that calls this command has checked the folders already.
        only_looks = options["plan"] or options["check_unapplied"]
        if self.is_from_command_line and not only_looks:
            starting.start(StartCommand.MIGRATE)
        else:
            database_checks.check()
        file = Path(connection.settings_dict["NAME"])
        if only_looks and connection.vendor == "sqlite" and not path_checks.exists(file.parent):
            raise CommandError(f"There is no database {file} yet. `rs3gw migrate` creates it.")
        return super().execute(*args, **options)

    def handle(self, *args: Any, **options: Any) -> None:
        if not (options["plan"] or options["check_unapplied"]):
            _end_journal(is_going_back=bool(options["migration_name"]))
        is_plain = connection.vendor == "sqlite" and not any(map(options.get, _OTHER_OPTIONS))
        if not is_plain or connection.introspection.table_names():
            super().handle(*args, **options)
            return
        _create_tables()
        if options["verbosity"]:
            self.stdout.write("Created the tables of this release.")


def _end_journal(*, is_going_back: bool) -> None:
    """Turn off the journal of changed rows on the disks, if the schema is about to change.

    The journal's records fit only one schema. The worker later begins a new journal, with a new
    backup.
    """
    if notes.has_any_trigger() and (is_going_back or tables.has_pending_migrations()):
        opening.turn_off()


def _create_tables() -> None:
    """Create all tables from the models, in one transaction.

    Replaying the migrations gives the same, and takes seconds: SQLite rebuilds a table for most
    changes. Rows that a migration puts into an empty database must be added here too.
    """
    applied: Any = MigrationRecorder.Migration
    names = sorted(migrating.migration_names())
    with connection.schema_editor() as editor:
        for model in (applied, *apps.get_models()):
            if model._meta.can_migrate(connection):
                editor.create_model(model)
        applied.objects.bulk_create(applied(app=app, name=name) for app, name in names)
        create_root_account()
        emit_post_migrate_signal(verbosity=0, interactive=False, db=connection.alias)


def create_root_account() -> None:
    S3User.objects.create(
        user_id=ROOT, account_id=ROOT, display_name=ROOT, created_at=clock.utcnow(), revision=1
    )
