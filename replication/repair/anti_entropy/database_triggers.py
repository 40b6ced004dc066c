"""Database triggers that record each change of the index for `index_sums`.

They only append to a table, so writers never wait for each other. They also record what somebody
changes by hand, and what a process writes that an upgrade has not restarted yet.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from django.db import connection

from replication.models import IndexChange, IndexSumState
from rs3gw.common import triggers


@dataclass(frozen=True, slots=True)
class Source:
    """A table of the index, and the columns that two nodes must agree on besides the dot."""

    table: str
    columns: tuple[str, ...]
    has_bucket: bool

    def values(self, row: str) -> str:
        """Return SQL for bucket id, writer, sequence number and text of the row of that name."""
        text = " || ' ' || ".join(f"{row}.{column}" for column in self.columns)
        bucket = f"{row}.bucket_id" if self.has_bucket else "0"
        # A damaged row may hold anything, and deleting it must still work.
        numbers = (
            f"COALESCE(CAST({n} AS bigint), 0)" for n in (bucket, f"{row}.actor", f"{row}.seq")
        )
        return f"{', '.join(numbers)}, COALESCE({text}, '')"


SOURCES = (
    Source("storage_objectversion", ("version_id", "state", "key"), has_bucket=True),
    Source("storage_versionattribute", ("name", "set_actor", "set_seq"), has_bucket=False),
)
_INSERT = "INSERT INTO replication_indexchange (sign, bucket_id, actor, seq, text) VALUES "


def install(**_: object) -> None:
    """Create missing triggers, and have the sums recomputed if any was missing.

    It runs after `migrate`, and before each comparison.
    """
    if IndexChange._meta.db_table in connection.introspection.table_names():
        triggers.install(_definitions(), IndexSumState.objects.all().delete)


def _definitions() -> Iterator[triggers.Trigger]:
    for source in SOURCES:
        new, old = f"(1, {source.values('NEW')})", f"(-1, {source.values('OLD')})"
        columns = ", ".join(["actor", "seq", *source.columns, *["bucket_id"] * source.has_bucket])
        events = {"insert": new, "delete": old, f"update of {columns}": f"{old}, {new}"}
        for event, rows in events.items():
            yield triggers.Trigger(source.table, "sum", event, _INSERT + rows)
