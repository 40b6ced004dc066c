"""Sets how long a bucket keeps its history, and protects it from changes of other regions."""

from cluster import selectors as cluster_selectors
from replication.core.events import PLACED, EventKind, ReplicationEvent
from replication.core.failures import Cause, reason_text
from replication.log import bucket_writes, entries
from replication.log.core.envelope import ItemResult
from replication.log.errors import ControlError
from rs3gw.common import clock, database
from rs3gw.common.cache import cached
from rs3gw.storage import history, rows, selectors, versions
from rs3gw.storage.core.history import DAYS_MAX, History, needed_versions
from rs3gw.storage.core.siblings import NULL_VERSION, Dot, join
from rs3gw.storage.errors import HistoryKept
from rs3gw.storage.models import Bucket, ObjectVersion

SETTING = "history"
_NEEDS_VERSIONING = (
    "the destination bucket keeps history: turn on versioning here and write the object again"
)


def check(*, days: int = 0, delete_older: bool = False) -> None:
    if not 0 <= days <= DAYS_MAX:
        raise ControlError(f"History is kept for 1 to {DAYS_MAX} days; 0 turns it off.")
    if delete_older and not days:
        raise ControlError("Give a number of days after which older versions are deleted.")


def save(bucket: Bucket, *, days: int = 0, delete_older: bool = False, author: str) -> None:
    """Keep history for so many days, which turns versioning on; 0 ends the protection."""
    check(days=days, delete_older=delete_older)
    if not days:
        bucket_writes.delete_bucket_setting(bucket=bucket, name=SETTING, author=author)
        return
    if old := cluster_selectors.nodes_without(SETTING):
        raise ControlError(
            f"Upgrade {', '.join(old)} first: older releases do not protect history."
        )
    since = history.complete_since(bucket) or clock.utcnow()
    kept = History(days, delete_older, int(since.timestamp() * 1000))
    for name, text in (("versioning", "Enabled"), (SETTING, kept.to_text())):
        bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=text, author=author)


@cached
def _protected_names(_: str) -> frozenset[str]:
    protected = database.fetch_all("SELECT name FROM storage_bucket WHERE history <> ''", ())
    return frozenset(name for (name,) in protected)


def screen(events: list[ReplicationEvent]) -> tuple[list[ReplicationEvent], dict[Dot, ItemResult]]:
    """Return the events of another region that may be applied, and the results of the others."""
    names = _protected_names("")
    if not names:
        return events, {}
    passing, refused = [], {}
    for event in events:
        refusal = _refused_move(event) if PLACED in event.payload else None
        if refusal is None and event.bucket in names:
            refusal = _refusal(event)
        if refusal is None:
            passing.append(event)
        else:
            code, reason = refusal
            result = ItemResult(actor=event.actor, seq=event.seq, code=code, reason=reason)
            refused[event.actor, event.seq] = result
    return passing, refused


def _refused_move(event: ReplicationEvent) -> tuple[str, str] | None:
    """Refuse to move a protected copy: an edited rule takes it away from its former key."""
    row = (
        ObjectVersion.objects.filter(actor=event.actor, seq=event.seq)
        .exclude(bucket__history="")
        .first()
    )
    place = selectors.find_incarnation(event.bucket_incarnation), event.key
    if row is None or (row.bucket, row.key) == place:
        return None
    try:
        history.check_delete(row.bucket, row.key, row.version_id)
    except HistoryKept:
        why = (
            f"the history of the destination bucket {row.bucket.name} protects this copy under "
            "its former name"
        )
        return "parked", reason_text(Cause.CANNOT_APPLY, why)
    return None


def _refusal(event: ReplicationEvent) -> tuple[str, str] | None:
    """Return result code and reason if another region's change would destroy history here."""
    is_new_version = event.kind == EventKind.PUT_OBJECT and event.version_id != NULL_VERSION
    if is_new_version or event.kind not in entries.OBJECT_KINDS:
        return None
    bucket = selectors.find_incarnation(event.bucket_incarnation)
    if bucket is None or not bucket.history:
        return None
    siblings = rows.read_siblings(bucket.pk, event.key)
    same = [one for one in siblings if one.version_id == event.version_id]
    change = versions.sibling_of(entries.event_entry(event, bucket))
    needed = needed_versions(siblings, history.last_hlc(history.oldest_kept(bucket)))
    if event.version_id not in needed or join(same, change).outcome != "applied":
        return None
    if change.is_marker and all(one.is_marker for one in same):
        return None
    is_visible = not change.is_tombstone or any(one.is_latest for one in same)
    if event.version_id == NULL_VERSION and is_visible and not change.is_away:
        return "parked", reason_text(Cause.CANNOT_APPLY, _NEEDS_VERSIONING)
    return "superseded", ""
