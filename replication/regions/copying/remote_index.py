"""Queries another region for the differences of a bucket's copy; `copy_answers` responds.

An rs3gw region is compared by sums and dots, an S3 endpoint by listing its keys.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, cast

from django.conf import settings

from cluster.errors import PeerError
from cluster.rpc import call
from replication.core.index_digest import Item
from replication.log.senders import Original, Sender
from replication.log.sending.event_transport import PeerSender
from replication.regions.copying.local_versions import Selection
from replication.regions.core.copy_comparison import (
    ComparisonResponse,
    KeyRange,
    checksum_of,
    item_from_json,
    item_to_json,
    split_into_requests,
)
from replication.regions.delete_guard.delete_counts import GuardedSender
from replication.regions.region_endpoints import COPIES
from replication.regions.transforms.core.event_rewriting import bucket_mapping

if TYPE_CHECKING:
    from replication.regions.s3_endpoints.sender import S3Sender

LOOKUP_ITEMS_MAX = 500


class SumsUnusable(Exception):
    """No sums describe the copy, so all its keys must be compared."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Destination:
    """A bucket and its incarnation as the other region names them, and the source's owner."""

    bucket: str
    incarnation: str
    account: str


@dataclass(frozen=True, slots=True)
class Lookup:
    """A region's answer about single items.

    Attributes:
        never_applied: Lacking items that it cannot have deleted, because it never had them.
    """

    lacking: set[Item] = field(default_factory=set)
    never_applied: set[Item] = field(default_factory=set)
    unreadable: set[Item] = field(default_factory=set)


def destination_of(selection: Selection) -> Destination:
    passage = bucket_mapping(selection.ranked[0], settings.RS3GW_REGION)
    return Destination(
        bucket=passage.other_bucket,
        incarnation=passage.incarnation(str(selection.bucket.incarnation)),
        account=selection.bucket.owner,
    )


def look_up(
    sender: Sender, destination: Destination, items: Sequence[Item], with_bodies: Sequence[Item]
) -> Lookup:
    """Ask an rs3gw region for some items, and for the bodies of others; raises `PeerError`."""
    found = Lookup()
    for start in range(0, max(len(items), len(with_bodies)), LOOKUP_ITEMS_MAX):
        some, bodies = (one[start : start + LOOKUP_ITEMS_MAX] for one in (items, with_bodies))
        reply = _ask_by_name(sender, destination, some, bodies)
        try:
            found.lacking.update(some[index] for index in reply["lacking"])
            found.never_applied.update(some[index] for index in reply["never_applied"])
            found.unreadable.update(bodies[index] for index in reply["unreadable"])
        except (KeyError, IndexError, TypeError) as error:
            raise PeerError(f"The region sent an unreadable answer: {error!r}") from None
    return found


def knows_bucket(sender: Sender, destination: Destination) -> bool:
    """Return False if an rs3gw region neither has a bucket nor has deleted it."""
    return _ask_by_name(sender, destination, (), ()).get("knows_bucket") is not False


def _ask_by_name(
    sender: Sender, destination: Destination, items: Sequence[Item], bodies: Sequence[Item]
) -> dict[str, Any]:
    question = _question(destination, KeyRange(through_hlc=0, has_same_keys=False), ())
    named = {"items": list(map(item_to_json, items)), "bodies": list(map(item_to_json, bodies))}
    return call(peer_of(sender).client, COPIES, question | named)


def peer_of(sender: Sender) -> PeerSender:
    """Return the connection of a sender that `is_rs3gw`."""
    return cast("PeerSender", sender.inner if isinstance(sender, GuardedSender) else sender)


def is_rs3gw(sender: Sender) -> bool:
    return isinstance(sender.inner if isinstance(sender, GuardedSender) else sender, PeerSender)


def compare(
    sender: Sender, destination: Destination, span: KeyRange, expected: Sequence[Original]
) -> ComparisonResponse:
    """Return the expected objects that a copy lacks, and its extra items from this region.

    `expected` has all objects that the copy should have in `span`, sorted by key.

    Raises:
        PeerError: The destination does not answer.
    """
    if isinstance(sender, GuardedSender):
        return compare(sender.inner, destination, span, expected)
    if not isinstance(sender, PeerSender):
        s3_sender = cast("S3Sender", sender)
        return s3_sender.compare(destination.bucket, destination.incarnation, span, expected)
    try:
        return _compare_with_region(sender, destination, span, expected)
    except (KeyError, IndexError, TypeError, ValueError) as error:
        raise PeerError(
            f"The region sent an unreadable answer to a comparison: {error!r}"
        ) from None


def _question(destination: Destination, span: KeyRange, items: Sequence[Item]) -> dict[str, object]:
    total, count = checksum_of(items)
    return {
        "bucket": destination.bucket,
        "incarnation": destination.incarnation,
        "account": destination.account,
        "after": span.after,
        "until": span.until,
        "through": span.through_hlc,
        "has_same_keys": span.has_same_keys,
        "keys": list(span.keys),
        "since": span.since_hlc,
        "refills": span.refills,
        "sum": f"{total:x}",
        "count": count,
    }


def _compare_with_region(
    sender: PeerSender, destination: Destination, span: KeyRange, expected: Sequence[Original]
) -> ComparisonResponse:
    items = [original.item for original in expected]
    question = _question(destination, span, items)
    # Try one sum first. The other region sums up only what this region wrote.
    is_local = all(one.parcel.event.written_in == settings.RS3GW_REGION for one in expected)
    if (
        span.has_same_keys
        and is_local
        and call(sender.client, COPIES, question).get("is_equal") is True
    ):
        return ComparisonResponse()
    # Only the first answer covers the range and names current versions, so the newest go first.
    newest_first = sorted(expected, key=lambda one: -one.parcel.event.hlc)
    first, *rest = split_into_requests(one.item for one in newest_first)
    answer, named = _compare_items(sender, question, first), set(items)
    lacking = {
        item
        for some in rest
        for item in _compare_items(sender, question | {"has_same_keys": False}, some).lacking
        if not answer.until or item.key <= answer.until
    }
    others = tuple(item for item in answer.others if item not in named)
    return replace(answer, lacking=answer.lacking | lacking, others=others, unnamed=len(others))


def _compare_items(
    sender: PeerSender, question: Mapping[str, object], items: Sequence[Item]
) -> ComparisonResponse:
    reply = call(sender.client, COPIES, {**question, "items": list(map(item_to_json, items))})
    others = tuple(map(item_from_json, reply["others"]))
    return ComparisonResponse(
        until=str(reply["until"]),
        lacking=frozenset(items[int(index)] for index in reply["lacking"]),
        others=others,
        written_hlc=dict(zip(others, map(int, reply["others_hlc"]), strict=True)),
        shown=frozenset(items[int(index)] for index in reply["shown"]),
        retained_until_ms={str(key): int(ms) for key, ms in reply.get("retained", ())},
    )
