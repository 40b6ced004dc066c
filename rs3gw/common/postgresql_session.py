"""Gives each connection to PostgreSQL the settings that rs3gw needs, whatever the server's are.

Django sets the time zone and the client encoding itself.
"""

from typing import Any
from weakref import WeakSet

_SETTINGS = (
    # Writers wait for a locked row and then go on. At a stricter level they would fail instead.
    "SET default_transaction_isolation = 'read committed';"
    # The driver reads times, intervals and exact floats only in these formats.
    "SET DateStyle = 'ISO'; SET IntervalStyle = 'postgres'; SET extra_float_digits = 3;"
    "SET standard_conforming_strings = on"
)
_configured: WeakSet[Any] = WeakSet()


def configure(*, connection: Any, **_: object) -> None:
    """Receive `connection_created`, which Django sends whenever the pool lends a connection."""
    if connection.vendor == "postgresql" and connection.connection not in _configured:
        with connection.wrap_database_errors:
            connection.connection.execute(_SETTINGS)
        _configured.add(connection.connection)
