"""Servers on free ports."""

import pytest
from django.db import connection

from tests.integration.server.raw import Servers

# PostgreSQL syncs by itself.
collect_ignore = (
    [] if connection.vendor == "sqlite" else ["test_traffic_tables.py", "test_wal_sync.py"]
)


@pytest.fixture
def servers():
    started = Servers()
    yield started
    started.stop()
