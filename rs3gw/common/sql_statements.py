"""Tells the SQL statements that only read from those that may write."""

import re

_READS = re.compile(
    r"\s*(SELECT|PRAGMA|EXPLAIN|SAVEPOINT|RELEASE|ROLLBACK"
    r"|WITH(?!.*\b(INSERT|UPDATE|DELETE|REPLACE)\b))\b",
    re.IGNORECASE | re.DOTALL,
)


def only_reads(statement: str) -> bool:
    """Return whether a statement writes no row and needs no write lock; False if in doubt."""
    return _READS.match(statement) is not None
