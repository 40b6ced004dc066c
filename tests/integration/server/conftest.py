"""Servers on free ports."""

import pytest
from django.db import connection

from tests.integration.server.raw import Servers

collect_ignore = (
    ["test_commit_markers.py", "test_direct_statements.py"]
    if connection.vendor == "sqlite"
    else ["test_wal_sync.py", "test_locking_statements.py"]
)


@pytest.fixture
def servers():
    started = Servers()
    yield started
    started.stop()
