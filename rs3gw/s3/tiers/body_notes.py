"""Notes the bodies that the transition job must look at, mostly by database triggers.

A note for `FILES` says that this node's file may be spare. One for a class says that a copy there
may be. A missing note wastes space until the job's slow checks come by.

SQLite cannot rebuild a table that these triggers read. Such a migration drops them first.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping

from django.db import connection

from replication.models import StorageClass
from rs3gw.common import triggers
from rs3gw.s3.models import ClassCheck, NotedBody
from rs3gw.storage import commit, short_transactions
from rs3gw.storage.core import pieces

FILES = ""
PAGE_ROWS = 100
# For each place, while the job is paused or an endpoint is down.
NOTES_MAX = 10_000_000
# A node that does not delete at the endpoints keeps so many notes for when it takes over.
SPARE_NOTES_MAX = 10_000
_NOTE = "INSERT INTO s3_notedbody (place, sha256) "
_IF_FILE_IS_HERE = (
    "SELECT '', substr(OLD.sha256, 1, 64) WHERE EXISTS (SELECT 1 FROM replication_storageclass) "  # noqa: S608
    "AND OLD.sha256 <> '' AND EXISTS (SELECT 1 FROM storage_bodylocation "
    f"WHERE {pieces.sql_is_file_of('OLD.sha256')})"
)
_OF_DELETED_VERSION = (
    "SELECT c.uid, COALESCE(p.sha256, OLD.sha256, '') FROM storage_versionattribute a "
    "JOIN replication_storageclass c ON CAST(a.value AS TEXT) LIKE '%' || c.uid || '%' "
    "LEFT JOIN storage_partreference p ON p.version_id = OLD.id "
    "WHERE a.actor = OLD.actor AND a.seq = OLD.seq AND a.name = 'tier'"
)
_OF_FORMER_MARK = (
    "SELECT c.uid, COALESCE(p.sha256, v.sha256, '') FROM storage_objectversion v "
    "JOIN replication_storageclass c ON CAST(OLD.value AS TEXT) LIKE '%' || c.uid || '%' "
    "LEFT JOIN storage_partreference p ON p.version_id = v.id "
    "WHERE OLD.name = 'tier' AND v.actor = OLD.actor AND v.seq = OLD.seq"
)
_TRIGGERS = (
    # The census hears of each change of a body's files, references and marks, and deletes that row
    # when it has looked. A trigger on its insert would slow down every write on SQLite.
    triggers.Trigger("replication_bodychange", "tier", "delete", _NOTE + _IF_FILE_IS_HERE),
    triggers.Trigger("storage_objectversion", "tier", "delete", _NOTE + _OF_DELETED_VERSION),
    triggers.Trigger("storage_versionattribute", "tier", "update", _NOTE + _OF_FORMER_MARK),
)


def install_triggers(**_: object) -> None:
    if NotedBody._meta.db_table in connection.introspection.table_names():
        triggers.install(_TRIGGERS, lambda: None)


def add(place: str, names: Iterable[str]) -> None:
    """Note those of these bodies that have no note yet."""
    rows = NotedBody.objects.filter(place=place)
    short_transactions.run_each(
        [name for name in dict.fromkeys(names) if not rows.filter(sha256=name).exists()],
        lambda name: rows.create(place=place, sha256=name),
    )


def pages(place: str, after: int) -> Iterator[dict[int, str]]:
    """Yield the hash of each note by its ID, the oldest first."""
    rows = NotedBody.objects.filter(place=place).order_by("pk").values_list("pk", "sha256")
    while page := dict(rows.filter(pk__gt=after)[:PAGE_ROWS]):
        yield page
        after = max(page)


def finish(page: Mapping[int, str], unfinished: Collection[str]) -> None:
    """Delete the notes of a page, except one for each body that the next job must look at."""
    kept = {name: pk for pk, name in page.items() if name in unfinished}
    if done := set(page).difference(kept.values()):
        commit.run(NotedBody.objects.filter(pk__in=done).delete)


def keep_newest(place: str, count: int) -> None:
    rows = NotedBody.objects.filter(place=place)
    for pk in rows.order_by("-pk").values_list("pk", flat=True)[count:][:1]:
        short_transactions.delete_in_batches(rows.filter(pk__lte=pk))


def trim() -> None:
    """Forget removed classes, and the oldest notes beyond the limit."""
    uids = list(StorageClass.objects.values_list("uid", flat=True))
    places = [*uids, FILES] if uids else []
    for check in ClassCheck.objects.exclude(place__in=places):
        short_transactions.delete_in_batches(NotedBody.objects.filter(place=check.place))
        check.delete()
    for place in places:
        keep_newest(place, NOTES_MAX)
