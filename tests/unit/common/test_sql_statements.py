"""The write lock and the count of changed settings agree on which statements only read."""

import pytest

from rs3gw.common.sql_statements import only_reads
from rs3gw.common.traffic_tables import changes_settings


@pytest.mark.parametrize(
    ("statement", "is_read"),
    [
        ("SELECT 1", True),
        ("\n select deleted_at from t", True),
        ("WITH one AS (SELECT 1)\nSELECT * FROM one", True),
        ('SAVEPOINT "s1"', True),
        ("WITH one AS (SELECT 1)\ndelete FROM t", False),
        ("INSERT INTO t SELECT 1", False),
        ("DROP TABLE t", False),
    ],
)
def test_statement_either_only_reads_or_may_change_settings(statement, is_read):
    assert (only_reads(statement), changes_settings(statement)) == (is_read, not is_read)
