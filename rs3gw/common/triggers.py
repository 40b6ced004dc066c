"""Creates database triggers on SQLite and PostgreSQL.

SQLite drops the triggers of a table that a migration rebuilds, so they are no part of migrations.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from django.db import connection, transaction

from rs3gw.common import table_locks
from rs3gw.common.database import fetch_all

_EXISTING = {
    "sqlite": "SELECT name FROM sqlite_master WHERE type = 'trigger'",
    "postgresql": "SELECT tgname FROM pg_trigger WHERE pg_table_is_visible(tgrelid)",
}
_CREATE = {
    "sqlite": "CREATE TRIGGER IF NOT EXISTS {name} AFTER {event} ON {table} BEGIN {action}; END",
    "postgresql": (
        "CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql "
        "AS $$ BEGIN {action}; RETURN NULL; END $$; "
        "CREATE TRIGGER {name} AFTER {event} ON {table} FOR EACH ROW EXECUTE FUNCTION {name}()"
    ),
}


class Trigger(NamedTuple):
    """Runs `action` for each row after an `event` such as "insert"; `purpose` is in its name."""

    table: str
    purpose: str
    event: str
    action: str


def install(
    wanted: Iterable[Trigger], on_missing: Callable[[], object], *, is_serving: bool = False
) -> None:
    """Create those that are missing, each in one transaction with a call of `on_missing`.

    Raises:
        OperationalError: The node `is_serving`, and a table stays busy.
    """
    existing = {name for (name,) in fetch_all(_EXISTING[connection.vendor], ())}
    for trigger in wanted:
        name = f"{trigger.table}_{trigger.purpose}_{trigger.event.split()[0]}"
        if name not in existing:
            with transaction.atomic(), connection.cursor() as cursor:
                if is_serving:
                    table_locks.keep_writers_out(trigger.table)
                cursor.execute(_CREATE[connection.vendor].format(name=name, **trigger._asdict()))
                on_missing()
