"""How many bodies and bytes each disk has. Triggers on `BodyLocation` keep the sums.

On PostgreSQL each connection adds to rows of its own, so that no writer waits for another.
"""

import threading
from dataclasses import dataclass
from functools import partial

from django.db import connection
from django.db.models import Max

from rs3gw.common import clock, database, process_state, triggers
from rs3gw.storage import commit
from rs3gw.storage.models import DiskTotal, LocationFill

DIGITS = "0123456789abcdef"
# This event is set once the node's start has recorded what the index may have missed. A command
# that runs earlier must not make an old database look new. Each server and worker process must set
# the event. Otherwise the next start treats all files since the last change of an object as
# unknown.
has_noted_start = process_state.resettable(threading.Event())
_WRITER = {"sqlite": "0", "postgresql": "pg_backend_pid()"}
_ADD = (
    "INSERT INTO storage_disktotal (writer, disk, digit, bodies, size_bytes, changed_ms) "
    "VALUES ({writer}, {values}) ON CONFLICT (disk, digit, writer) DO UPDATE SET "
    "bodies = storage_disktotal.bodies + excluded.bodies, "
    "size_bytes = storage_disktotal.size_bytes + excluded.size_bytes, "
    "changed_ms = COALESCE(NULLIF(excluded.changed_ms, 0), storage_disktotal.changed_ms)"
)
_VALUES = "%s, %s, %s, %s, %s"
_KEPT = (
    "SELECT COALESCE(SUM(bodies), 0) AS n, COALESCE(SUM(size_bytes), 0) AS size "
    "FROM storage_disktotal WHERE disk = %s"
)
_CHANGE_MARK = (
    "SELECT SUM(bodies), SUM(size_bytes), MAX(changed_ms) FROM storage_disktotal WHERE disk = %s"
)
# One statement sees both tables at one moment, and later changes leave the difference as it is.
_DIFFERENCE = (
    "SELECT counted.n - kept.n, counted.size - kept.size FROM "  # noqa: S608  (our own SQL)
    "(SELECT COUNT(*) AS n, COALESCE(SUM(size_bytes), 0) AS size FROM storage_bodylocation "
    f"WHERE disk = %s AND sha256 BETWEEN %s AND %s) counted, ({_KEPT} AND digit = %s) kept"
)


@dataclass(frozen=True, slots=True)
class DiskContents:
    bodies: int
    size_bytes: int


def read(disk_id: str) -> DiskContents:
    [(bodies, size_bytes)] = database.fetch_all(_KEPT, (disk_id,))
    return DiskContents(max(0, int(bodies)), max(0, int(size_bytes)))


def change_mark(disk_id: str) -> str:
    """Return a text that changes when a disk gets or loses a file."""
    [row] = database.fetch_all(_CHANGE_MARK, (disk_id,))
    return " ".join(map(str, row))


def has_rows(disk_id: str) -> bool:
    return DiskTotal.objects.filter(disk=disk_id).exists()


def recount(disk_id: str, digit: str) -> None:
    """Add the rows that are older than the triggers. Only one thread may do so for a disk."""
    span = digit.ljust(64, "0"), digit.ljust(64, "f")
    [(bodies, size_bytes)] = database.fetch_all(_DIFFERENCE, (disk_id, *span, disk_id, digit))
    if bodies or size_bytes:
        values = disk_id, digit, int(bodies), int(size_bytes), 0
        commit.run(partial(database.execute, _add(_VALUES), values))


def note_change(disk_id: str) -> None:
    """Record the time of a change that has no event in the log, in the caller's transaction."""
    if has_noted_start.is_set():
        database.execute(_add(_VALUES), (disk_id, DIGITS[0], 0, 0, clock.now_ms()))


def newest_change() -> float:
    """Return the time of the last `note_change`, in Unix seconds."""
    past = DiskTotal.objects.filter(changed_ms__lte=clock.now_ms())
    return int(past.aggregate(newest=Max("changed_ms"))["newest"] or 0) / 1000


def merge_writers() -> None:
    """Add up the rows of PostgreSQL's connections, which come and go."""
    rows = DiskTotal.objects.exclude(writer=0).order_by("changed_ms")

    def merge() -> None:
        taken = list(rows.select_for_update(skip_locked=True))
        values = [(r.disk, r.digit, r.bodies, r.size_bytes, r.changed_ms) for r in taken]
        database.execute_many(_ADD.format(writer=0, values=_VALUES), values)
        rows.filter(pk__in=[row.pk for row in taken]).delete()

    if connection.vendor != "sqlite" and rows.exists():
        commit.run(merge)


def install_triggers(**_: object) -> None:
    """Create missing triggers after `migrate`; the next start then counts the rows again."""
    if DiskTotal._meta.db_table not in connection.introspection.table_names():
        return
    new = _add("NEW.disk, substr(NEW.sha256, 1, 1), 1, NEW.size_bytes, 0")
    old = _add("OLD.disk, substr(OLD.sha256, 1, 1), -1, -OLD.size_bytes, 0")
    actions = {"insert": new, "delete": old, "update": f"{old}; {new}"}
    wanted = (triggers.Trigger("storage_bodylocation", "total", *one) for one in actions.items())
    triggers.install(wanted, LocationFill.objects.all().delete)


def _add(values: str) -> str:
    return _ADD.format(writer=_WRITER[connection.vendor], values=values)
