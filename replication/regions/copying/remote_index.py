"""Both sides of the request that compares a bucket with its copy in another region.

An rs3gw region is compared by sums and dots, an S3 endpoint by listing its keys.

The asking region learns only about its own writes: which of the items it sent are missing here, and
which of its other writes are in the same key range.
"""

import json
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

from django.conf import settings

from cluster.errors import PeerError
from replication.core.digest import Item
from replication.log import bucket_state
from replication.log.senders import Original, Sender
from replication.log.transport import PeerSender
from replication.regions.copying import local_versions
from replication.regions.copying.local_versions import Page
from replication.regions.core.copies import ATTRIBUTE, Answer, Span, is_older_change, sum_of
from replication.regions.delete_guard import GuardedSender
from rs3gw.storage import attributes, rows, selectors
from rs3gw.storage.attributes import VersionDot
from rs3gw.storage.core.placing import is_away
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

if TYPE_CHECKING:
    from replication.regions.s3_endpoints.sender import S3Sender

COPIES_PATH = "/_cluster/copies"
ASK_SECONDS = 60.0
ITEMS_MAX = 5000
ROWS_MAX = 5000


def compare(
    sender: Sender, bucket: str, incarnation: str, span: Span, expected: Sequence[Original]
) -> Answer:
    """Return the expected objects that a copy lacks, and its extra items from this region.

    `bucket` and `incarnation` are those at the destination. `expected` has all objects that the
    copy should have in `span`, sorted by key.

    Raises:
        PeerError: The destination does not answer.
    """
    if isinstance(sender, GuardedSender):
        return compare(sender.inner, bucket, incarnation, span, expected)
    if not isinstance(sender, PeerSender):
        return cast("S3Sender", sender).compare(bucket, incarnation, span, expected)
    items = [original.item for original in expected]
    total, count = sum_of(items)
    question = {
        "bucket": bucket,
        "incarnation": incarnation,
        "after": span.after,
        "until": span.until,
        "through": span.through_hlc,
        "has_same_keys": span.has_same_keys,
        "since": span.since_hlc,
        "sum": f"{total:x}",
        "count": count,
    }
    # Try one sum first. The other region sums up only what this region wrote.
    is_local = all(one.parcel.event.origin_region == settings.RS3GW_REGION for one in expected)
    if span.has_same_keys and is_local and _ask(sender, question).get("is_equal") is True:
        return Answer()
    reply = _ask(sender, {**question, "items": [_item_to_json(item) for item in items]})
    # An earlier release ignores `since` and also names copies of earlier buckets of that name.
    is_of_this_bucket = reply.get("since") == span.since_hlc
    try:
        return Answer(
            until=str(reply["until"]),
            lacking=frozenset(items[int(index)] for index in reply["lacking"]),
            others=tuple(map(_item_from_json, reply["others"])) if is_of_this_bucket else (),
        )
    except (KeyError, IndexError, TypeError, ValueError) as error:
        raise PeerError(
            f"The region sent an unreadable answer to a comparison: {error!r}"
        ) from None


def _ask(sender: PeerSender, question: Mapping[str, object]) -> dict[str, Any]:
    body = json.dumps(question).encode()
    response = sender.client.request("POST", COPIES_PATH, body=body, timeout_seconds=ASK_SECONDS)
    reply = json.loads(response.body)
    return reply if isinstance(reply, dict) else {}


def _item_to_json(item: Item) -> list[str | int]:
    return [item.key, item.version_id, item.actor, item.seq, item.kind, item.detail]


def _item_from_json(values: object) -> Item:
    if not isinstance(values, list) or len(values) != 6:
        raise ValueError("an item has six values")
    key, version_id, actor, seq, kind, detail = values
    return Item(str(key), str(version_id), int(actor), int(seq), str(kind), str(detail))


def answer(region: str, question: Mapping[str, Any]) -> dict[str, object]:
    """Answer another region's `compare`; the request's signature proves which region asks.

    Raises:
        KeyError, TypeError, ValueError: The question is malformed.
    """
    span = Span(
        after=str(question["after"]),
        until=str(question["until"]),
        through_hlc=int(question["through"]),
        # A node of an earlier release does not send it.
        since_hlc=int(question.get("since", 0)),
    )
    total, count = int(str(question["sum"]), 16), int(question["count"])
    items = [_item_from_json(values) for values in question.get("items", [])]
    if len(items) > ITEMS_MAX:
        raise ValueError(f"more than {ITEMS_MAX} items")
    incarnation = str(question["incarnation"])
    bucket = _bucket(str(question["bucket"]), incarnation)
    page = Page((), "", {})
    if bucket is not None and question["has_same_keys"] is True:
        page = local_versions.read_page(bucket.pk, span.after, ROWS_MAX, until=span.until)
    their_writes = _written_by(region, page, span)
    if "items" not in question:
        return {"is_equal": not page.until and sum_of(their_writes) == (total, count)}
    covered = [item for item in items if not page.until or item.key <= page.until]
    place = bucket_state.known_place(incarnation) if incarnation else None
    lacking = {
        item
        for item in _lacking(bucket, covered)
        # What was deleted here together with its bucket is not missing.
        if place is None or not place.seen.covers(item.actor, item.seq)
    }
    others = set(their_writes) - set(items)
    return {
        "since": span.since_hlc,
        "until": page.until,
        "lacking": [index for index, item in enumerate(items) if item in lacking],
        "others": [_item_to_json(item) for item in sorted(others)],
    }


def _bucket(name: str, incarnation: str) -> Bucket | None:
    if not incarnation:
        return selectors.find_bucket(name)
    bucket = selectors.find_incarnation(incarnation)
    return bucket if bucket is not None and bucket.state in SERVED_STATES else None


def _written_by(region: str, page: Page, span: Span) -> list[Item]:
    """Return a region's writes in a key range, up to the span's cut-off time."""
    writers = {actor for actor, name in local_versions.remote_writers().items() if name == region}
    items: list[Item] = []
    for entry in page.entries:
        if not span.since_hlc <= entry.hlc <= span.through_hlc or is_away(entry.placing):
            continue
        if entry.actor in writers:
            items.append(local_versions.entry_item(entry))
        for change in page.changes.get((entry.actor, entry.seq), ()):
            if change.stamp.actor in writers and change.stamp.hlc <= span.through_hlc:
                items.append(local_versions.change_item(entry, change))
    return items


def _lacking(bucket: Bucket | None, items: Sequence[Item]) -> set[Item]:
    stored = local_versions.stored_dots([(item.actor, item.seq) for item in items])
    lacking: set[Item] = set()
    versions: set[local_versions.Dot] = set()
    for item in items:
        dot = (item.actor, item.seq)
        if item.kind != ATTRIBUTE:
            if dot not in stored and _is_new(bucket, item):
                lacking.add(item)
                versions.add(dot)
        elif dot in versions or (dot in stored and not _has_change(item)):
            lacking.add(item)
    return lacking


def _is_new(bucket: Bucket | None, item: Item) -> bool:
    """Return whether a write is new here: no local version supersedes it."""
    siblings = [] if bucket is None else rows.read_siblings(bucket.pk, item.key)
    same = [value for value in siblings if value.version_id == item.version_id]
    if item.kind == "tombstone":
        same = [value for value in same if not value.is_tombstone]
        if not same:
            return False
    return not any(value.context.covers(item.actor, item.seq) for value in same)


def _has_change(item: Item) -> bool:
    changes = attributes.read(VersionDot(item.actor, item.seq))
    return is_older_change(item.detail, [local_versions.detail_of(change) for change in changes])
