"""Database triggers that note each changed key of a bucket that has a lifecycle schedule.

They see every way into the index: clients, other nodes, repairs, imports and corrected clocks.
"""

from django.db import connection

from rs3gw.common import table_locks, triggers
from rs3gw.s3.models import LifecycleSchedule

_NOTE = "INSERT INTO s3_changedkey (bucket_id, key) "
# A damaged row may hold anything, and deleting it must still work.
_KEY = (
    "SELECT {row}.bucket_id, COALESCE({row}.key, '') WHERE EXISTS "
    "(SELECT 1 FROM s3_lifecycleschedule s WHERE s.bucket_id = {row}.bucket_id)"
)
_HAS_MOVED = "(OLD.bucket_id <> NEW.bucket_id OR OLD.key <> NEW.key)"


def install(**_: object) -> None:
    """Create missing triggers; if any was missing, all schedules are made again."""
    if LifecycleSchedule._meta.db_table not in connection.introspection.table_names():
        return
    new, old = _KEY.format(row="NEW"), _KEY.format(row="OLD")
    events = {"insert": new, "delete": old, "update": f"{new} UNION ALL {old} AND {_HAS_MOVED}"}
    wanted = (
        triggers.Trigger("storage_objectversion", "due", event, _NOTE + keys)
        for event, keys in events.items()
    )
    triggers.install(wanted, lambda: LifecycleSchedule.objects.update(bucket_id=None))


def wait_for_writers() -> None:
    """In the transaction that adds a schedule, wait for writes whose triggers did not see it."""
    # A trigger locks the table even if it adds no row.
    table_locks.keep_writers_out("s3_changedkey")
