"""An SQLite file gives its unused pages back, but not while it is in use."""

import sqlite3
from contextlib import closing

import pytest

from rs3gw.common.sqlite.shrinking import CannotShrink, shrink


def test_file_shrinks_once_nobody_uses_it(tmp_path):
    file = tmp_path / "index"
    with closing(sqlite3.connect(file)) as node:
        node.executescript(
            "PRAGMA journal_mode=WAL; CREATE TABLE bodies (body);"
            "INSERT INTO bodies VALUES (zeroblob(1000000)), ('kept');"
            "DELETE FROM bodies WHERE body <> 'kept'"
        )
        with pytest.raises(CannotShrink, match="Stop the node"):
            shrink(file)

    before, after = shrink(file)

    assert after < before / 10
    with closing(sqlite3.connect(file)) as node:
        assert node.execute("SELECT * FROM bodies").fetchall() == [("kept",)]
