"""Parsing of the database URL."""

from urllib.parse import quote

import pytest

from rs3gw.common.environment.database_url import database_settings
from rs3gw.common.errors import SettingError


def test_pool_reconnect_timeout_is_short():
    database = database_settings("postgres://u:p@host/name", connections_max=4, is_relaxed=False)
    pool = database["OPTIONS"]["pool"]
    # Until then the pool doubles its pauses: by default up to five minutes.
    assert pool["reconnect_timeout"] <= 10


def test_sqlite_path_is_used_verbatim():
    path = "/srv/disk #1/50%/a?b/rs3gw.sqlite3"
    database = database_settings(f"sqlite://{quote(path)}", connections_max=4)
    assert database["NAME"] == path


@pytest.mark.parametrize("path", ["/srv/disk#1/db", "/srv/a?b/db"])
def test_sqlite_path_that_would_be_truncated_is_refused(path):
    with pytest.raises(SettingError, match="%23"):
        database_settings(f"sqlite://{path}", connections_max=4)
