"""Database triggers that note each body whose references or files change.

SQLite cannot rebuild a table that the trigger of another one reads. Such a migration drops these
triggers first.
"""

from collections.abc import Iterator

from django.db import connection

from replication.models import BodySweep
from rs3gw.common import triggers

_NOTE = "INSERT INTO replication_bodychange (sha256) "
_NAMED = "SELECT {row}.sha256 WHERE {row}.sha256 <> ''"
# A small write brings its body along, and needs no further work.
_UNLESS_INLINE = " AND NOT EXISTS (SELECT 1 FROM storage_inlinebody WHERE sha256 = NEW.sha256)"
_OF_MOVED_VERSION = (
    "SELECT COALESCE(p.sha256, v.sha256) FROM storage_objectversion v "
    "LEFT JOIN storage_partreference p ON p.version_id = v.id "
    "WHERE NEW.name = 'tier' AND v.actor = NEW.actor AND v.seq = NEW.seq"
)
_REFERRING = ("objectversion", "partreference", "uploadpart", "keptbody")


def install(**_: object) -> None:
    """Create missing triggers; if any was missing, the census looks at all bodies again."""
    if BodySweep._meta.db_table in connection.introspection.table_names():
        triggers.install(_definitions(), BodySweep.objects.all().delete)


def _definitions() -> Iterator[triggers.Trigger]:
    new, old = _NAMED.format(row="NEW"), _NAMED.format(row="OLD")
    references = {
        "insert": new + _UNLESS_INLINE,
        "delete": old,
        "update of sha256": f"{new} UNION ALL {old}",
    }
    tables = {
        **dict.fromkeys(_REFERRING, references),
        "bodylocation": {"insert": new, "delete": old, "update": new},
        "versionattribute": dict.fromkeys(("insert", "update"), _OF_MOVED_VERSION),
    }
    for table, events in tables.items():
        for event, names in events.items():
            yield triggers.Trigger(f"storage_{table}", "body", event, _NOTE + names)
