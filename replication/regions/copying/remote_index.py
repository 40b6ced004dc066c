"""Both sides of the request that compares a bucket with its copy in another region.

An rs3gw region is compared by sums and dots. The sender to an S3 endpoint implements `RemoteIndex`
itself, by listing keys.

The asking region learns only about its own writes: which of the items it sent are missing here, and
which of its other writes are in the same key range.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, Protocol, runtime_checkable

from django.conf import settings

from cluster import transport as cluster_transport
from replication.core.digest import Item
from replication.log import bucket_state
from replication.log.senders import Original, Sender
from replication.log.transport import PeerSender
from replication.regions.copying import originals
from replication.regions.copying.originals import Page
from replication.regions.core.copies import ATTRIBUTE, Answer, Span, is_older_change, sum_of
from replication.regions.delete_guard import GuardedSender
from rs3gw.storage import attributes, rows, selectors
from rs3gw.storage.attributes import VersionDot
from rs3gw.storage.core.placing import is_away
from rs3gw.storage.core.siblings import Sibling
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

COPIES_PATH = "/_cluster/copies"
ASK_SECONDS = 60.0
ItemValues = list[str | int]
ITEMS_MAX = 5000
ROWS_MAX = 5000


@runtime_checkable
class RemoteIndex(Protocol):
    """Finds the objects of a bucket that a destination lacks."""

    def compare(
        self, bucket: str, incarnation: str, span: Span, originals: Sequence[Original]
    ) -> Answer:
        """Return the originals that the copy lacks, and its extra items from this region.

        Args:
            bucket: Name of the copy's bucket.
            incarnation: Its incarnation there.
            span: Which keys; `originals` are all of them that it should hold.
            originals: In the order of their keys.

        Raises:
            PeerError: The destination does not answer.
        """
        ...


class PeerIndex:
    def __init__(self, client: cluster_transport.PeerClient) -> None:
        self._client = client

    def compare(
        self, bucket: str, incarnation: str, span: Span, originals: Sequence[Original]
    ) -> Answer:
        """Compare one sum, and item by item if it differs."""
        items = [original.item for original in originals]
        total, count = sum_of(items)
        question: dict[str, object] = {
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
        # The other region sums up only what this region wrote.
        is_own = {o.parcel.event.origin_region for o in originals} <= {settings.RS3GW_REGION}
        if span.has_same_keys and is_own and self._ask(question).get("is_equal") is True:
            return Answer()
        answer = self._ask({**question, "items": [item_values(item) for item in items]})
        # An earlier release ignores `since` and also names copies of earlier buckets of that name.
        is_of_this_bucket = answer.get("since") == span.since_hlc
        try:
            return Answer(
                until=str(answer["until"]),
                lacking=frozenset(items[int(place)] for place in answer["lacking"]),
                others=tuple(map(item_of, answer["others"])) if is_of_this_bucket else (),
            )
        except (KeyError, IndexError, TypeError, ValueError) as error:
            raise cluster_transport.PeerError(
                f"The region sent an unreadable answer to a comparison: {error!r}"
            ) from None

    def _ask(self, question: dict[str, object]) -> dict[str, Any]:
        response = self._client.request(
            "POST", COPIES_PATH, body=json.dumps(question).encode(), timeout_seconds=ASK_SECONDS
        )
        answer = json.loads(response.body)
        return answer if isinstance(answer, dict) else {}


def index_of(sender: Sender) -> RemoteIndex:
    if isinstance(sender, GuardedSender):
        return index_of(sender.inner)
    if isinstance(sender, PeerSender):
        return PeerIndex(sender.client)
    assert isinstance(sender, RemoteIndex)
    return sender


def item_values(item: Item) -> ItemValues:
    return [item.key, item.version_id, item.actor, item.seq, item.kind, item.detail]


def item_of(values: object) -> Item:
    """Return the item that `item_values` wrote.

    Raises:
        ValueError, TypeError: It has another form.
    """
    if not isinstance(values, list) or len(values) != 6:
        raise ValueError("an item has six values")
    key, version_id, actor, seq, kind, detail = values
    return Item(str(key), str(version_id), int(actor), int(seq), str(kind), str(detail))


def answer(region: str, question: Mapping[str, Any]) -> dict[str, object]:
    """Answer the question of a `PeerIndex`; its signature proves which region asks.

    Raises:
        KeyError, TypeError, ValueError: It has another form.
    """
    span = Span(
        after=str(question["after"]),
        until=str(question["until"]),
        through_hlc=int(question["through"]),
        # A node of an earlier release does not send it.
        since_hlc=int(question.get("since", 0)),
    )
    total, count = int(str(question["sum"]), 16), int(question["count"])
    named = [item_of(values) for values in question.get("items", [])]
    if len(named) > ITEMS_MAX:
        raise ValueError(f"more than {ITEMS_MAX} items")
    bucket = _bucket(str(question["bucket"]), str(question["incarnation"]))
    page = Page((), "", {})
    if bucket is not None and question["has_same_keys"] is True:
        page = originals.read_page(bucket.pk, span.after, ROWS_MAX, until=span.until)
    theirs = _written_by(region, page, span)
    if "items" not in question:
        return {"is_equal": not page.until and sum_of(theirs) == (total, count)}
    covered = [item for item in named if not page.until or item.key <= page.until]
    incarnation = str(question["incarnation"])
    place = bucket_state.known_place(incarnation) if incarnation else None
    lacking = {
        item
        for item in _lacking(bucket, covered)
        # What was deleted here together with its bucket is not missing.
        if place is None or not place.seen.covers(item.actor, item.seq)
    }
    others = set(theirs) - set(named)
    return {
        "since": span.since_hlc,
        "until": page.until,
        "lacking": [place for place, item in enumerate(named) if item in lacking],
        "others": [item_values(item) for item in sorted(others)],
    }


def _bucket(name: str, incarnation: str) -> Bucket | None:
    if not incarnation:
        return selectors.find_bucket(name)
    found = selectors.find_incarnation(incarnation)
    return found if found is not None and found.state in SERVED_STATES else None


def _written_by(region: str, page: Page, span: Span) -> list[Item]:
    """Return a region's writes in a key range, up to the span's cut-off time."""
    writers = {actor for actor, name in originals.remote_writers().items() if name == region}
    found: list[Item] = []
    for entry in page.entries:
        if not span.since_hlc <= entry.hlc <= span.through_hlc or is_away(entry.placing):
            continue
        if entry.actor in writers:
            found.append(originals.entry_item(entry))
        for change in page.changes.get((entry.actor, entry.seq), ()):
            if change.stamp.actor in writers and change.stamp.hlc <= span.through_hlc:
                found.append(originals.change_item(entry, change))
    return found


def _lacking(bucket: Bucket | None, named: Sequence[Item]) -> set[Item]:
    held = originals.held_dots([(item.actor, item.seq) for item in named])
    lacking: set[Item] = set()
    versions: set[originals.Dot] = set()
    for item in named:
        dot = (item.actor, item.seq)
        if item.kind != ATTRIBUTE:
            if dot not in held and _is_news(bucket, item):
                lacking.add(item)
                versions.add(dot)
        elif dot in versions or (dot in held and not _has_change(item)):
            lacking.add(item)
    return lacking


def _is_news(bucket: Bucket | None, item: Item) -> bool:
    """Return whether a write is new here: no local version supersedes it."""
    values: list[Sibling] = [] if bucket is None else rows.read_siblings(bucket.pk, item.key)
    same = [value for value in values if value.version_id == item.version_id]
    if item.kind == "tombstone":
        same = [value for value in same if not value.is_tombstone]
        if not same:
            return False
    return not any(value.context.covers(item.actor, item.seq) for value in same)


def _has_change(item: Item) -> bool:
    changes = attributes.read(VersionDot(item.actor, item.seq))
    return is_older_change(item.detail, [originals.detail_of(change) for change in changes])
