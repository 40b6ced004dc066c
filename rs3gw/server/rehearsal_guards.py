"""Shuts a rehearsal's process off from the network, and from the database of any other node."""

import threading
from typing import Any

from django.db.backends.signals import connection_created

from rs3gw.common import connection_guard, identity, path_checks
from rs3gw.common.identity import IdentityError
from rs3gw.storage.models import ClockShard

_is_database_checked = threading.Event()


def install() -> None:
    connection_guard.install()
    connection_created.connect(_check_first_connection)


def _check_first_connection(*, connection: Any, **_: object) -> None:
    """Python does not see the connections of database drivers, so look at whose data it is."""
    if _is_database_checked.is_set():
        return
    if _stored_writer_ids(connection) - _own_writer_ids():
        connection.close()
        raise IdentityError(
            f"The database {connection.settings_dict['NAME']} has the data of another node, which "
            "a rehearsal must not change. Give RS3GW_DATABASE_URL a database of its own."
        )
    _is_database_checked.set()


def _stored_writer_ids(connection: Any) -> set[int]:
    if ClockShard._meta.db_table not in connection.introspection.table_names():
        return set()
    with connection.cursor() as cursor:
        cursor.execute("SELECT actor FROM storage_clockshard WHERE shard = 0")
        return {actor for (actor,) in cursor.fetchall()}


def _own_writer_ids() -> set[int]:
    present = identity.load() if path_checks.exists(identity.path()) else None
    return {one.actor for one in (present, identity.load_proposed()) if one}
