"""Turns a database URL into Django's settings."""

import os
from urllib.parse import parse_qsl, unquote

from rs3gw.common.environment import urls
from rs3gw.common.errors import SettingError


def database_settings(
    url: str, *, connections_max: int, is_relaxed: bool = False, is_read_only: bool = False
) -> dict[str, object]:
    """Return Django's settings of a database.

    Args:
        url: `sqlite:///path` or `postgres://user:secret@host:port/name`.
        connections_max: Most connections of this process to PostgreSQL.
        is_relaxed: Whether what this process writes to SQLite may be lost at power loss.
        is_read_only: Whether the database refuses what this process writes.

    Raises:
        SettingError: The URL cannot be used.
    """
    allowed = "it must be sqlite:///absolute/path or postgres://user:password@host:port/name"
    parts = urls.split("RS3GW_DATABASE_URL", url)
    if parts.scheme == "sqlite" and (parts.query or parts.fragment):
        why = "write ? as %3F and # as %23 in the path of a file"
        raise SettingError("RS3GW_DATABASE_URL", url, why)
    if parts.scheme == "sqlite" and parts.path:
        file = _behind_link(unquote(parts.path))
        return {
            "ENGINE": "rs3gw.common.sqlite",
            "NAME": file,
            # A new connection reads the whole schema, which takes longer than most requests.
            "CONN_MAX_AGE": None,
            "OPTIONS": {"is_relaxed": is_relaxed, "is_read_only": is_read_only},
            "TEST": {"NAME": f"{file}.test"},
        }
    if parts.scheme not in {"postgres", "postgresql"} or not parts.path.strip("/"):
        raise SettingError("RS3GW_DATABASE_URL", urls.without_password(url), allowed)
    query = dict(parse_qsl(parts.query))
    return {
        "ENGINE": "rs3gw.common.postgresql",
        "IS_READ_ONLY": is_read_only,
        "NAME": unquote(parts.path.strip("/")),
        "USER": unquote(parts.username or ""),
        "PASSWORD": unquote(parts.password or ""),
        "HOST": query.pop("host", None) or unquote(parts.hostname or ""),
        "PORT": str(parts.port or ""),
        "OPTIONS": {
            "pool": {
                "min_size": 1,
                "max_size": connections_max,
                "timeout": 10,
                # The pool's backoff grows to minutes while the server is down. This resets it, so
                # the next request reconnects at once.
                "reconnect_timeout": 5,
            },
            "connect_timeout": 5,
            **query,
        },
    }


def _behind_link(file: str) -> str:
    """Return the target of a database file that is a symbolic link; any other path unchanged.

    SQLite keeps its write-ahead log beside the target, so code that syncs, measures or moves the
    log must look there too.
    """
    return os.path.realpath(file) if os.path.islink(file) else file  # noqa: PTH114  (it must not raise)
