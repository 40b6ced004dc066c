"""Checks at a node's start that its SQLite or PostgreSQL database is usable, and gives advice.

`check` refuses a database on which a node cannot run. Some problems only refuse a new, empty
database, because a node that has its data there must still start; `log_warnings` reports those.
"""

import logging
import shlex
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

from django.db import DatabaseError, NotSupportedError, connection, transaction

from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
SQLITE_MIN = (3, 34)
_STATUS_QUERY = (
    "SELECT current_setting('server_encoding'), pg_is_in_recovery(), "
    "current_setting('transaction_read_only') = 'on', "
    "coalesce(has_schema_privilege(current_schema(), 'CREATE'), false), "
    "to_regclass('storage_objectversion') IS NOT NULL, "
    "'off' IN (current_setting('fsync'), current_setting('synchronous_commit'))"
)
# Finds the server's defaults that differ from what rs3gw sets for each session. They matter behind
# a connection pooler such as PgBouncer, which may lose the settings of a session.
_WRONG_DEFAULTS = (
    "SELECT name, boot_val FROM pg_settings "
    "WHERE (name IN ('default_transaction_isolation', 'IntervalStyle') AND reset_val <> boot_val) "
    "OR (name = 'extra_float_digits' AND reset_val NOT IN ('1', '2', '3'))"
)
_CREATE = "CREATE DATABASE name OWNER user ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0"


class UnusableDatabase(Rs3gwError):
    code = "UnusableDatabase"


class _PostgresqlStatus(NamedTuple):
    encoding: str
    is_standby: bool
    is_read_only: bool
    may_create: bool
    has_tables: bool
    loses_commits: bool
    pooler_problem: str


def check() -> None:
    """Raise `UnusableDatabase` if a node cannot run on this database."""
    if connection.vendor == "sqlite":
        _check_sqlite()
    else:
        _check_postgresql(_read_postgresql_status())


def describe_failure(error: DatabaseError) -> str:
    """Return the refusal for a database that has failed during a start."""
    reason = " ".join(str(error).split())
    if connection.vendor != "sqlite":
        return f"PostgreSQL has failed ({reason}). Its own log says more. Then run:\n  rs3gw check"
    name = str(connection.settings_dict["NAME"])
    return (
        f"The database {name} cannot be used ({reason}). Its folder must be mounted, have free "
        "space, and belong to the node's user. This shows the folder:\n"
        f"  ls -la {shlex.quote(str(Path(name).parent))}"
    )


def log_warnings() -> None:
    """Log database problems that do not prevent the start."""
    if connection.vendor == "sqlite":
        return
    facts = _read_postgresql_status()
    if facts.encoding != "UTF8":
        logger.warning(
            "the database has the encoding %s, so keys, tags and names outside ASCII can fail. "
            "Stop the node, create another database (%s), copy the data with `pg_dump "
            "--encoding=UTF8 old | psql new`, and name the new one in RS3GW_DATABASE_URL",
            facts.encoding,
            _CREATE,
        )
    if facts.pooler_problem:
        logger.warning("%s", facts.pooler_problem)
    if facts.loses_commits:
        logger.warning(
            "PostgreSQL has fsync or synchronous_commit off: a crash can lose confirmed writes"
        )


def _check_sqlite() -> None:
    advice = (
        "Use a Python with a newer SQLite, such as that of `uv python install` or of the container "
        "image, or name a PostgreSQL database in RS3GW_DATABASE_URL."
    )
    if sqlite3.sqlite_version_info < SQLITE_MIN:
        needed = ".".join(map(str, SQLITE_MIN))
        raise UnusableDatabase(
            f"This Python has SQLite {sqlite3.sqlite_version}, and rs3gw needs {needed}. {advice}"
        )
    with closing(sqlite3.connect(":memory:")) as memory:
        try:
            memory.execute("SELECT json_valid('{}')")
        except sqlite3.OperationalError:
            raise UnusableDatabase(f"This Python's SQLite lacks JSON functions. {advice}") from None


def _check_postgresql(facts: _PostgresqlStatus) -> None:
    if facts.is_standby:
        raise UnusableDatabase(
            "This PostgreSQL server is a read-only standby. Name the primary in "
            "RS3GW_DATABASE_URL, or promote the standby."
        )
    # `rs3gw check` makes its own connection read-only.
    if facts.is_read_only and not connection.settings_dict.get("IS_READ_ONLY"):
        raise UnusableDatabase(
            "The database is read-only. Turn default_transaction_read_only off for this database "
            "and its user."
        )
    # A node that has its data there already must still start: see `log_warnings`.
    if facts.has_tables:
        return
    if facts.encoding != "UTF8":
        raise UnusableDatabase(
            f"The database has the encoding {facts.encoding}, and rs3gw needs UTF8. Create "
            f"another one, and name it in RS3GW_DATABASE_URL: {_CREATE}"
        )
    if facts.pooler_problem:
        raise UnusableDatabase(facts.pooler_problem)
    if not facts.may_create:
        raise UnusableDatabase(
            "The user in RS3GW_DATABASE_URL may not create tables. Make it the owner of the "
            "database, or run there: GRANT CREATE ON SCHEMA public TO user"
        )


def _read_postgresql_status() -> _PostgresqlStatus:
    try:
        # In a transaction, so that a pooler that allows none says so now.
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(_STATUS_QUERY)
            return _PostgresqlStatus._make([*cursor.fetchone(), _pooler_problem()])
    except NotSupportedError as error:
        raise UnusableDatabase(
            f"{error} Upgrade the server, or name another one in RS3GW_DATABASE_URL."
        ) from None
    except DatabaseError as error:
        raise UnusableDatabase(
            "PostgreSQL cannot be used. Start it, or correct RS3GW_DATABASE_URL. The reason: "
            f"{_connection_error() or error}"
        ) from None


def _pooler_problem() -> str:
    """Return the advice for a connection pooler that may lose needed settings; otherwise ""."""
    wrapper: Any = connection
    if not wrapper.is_behind_pooler:
        return ""
    with connection.cursor() as cursor:
        cursor.execute(_WRONG_DEFAULTS)
        fixes = " ".join(
            f"ALTER ROLE CURRENT_USER SET {name} = '{value}';" for name, value in cursor
        )
    if not fixes:
        return ""
    return (
        "A pooler such as PgBouncer can lose the settings that rs3gw gives each connection. Run "
        f"this as the user of RS3GW_DATABASE_URL, and restart the pooler: {fixes}"
    )


def _connection_error() -> str:
    """Connect directly and return the error, or "". The pool itself only reports a timeout."""
    wrapper: Any = connection
    try:
        wrapper.Database.connect(**wrapper.get_connection_params()).close()
    except wrapper.Database.Error as error:
        return " ".join(str(error).split())
    return ""
