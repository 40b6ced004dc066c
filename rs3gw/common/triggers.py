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
_DROP = {"sqlite": "DROP TRIGGER {name}", "postgresql": "DROP FUNCTION {name} CASCADE"}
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
    present = existing()
    for trigger in wanted:
        name = f"{trigger.table}_{trigger.purpose}_{trigger.event.split()[0]}"
        if name not in present:
            with transaction.atomic(), connection.cursor() as cursor:
                if is_serving:
                    table_locks.keep_writers_out(trigger.table)
                cursor.execute(_CREATE[connection.vendor].format(name=name, **trigger._asdict()))
                on_missing()


def existing(purpose: str = "") -> set[str]:
    """Return the names of all triggers, or of those whose name ends in `_<purpose>_<event>`."""
    names = (name for (name,) in fetch_all(_EXISTING[connection.vendor], ()))
    return {name for name in names if not purpose or name.split("_")[-2:-1] == [purpose]}


def remove(purpose: str) -> None:
    """Drop the triggers with a purpose; raise `OperationalError` if a table stays busy."""
    names, is_sqlite = sorted(existing(purpose)), connection.vendor == "sqlite"
    if not names:
        return
    # PostgreSQL keeps each table locked until the commit, so it gets one transaction for each
    # trigger. SQLite drops all triggers in one.
    batches = [names] if is_sqlite else [[name] for name in names]
    for batch in batches:
        with transaction.atomic(), connection.cursor() as cursor:
            if not is_sqlite:
                cursor.execute(f"SET LOCAL lock_timeout = {table_locks.VACUUM_WAIT_MS}")
            for name in batch:
                cursor.execute(_DROP[connection.vendor].format(name=name))
