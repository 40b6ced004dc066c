"""Database triggers that record each change of the index for `index_sums`.

They only append to a table, so writers never wait for each other. They also record what somebody
changes by hand, and what a process writes that an upgrade has not restarted yet.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from django.db import connection

from replication.models import IndexChange, IndexSumState
from rs3gw.common import triggers
from rs3gw.storage.core.attribute_merging import REGIONAL


@dataclass(frozen=True, slots=True)
class Source:
    """A table of the index, and the columns that two nodes must agree on besides the dot."""

    table: str
    columns: tuple[str, ...]
    has_bucket: bool

    def values(self, row: str, bucket: str = "") -> str:
        """Return SQL for bucket id, writer, sequence number and text of the row of that name."""
        text = " || ' ' || ".join(f"{row}.{column}" for column in self.columns)
        bucket = bucket or (f"{row}.bucket_id" if self.has_bucket else "0")
        # A damaged row may hold anything, and deleting it must still work.
        numbers = (
            f"COALESCE(CAST({n} AS bigint), 0)" for n in (bucket, f"{row}.actor", f"{row}.seq")
        )
        return f"{', '.join(numbers)}, COALESCE({text}, '')"


VERSIONS = Source("storage_objectversion", ("version_id", "state", "key"), has_bucket=True)
ATTRIBUTES = Source("storage_versionattribute", ("name", "set_actor", "set_seq"), has_bucket=False)
SOURCES = (VERSIONS, ATTRIBUTES)
_INSERT = "INSERT INTO replication_indexchange (sign, bucket_id, actor, seq, text)"


def _copied_attributes(version: str, attribute: str, tables: str) -> str:
    """Return SQL for the values of the attributes that rules copy, in their version's bucket."""
    return (
        f"{ATTRIBUTES.values(attribute, f'-{version}.bucket_id')} FROM {tables} "
        f"{version}.actor = {attribute}.actor AND {version}.seq = {attribute}.seq "
        f"AND {attribute}.name NOT IN {tuple(sorted(REGIONAL))}"
    )


COPIED_ATTRIBUTES = _copied_attributes("t", "a", f"{ATTRIBUTES.table} a JOIN {VERSIONS.table} t ON")


def install(**_: object) -> None:
    """Create missing triggers, and have the sums recomputed if any was missing.

    It runs after `migrate`, and before each comparison.
    """
    if IndexChange._meta.db_table in connection.introspection.table_names():
        triggers.install(_definitions(), IndexSumState.objects.all().delete)


def _definitions() -> Iterator[triggers.Trigger]:
    for source in SOURCES:
        new, old = (1, "NEW"), (-1, "OLD")
        bucket_column = ["bucket_id"] if source.has_bucket else []
        columns = ", ".join(["actor", "seq", *source.columns, *bucket_column])
        events = {"insert": [new], "delete": [old], f"update of {columns}": [old, new]}
        for event, rows in events.items():
            values = ", ".join(f"({sign}, {source.values(row)})" for sign, row in rows)
            yield triggers.Trigger(source.table, "sum", event, f"{_INSERT} VALUES {values}")
            actions = (f"{_INSERT} SELECT {sign}, {_joined(source, row)}" for sign, row in rows)
            yield triggers.Trigger(source.table, "bucket_sum", event, "; ".join(actions))


def _joined(source: Source, row: str) -> str:
    """A version and its attributes come and go in any order; they count while both are there."""
    if source is VERSIONS:
        return _copied_attributes(row, "a", f"{ATTRIBUTES.table} a WHERE")
    return _copied_attributes("t", row, f"{VERSIONS.table} t WHERE")
