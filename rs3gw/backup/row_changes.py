"""Tells a backup which rows of the large tables have changed since the last one.

New rows are known by their IDs. Triggers note the updates and deletes, but only while a backup of
this node follows them.
"""

import secrets
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import NamedTuple

from django.db import OperationalError, connection
from django.db.models import Min

from rs3gw.common import clock, database, triggers
from rs3gw.common.errors import Rs3gwError
from rs3gw.storage import commit
from rs3gw.storage.models import RowChange, RowFollower

# A note has the place of its table in this list. Their IDs only grow, and no row is ever replaced
# by `INSERT OR REPLACE`, which runs no trigger. Each backup reads all other tables whole.
TABLES = (
    "storage.objectversion",
    "storage.versionattribute",
    "storage.partreference",
    "storage.conflictrecord",
    "storage.conflictvalue",
    "storage.endedupload",
    "replication.replicationeventrecord",
    "replication.delivery",
    "replication.helddelete",
    "replication.quarantinedversion",
    "replication.unusedcopy",
    "notifications.notification",
    "audit.auditentry",
    "usage.usageday",
    "replication.takenversion",
)
# A follower that is further behind is given up, and its next backup reads all rows.
NOTES_MAX = 10_000_000
NOTES_PER_STEP = 20_000
WRITERS_SECONDS_MAX = 600.0
POLL_SECONDS = 0.05
_NOTES = "storage_rowchange"
_NAMES = [table.replace(".", "_") for table in TABLES]
_NOTE = (
    "INSERT INTO storage_rowchange (source, row_id) SELECT {source}, OLD.id "
    "WHERE EXISTS (SELECT 1 FROM storage_rowfollower)"
)
_WRITERS = (
    "SELECT virtualtransaction FROM pg_locks WHERE mode = 'RowExclusiveLock' "
    "AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) "
    "AND relation = ANY(%s::text[]::regclass[])"
)


class Marks(NamedTuple):
    """The last note, and the last row of each table. No lower ID can appear any more."""

    position: int
    last_ids: dict[str, int]


def follow(name: str) -> str:
    """Have changes noted from now on; return the follower's token, "" if any may be missing."""
    _install_triggers()
    if follower := RowFollower.objects.filter(name=name).first():
        return follower.token
    commit.run(partial(RowFollower.objects.create, name=name, position=_last_id(_NOTES)))
    return ""


def advance(name: str, token: str, position: int) -> str:
    """Release the notes up to a position; return a new token, "" if the follower has another one.

    By the token, a backup notices that the database or its catalog was put back to an older state.
    """
    new, own = secrets.token_hex(8), RowFollower.objects.filter(name=name, token=token)
    return new if commit.run(partial(own.update, position=position, token=new)) else ""


def settled_marks(pause: Callable[[float], None]) -> Marks:
    marks = Marks(_last_id(_NOTES), dict(zip(TABLES, map(_last_id, _NAMES), strict=True)))
    database.wait_for_local_sync()
    # PostgreSQL commits rows in another order than that of their IDs.
    writers, deadline = _writers(), clock.monotonic() + WRITERS_SECONDS_MAX
    while writers := writers and writers & _writers():
        if clock.monotonic() > deadline:
            raise Rs3gwError("A transaction has been open for ten minutes. End it in PostgreSQL.")
        pause(POLL_SECONDS)
    return marks


def progress() -> list[int]:
    """Return numbers that change with these tables, but not when notes are released."""
    [(released,)] = database.fetch_all("SELECT MAX(position) FROM storage_rowfollower", ())
    return [max(_last_id(_NOTES), released or 0), *map(_last_id, _NAMES)]


def after(position: int) -> Iterator[tuple[int, dict[str, list[int]]]]:
    """Yield batches of notes: the position of the last one, and the IDs by table."""
    query = "SELECT id, source, row_id FROM storage_rowchange WHERE id > %s AND id <= %s"
    last = _last_id(_NOTES)
    while page := database.fetch_all(
        f"{query} ORDER BY id LIMIT {NOTES_PER_STEP}", (position, last)
    ):
        position, ids = page[-1][0], dict[str, list[int]]()
        for _, source, row_id in page:
            ids.setdefault(TABLES[source], []).append(row_id)
        yield position, ids


def keep_only(names: Collection[str]) -> None:
    """Give up the other followers and those far behind, and delete the notes that none needs."""
    first, last = RowChange.objects.aggregate(first=Min("pk"))["first"], _last_id(_NOTES)
    kept = RowFollower.objects.filter(name__in=names)
    if first and last - first > NOTES_MAX:
        kept = kept.filter(position__gte=last - NOTES_MAX)
    if (others := RowFollower.objects.exclude(pk__in=kept)).exists():
        commit.run(others.delete)
    done = min([last, *kept.values_list("position", flat=True)])
    for start in range(first or done + 1, done + 1, NOTES_PER_STEP):
        end = min(done, start + NOTES_PER_STEP)
        commit.run(partial(database.execute, "DELETE FROM storage_rowchange WHERE id <= %s", [end]))


def _install_triggers() -> None:
    """A node that makes no backups has none, and so pays nothing."""
    wanted = [
        triggers.Trigger(table, "backup", event, _NOTE.format(source=source))
        for source, table in enumerate(_NAMES)
        for event in ("update", "delete")
    ]
    try:
        triggers.install(wanted, RowFollower.objects.all().delete, is_serving=True)
    except OperationalError as error:
        raise Rs3gwError("The database is busy. The backup is made again.") from error


def _last_id(table: str) -> int:
    return database.fetch_all(f"SELECT MAX(id) FROM {table}", ())[0][0] or 0  # noqa: S608


def _writers() -> set[database.Row]:
    is_sqlite = connection.vendor == "sqlite"
    return set(() if is_sqlite else database.fetch_all(_WRITERS, [[_NOTES, *_NAMES]]))
