"""Stores versions that are deleted here, but are still owed to a destination.

Each is an object of the internal bucket of `kept_versions`, once for each destination, so every
member has it and no client sees it. `copying.deleted_delivery` sends and drops them.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from django.db.models import Count, Min, QuerySet, Sum

from replication.core.events import BEFORE_DELETE, ReplicationEvent
from replication.log import entry_conversion
from replication.log.status.rule_backlog import RuleBacklog
from replication.regions.kept_deletes import kept_versions
from rs3gw.common import database
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import rows, selectors
from rs3gw.storage.core.bucket_name_rules import INTERNAL_BUCKET
from rs3gw.storage.core.kept_marks import KeptMark
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.models import Bucket, ObjectVersion

FOLDER = "unsent"
_NEXT_KEY = (
    "SELECT v.key FROM storage_bucket b JOIN storage_objectversion v ON v.bucket_id = b.id "
    "WHERE b.name = %s AND b.state = 'internal' AND v.is_latest AND v.state = 'live' "
    "AND v.key > %s AND v.key < %s ORDER BY v.key LIMIT 1"
)


@dataclass(frozen=True, slots=True)
class DeletedVersion:
    """A kept version as it was in its bucket, with the key under which it is kept."""

    kept_key: str
    bucket: Bucket
    version: Entry

    def event(self) -> ReplicationEvent:
        """Return the event that copies the version, marked as deleted at its source."""
        event = entry_conversion.as_copy(entry_conversion.stored_event(self.version, self.bucket))
        return replace(event, payload={**event.payload, BEFORE_DELETE: True})


def keep(region: str, bucket: Bucket, version: Entry, mark: KeptMark) -> None:
    """Keep a version for a destination, in the transaction that deletes it."""
    if kept_versions.find_store() is None:
        kept_versions.create_store()
    store, written = kept_versions.find_store(), version.as_written()
    assert store is not None
    facts = {
        "incarnation": str(bucket.incarnation),
        "key": written.key,
        "version_id": written.version_id,
        "stamp": [written.actor, written.seq, written.hlc],
        "context": written.context.to_json(),
        "origin": [written.origin_region, written.origin_node],
        "mark": dict(written.headers.kept) or mark.to_json(),
    }
    start = (
        f"{folder_of(region, bucket.name)}/{written.hlc:016x}-{written.actor:x}-{written.seq:x}-"
    )
    kept = replace(
        written,
        key=kept_versions.key_beside(start, bucket, written.key),
        version_id=NULL_VERSION,
        headers=replace(written.headers, kept=facts),
    )
    kept_versions.write_and_log(store, kept)


def routes() -> Iterator[tuple[str, str]]:
    """Yield destination and bucket of each route for which versions are kept."""
    after = f"{FOLDER}/"
    while found := database.fetch_one(_NEXT_KEY, (INTERNAL_BUCKET, after, f"{FOLDER}0")):
        _, region, bucket, _ = found[0].split("/")
        yield region, bucket
        after = f"{folder_of(region, bucket)}0"


def stored(region: str, bucket: str, after: str = "") -> QuerySet[ObjectVersion]:
    """Return the rows of a route, those of the oldest writes first."""
    return kept_versions.of_wave(folder_of(region, bucket), after)


def backlog(region: str, bucket: str) -> RuleBacklog:
    """Return what is kept for a route, and since when. It is the same on every node."""
    sums = stored(region, bucket).aggregate(
        count=Count("pk"), size=Sum("size_bytes", default=0), since=Min("last_modified")
    )
    return RuleBacklog(sums["count"], sums["size"], sums["since"])


def page(
    region: str, bucket: str, after: str = "", limit: int = kept_versions.PAGE_ROWS
) -> Sequence[DeletedVersion]:
    """Return the next versions of a route after a `kept_key`."""
    ids = list(stored(region, bucket, after).values_list("pk", flat=True)[:limit])
    return [_as_it_was(bucket, one) for one in sorted(rows.read_entries(ids), key=lambda e: e.key)]


def _as_it_was(bucket_name: str, kept: Entry) -> DeletedVersion:
    facts = kept.headers.kept
    bucket = selectors.find_exact_incarnation(facts["incarnation"])
    # A deleted bucket keeps its row for as long as a rule names it.
    bucket = bucket or Bucket(pk=0, name=bucket_name, incarnation=facts["incarnation"])
    bucket.name = bucket_name
    (actor, seq, written_hlc), (region, node) = facts["stamp"], facts["origin"]
    version = replace(
        kept,
        bucket_id=bucket.pk,
        key=facts["key"],
        version_id=facts["version_id"],
        actor=actor,
        seq=seq,
        hlc=written_hlc,
        context=VectorClock.from_json(facts["context"]),
        origin_region=region,
        origin_node=node,
        headers=replace(kept.headers, kept=facts["mark"]),
    )
    return DeletedVersion(kept.key, bucket, version)


def folder_of(region: str, bucket: str) -> str:
    return f"{FOLDER}/{region}/{bucket}"
