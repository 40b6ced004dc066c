"""Reports to another region how a bucket here differs from its source; see `remote_index`.

A version counts only in the bucket and under the key that the request names. The requesting region
learns only about its own writes: which of the items it sent are missing, and which of its other
writes are in the same key range.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from replication.core.index_digest import Item
from replication.log import bucket_state
from replication.log.status.selectors import bucket_rules, frontiers
from replication.regions.copying import local_versions
from replication.regions.copying.local_versions import Dot, Page
from replication.regions.core.copy_comparison import (
    ATTRIBUTE,
    ITEMS_MAX,
    KeyRange,
    checksum_of,
    is_older_change,
    item_from_json,
    item_to_json,
)
from replication.regions.gate import destination_buckets, lock_and_history_checks
from replication.repair.anti_entropy import index_queries, member_gaps
from replication.repair.healing import unreadable_bodies
from rs3gw.common import clock
from rs3gw.common.vector_clock import EMPTY_CLOCK, VectorClock
from rs3gw.storage import rows, selectors, version_attributes
from rs3gw.storage.core.attribute_merging import ACL
from rs3gw.storage.core.copy_wanted import is_removed
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.siblings import Sibling
from rs3gw.storage.models import Bucket, BucketState, ObjectVersion
from rs3gw.storage.version_attributes import VersionDot

ROWS_MAX = 5000
SEARCH_SECONDS_MAX = 30.0
_NO_PAGE = Page((), "", {})


@dataclass(frozen=True, slots=True, kw_only=True)
class _Requester:
    """A region that requests a comparison with a bucket here.

    Attributes:
        writers: The writer ids of that region.
        account: The owner of the source.
        shares_bucket: Whether it may learn of keys that others wrote.
    """

    writers: frozenset[int]
    account: str
    shares_bucket: bool

    def wrote(self, entry: Entry) -> bool:
        return entry.as_written().actor in self.writers


def handle_comparison(region: str, question: Mapping[str, Any]) -> dict[str, object]:
    """Handle another region's comparison request; its signature identifies the region.

    Raises:
        KeyError, TypeError, ValueError: The question is malformed.
    """
    span = KeyRange(
        after=str(question["after"]),
        until=str(question["until"]),
        through_hlc=int(question["through"]),
        has_same_keys=question["has_same_keys"] is True,
        since_hlc=int(question["since"]),
        refills=question["refills"] is True,
        keys=index_queries.parse_keys(question.get("keys", ())),
    )
    total, count = int(str(question["sum"]), 16), int(question["count"])
    items = [item_from_json(values) for values in question.get("items", [])]
    with_bodies = [item_from_json(values) for values in question.get("bodies", [])]
    if len(items) + len(with_bodies) > ITEMS_MAX:
        raise ValueError(f"more than {ITEMS_MAX} items")
    name, incarnation = str(question["bucket"]), str(question["incarnation"])
    account = str(question["account"])
    bucket = destination_buckets.find_destination(region, name, incarnation, account)
    asker = _Requester(
        writers=local_versions.region_writer_ids(region),
        account=account,
        shares_bucket=bucket is not None and is_shared_with(region, bucket, incarnation),
    )
    page = _NO_PAGE if bucket is None else _read_visible_page(bucket, span, asker, items)
    their_writes = dict(_items_written_by(asker, page, span))
    if "items" not in question:
        is_equal = not page.until and checksum_of(their_writes) == (total, count)
        return {"is_equal": is_equal}
    covered = [item for item in items if not page.until or item.key <= page.until]
    deleted = EMPTY_CLOCK if span.refills else _clock_of_deleted_copy(name, incarnation)
    missed = [item for item in covered if not deleted.covers(item.actor, item.seq)]
    lacking = set(missed) if bucket is None else _missing_items(bucket, missed, asker)
    others, retained = _split_by_lock(their_writes, sorted(their_writes.keys() - set(items)))
    shown = {item for item, entry in their_writes.items() if entry.is_latest}
    unreadable = _unreadable_items(bucket, with_bodies, asker) if bucket and with_bodies else set()
    never_applied = _never_applied(lacking) if "bodies" in question else set()
    return {
        "until": page.until,
        "lacking": [index for index, item in enumerate(items) if item in lacking],
        "others": [item_to_json(item) for item in others],
        "others_hlc": [their_writes[item].as_written().hlc for item in others],
        "retained": list(retained.items()),
        "shown": [index for index, item in enumerate(items) if item in shown],
        "knows_bucket": bool(
            bucket or (incarnation and bucket_state.find_known_bucket(incarnation))
        ),
        "never_applied": [index for index, item in enumerate(items) if item in never_applied],
        "unreadable": [index for index, item in enumerate(with_bodies) if item in unreadable],
    }


def _split_by_lock(
    entries: Mapping[Item, Entry], items: Sequence[Item]
) -> tuple[list[Item], dict[str, int]]:
    """Return the items without a lock, and when the first retention of each key ends.

    For a locked item, the source would repeat a delete that is refused here.
    """
    unlocked, retained, now_ms = [], dict[str, int](), clock.now_ms()
    for item in items:
        if not lock_and_history_checks.is_locked(entries[item]):
            unlocked.append(item)
        elif (until_ms := lock_and_history_checks.retained_until_ms(entries[item])) > now_ms:
            retained[item.key] = min(until_ms, retained.get(item.key, until_ms))
    return unlocked, retained


def _never_applied(items: Collection[Item]) -> set[Item]:
    applied = frontiers() if items else {}
    return {item for item in items if item.seq > applied.get(item.actor, 0)}


def _unreadable_items(bucket: Bucket, items: Sequence[Item], asker: _Requester) -> set[Item]:
    versions = ObjectVersion.objects.filter(bucket=bucket, key__in={item.key for item in items})
    wanted = {(item.key, item.version_id) for item in items}
    found = versions.order_by().values_list("pk", "key", "version_id")
    ids = [pk for pk, key, version_id in found if (key, version_id) in wanted]
    entries = rows.intact_entries(rows.read_rows(ids)) if ids else []
    visible = [entry for entry in entries if asker.shares_bucket or asker.wrote(entry)]
    unreadable = unreadable_bodies.find_and_queue(visible) + member_gaps.fill(bucket.name, visible)
    return set(map(local_versions.item_from_entry, unreadable))


def is_shared_with(region: str, bucket: Bucket, incarnation: str) -> bool:
    """Return whether a bucket came from a region or goes there, so that it may know all keys.

    A region knows an incarnation only if the bucket went from it to here or from here to it.
    """
    if incarnation and selectors.find_incarnation(incarnation) == bucket:
        return True
    return any(rule.region == region for rule in bucket_rules(bucket.name))


def _read_visible_page(
    bucket: Bucket, span: KeyRange, asker: _Requester, items: Sequence[Item]
) -> Page:
    """Return the first versions of a range. The page ends at a key that the requester may see.

    Raises:
        ValueError: No such key was found in time.
    """
    if not span.has_same_keys:
        return _NO_PAGE
    after, deadline = span.after, clock.monotonic() + SEARCH_SECONDS_MAX
    while clock.monotonic() < deadline:
        page = local_versions.read_page(
            bucket.pk, after, ROWS_MAX, until=span.until, keys=span.keys
        )
        if asker.shares_bucket or not page.until:
            return page
        known = [entry.key for entry in page.entries if asker.wrote(entry)]
        known += [item.key for item in items if after < item.key <= page.until]
        if known:
            return replace(page, until=max(known))
        after = page.until
    raise ValueError("the bucket has too many objects of other writers in this range")


def _clock_of_deleted_copy(name: str, incarnation: str) -> VectorClock:
    """Return the clock of a deleted copy; comparisons miss it once the bucket is recreated."""
    present = selectors.find_bucket(name)
    place = bucket_state.find_known_bucket(incarnation) if incarnation else None
    if place is None or present not in (None, place.bucket):
        return EMPTY_CLOCK
    return EMPTY_CLOCK if place.bucket.state == BucketState.LIVE else place.seen


def _items_written_by(
    asker: _Requester, page: Page, span: KeyRange
) -> Iterator[tuple[Item, Entry]]:
    """Yield a region's writes in a page, up to the span's cut-off time, with their versions."""
    for entry in page.entries:
        if not span.since_hlc <= entry.hlc <= span.through_hlc or is_removed(entry.placing):
            continue
        is_theirs = asker.wrote(entry)
        if is_theirs:
            yield local_versions.item_from_entry(entry), entry
        for change in page.changes.get((entry.actor, entry.seq), ()):
            is_due = change.stamp.actor in asker.writers and change.stamp.hlc <= span.through_hlc
            if is_due and (is_theirs or asker.shares_bucket):
                yield local_versions.item_from_attribute(entry, change), entry


def _missing_items(bucket: Bucket, items: Sequence[Item], asker: _Requester) -> set[Item]:
    places = local_versions.stored_locations([(item.actor, item.seq) for item in items])
    siblings_of = cache(lambda key: rows.read_siblings(bucket.pk, key))
    takes_acl = destination_buckets.accepts_object_acl(bucket, asker.account)

    def row_of(item: Item) -> Dot | None:
        """Return the dot under which an item's version is stored in its place, if it is."""
        dot = item.actor, item.seq
        if places.get(dot) == (bucket.pk, item.key):
            return dot
        values = siblings_of(item.key)
        same = (s for s in values if (s.stamp.actor, s.stamp.seq) == dot and not s.is_removed)
        return next((sibling.row_dot for sibling in same), None)

    lacking: set[Item] = set()
    versions: set[tuple[str, int, int]] = set()
    for item in items:
        row, version = row_of(item), (item.key, item.actor, item.seq)
        if item.kind != ATTRIBUTE:
            if row is None and _is_new_write(siblings_of(item.key), item, asker):
                lacking.add(item)
                versions.add(version)
        elif not takes_acl and item.detail.startswith(f"{ACL} "):
            continue
        elif version in versions or (row is not None and not _has_attribute_change(row, item)):
            lacking.add(item)
    return lacking


def _is_new_write(siblings: Sequence[Sibling], item: Item, asker: _Requester) -> bool:
    """Return whether a write is new to a key: none of its values supersedes it."""
    same = [value for value in siblings if value.version_id == item.version_id]
    if item.kind == "tombstone":
        same = [
            value
            for value in same
            if not value.is_tombstone
            and (asker.shares_bucket or value.stamp.actor in asker.writers)
        ]
        if not same:
            return False
    return not any(value.context.covers(item.actor, item.seq) for value in same)


def _has_attribute_change(row: Dot, item: Item) -> bool:
    changes = version_attributes.read(VersionDot(*row))
    return is_older_change(
        item.detail, [local_versions.encode_attribute(change) for change in changes]
    )
